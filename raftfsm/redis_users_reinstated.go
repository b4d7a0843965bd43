package raftfsm

import (
	"slices"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// ReinstatedUserLifetime is how long a [ReinstatedUser] is reported, unless the user is changed on the master.
const ReinstatedUserLifetime = 24 * time.Hour

// ReinstatedUser records that a user has regained access that was missing on an instance, and may have been revoked.
type ReinstatedUser struct {
	Name     string
	Instance Addr
	AtMs     int64
	// WasMissing is set if the whole user was missing, and not only a password or a permission.
	WasMissing bool
}

// IsOlderThan reports whether the record has reached an age.
func (r ReinstatedUser) IsOlderThan(age time.Duration, nowMs int64) bool {
	return nowMs-r.AtMs >= age.Milliseconds()
}

// recordReinstatedUsers adds records for the instance at a to the edited master e. It drops the expired records, and
// the earlier ones of the same users for that instance or a forgotten one.
func (d *draft) recordReinstatedUsers(e *Master, a Addr, records []*raftlogv1.ReinstatedUser) {
	if len(records) == 0 {
		return
	}
	users, nowMs := *e.RedisUsers, d.header.GetProposedAtMs()
	names := mapSlice(records, func(r *raftlogv1.ReinstatedUser) string { return string(r.GetName()) })
	slices.Sort(names)
	users.Reinstated = slices.DeleteFunc(slices.Clone(users.Reinstated), func(r ReinstatedUser) bool {
		_, isRepeated := slices.BinarySearch(names, r.Name)
		return r.IsOlderThan(ReinstatedUserLifetime, nowMs) ||
			isRepeated && (r.Instance == a || e.InstanceRef(r.Instance) == nil)
	})
	for _, r := range records {
		users.Reinstated = append(users.Reinstated, ReinstatedUser{string(r.GetName()), a, nowMs, r.GetWasMissing()})
	}
	e.RedisUsers = &users
	d.emitOn(e, EventRedisUsersReinstated, a, Event{Detail: truncateText(JoinUserNames(names))})
}

func (r ReinstatedUser) record() *raftlogv1.ReinstatedUser {
	return &raftlogv1.ReinstatedUser{
		Name: []byte(r.Name), Instance: r.Instance.Proto(), AtMs: r.AtMs, WasMissing: r.WasMissing,
	}
}

func reinstatedUserOf(r *raftlogv1.ReinstatedUser) ReinstatedUser {
	return ReinstatedUser{string(r.GetName()), AddrOf(r.GetInstance()), r.GetAtMs(), r.GetWasMissing()}
}
