package raftfsm

import (
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// ReplicateUsersOption is the name of the option that replicates a master's Redis users.
const ReplicateUsersOption = "replicate-users"

// MaxRedisUsers and MaxRedisUsersBytes limit the number and the size of one master's replicated users.
const (
	MaxRedisUsers      = 5000
	MaxRedisUsersBytes = 2 << 20
)

// RedisUsers are the ACL users that every instance of a group should have.
type RedisUsers struct {
	// Version is the index of the last change.
	Version uint64
	Users   redisacl.Users
	// SourceRunID is the process whose changes are committed, as long as it is the master in SourceEpoch.
	// It has received the users. The list of any other process may be outdated.
	SourceRunID string
	SourceEpoch uint64
	// Deviations are the users that the source listed differently after it had received them.
	Deviations []UserDeviation
	Commands   CommandRules
	Reinstated []ReinstatedUser
}

// UserDeviation records how a process lists a committed user. Releases of Redis print the same rules
// differently, and a process may have rejected them.
type UserDeviation struct {
	Name string
	// Digest is the digest of the listed rules.
	Digest string
	// Rejection is the reason why the process does not have the committed rules, or "" if it has them.
	Rejection string
}

// IsUserSource reports whether changes to the users of the master process with the given run ID are
// committed.
func (m *Master) IsUserSource(runID string) bool {
	u := m.RedisUsers
	return u != nil && u.SourceRunID == runID && u.SourceEpoch == m.Epoch
}

// RedisUsersVersion returns the version of the committed users, or 0 if there are none.
func (m *Master) RedisUsersVersion() uint64 {
	if m.RedisUsers == nil {
		return 0
	}
	return m.RedisUsers.Version
}

// FitsRedisUsersLimits reports whether a master may have that many users of that total size.
func FitsRedisUsersLimits(count, size int) bool {
	return count <= MaxRedisUsers && size <= MaxRedisUsersBytes
}

// setRedisUsers commits the first list of a master, the changes that were made on the source, or a new
// source. A new source can change the list only to keep its command rules. A change
// replaces the deviations of its users with those in c.
func (d *draft) setRedisUsers(c *raftlogv1.SetRedisUsers) applyStatus {
	m, status := d.requireMaster(c.GetMaster())
	if m == nil {
		return status
	}
	changes, deviations := redisUsersOf(c.GetChanges()), mapSlice(c.GetDeviations(), userDeviationOf)
	isNewSource := m.RedisUsers != nil && !m.IsUserSource(c.GetSourceRunId())
	switch {
	case !m.Options.ReplicateUsers || c.GetEpoch() != m.Epoch || c.GetBaseVersion() != m.RedisUsersVersion():
		return refuse(StaleGeneration, "the master, the options or the Redis users of %s have changed", m.Name)
	case c.GetSourceRunId() == "" || !hasAscendingNames(changes):
		return refuse(InvalidArgument, "master %s: the run ID is missing, or the Redis users are not sorted", m.Name)
	case isNewSource && len(changes) > 0 && c.GetCommandRules() == nil:
		return refuse(
			InvalidArgument,
			"master %s: a process must receive the Redis users before it changes them",
			m.Name,
		)
	}
	var before RedisUsers
	if m.RedisUsers != nil {
		before = *m.RedisUsers
	}
	after := &RedisUsers{
		Version: d.index, Users: before.Users.With(changes), SourceRunID: c.GetSourceRunId(), SourceEpoch: m.Epoch,
		Deviations: deviations,
	}
	if !FitsRedisUsersLimits(len(after.Users), after.Users.Size()) {
		return refuse(TooMany, "master %s has too many Redis users", m.Name)
	}
	if !isNewSource {
		after.Deviations = slices.DeleteFunc(slices.Clone(before.Deviations), func(x UserDeviation) bool {
			return changes.Contains(x.Name)
		})
		after.Deviations = append(after.Deviations, deviations...)
	}
	if len(after.Deviations) == 0 {
		after.Deviations = nil
	}
	after.Commands = before.Commands.with(c.GetCommandRules(), after.Users)
	for _, r := range before.Reinstated {
		if isNewSource || !changes.Contains(r.Name) {
			after.Reinstated = append(after.Reinstated, r)
		}
	}
	e := d.edit(m.Name)
	e.RedisUsers = after
	if detail := DescribeUserChanges(before.Users, after.Users); detail != "" {
		d.emitOn(e, EventRedisUsers, e.Address, Event{Detail: truncateText(detail)})
	}
	d.recordReinstatedUsers(e, e.Address, c.GetReinstated())
	return accept()
}

func hasAscendingNames(users redisacl.Users) bool {
	for i := 1; i < len(users); i++ {
		if users[i-1].Name >= users[i].Name {
			return false
		}
	}
	return true
}

// recordRevertedUsers emits the event for users that were changed on an instance other than the source, or
// records the users that are put back there.
func (d *draft) recordRevertedUsers(c *raftlogv1.RevertedRedisUsers) applyStatus {
	m, status := d.requireMaster(c.GetMaster())
	if m == nil {
		return status
	}
	a := AddrOf(c.GetInstance())
	if _, known := m.Instance(a); !known {
		return refuse(NotFound, "%s is not an instance of master %s", a, m.Name)
	}
	if len(c.GetReinstated()) > 0 {
		if m.RedisUsers == nil {
			return refuse(StaleGeneration, "master %s has no committed Redis users", m.Name)
		}
		d.recordReinstatedUsers(d.edit(m.Name), a, c.GetReinstated())
		return accept()
	}
	names := userNamesOf(c.GetNames())
	d.emitOn(m, EventRedisUsersReverted, a, Event{Detail: truncateText(JoinUserNames(names))})
	return accept()
}

func userNamesOf(names [][]byte) []string {
	return mapSlice(names, func(name []byte) string { return string(name) })
}

// DescribeUserChanges names the users that were added, changed and deleted. It returns "" for equal lists.
func DescribeUserChanges(before, after redisacl.Users) string {
	var added, changed, deleted, parts []string
	for p := range redisacl.Pairs(before, after) {
		switch {
		case p.Old == p.New:
		case p.Old == "":
			added = append(added, p.Name)
		case p.New == "":
			deleted = append(deleted, p.Name)
		default:
			changed = append(changed, p.Name)
		}
	}
	for i, names := range [][]string{added, changed, deleted} {
		if len(names) > 0 {
			parts = append(parts, []string{"added ", "changed ", "deleted "}[i]+JoinUserNames(names))
		}
	}
	return strings.Join(parts, "; ")
}

// JoinUserNames lists the first few names of Redis users. See [QuoteUserName].
func JoinUserNames(names []string) string {
	return text.JoinFirstFew(mapSlice(names, QuoteUserName), ", ")
}

// QuoteUserName returns the name of a Redis user as printable ASCII of a limited length. Redis allows
// almost any bytes in a name.
func QuoteUserName(name string) string {
	const maxNameBytes = 64
	if len(name) > maxNameBytes {
		name = name[:maxNameBytes] + "..."
	}
	if quoted := strconv.QuoteToASCII(name); name == "" || quoted != `"`+name+`"` {
		return quoted
	}
	return name
}

// RedisUserRecords returns users as the log stores them.
func RedisUserRecords(users redisacl.Users) []*raftlogv1.RedisUser {
	return mapSlice(users, func(u redisacl.User) *raftlogv1.RedisUser {
		return &raftlogv1.RedisUser{Name: []byte(u.Name), Rules: []byte(u.Rules)}
	})
}

func redisUsersOf(records []*raftlogv1.RedisUser) redisacl.Users {
	return mapSlice(records, func(r *raftlogv1.RedisUser) redisacl.User {
		return redisacl.User{Name: string(r.GetName()), Rules: redisacl.Rules(r.GetRules())}
	})
}

// Proto returns x as the log stores it.
func (x UserDeviation) Proto() *raftlogv1.UserDeviation {
	return &raftlogv1.UserDeviation{Name: []byte(x.Name), Digest: []byte(x.Digest), Rejection: x.Rejection}
}

func userDeviationOf(r *raftlogv1.UserDeviation) UserDeviation {
	return UserDeviation{string(r.GetName()), string(r.GetDigest()), truncateText(r.GetRejection())}
}

// record returns u as a snapshot stores it, or nil if u is nil.
func (u *RedisUsers) record() *raftlogv1.RedisUsersRecord {
	if u == nil {
		return nil
	}
	return &raftlogv1.RedisUsersRecord{
		Version: u.Version, Users: RedisUserRecords(u.Users), SourceRunId: u.SourceRunID, SourceEpoch: u.SourceEpoch,
		Deviations: mapSlice(u.Deviations, UserDeviation.Proto), CommandRules: u.Commands.record(),
		Reinstated: mapSlice(u.Reinstated, ReinstatedUser.record),
	}
}

func redisUsersFromRecord(r *raftlogv1.RedisUsersRecord) *RedisUsers {
	if r == nil {
		return nil
	}
	return &RedisUsers{
		Version: r.GetVersion(), Users: redisUsersOf(r.GetUsers()), SourceRunID: r.GetSourceRunId(),
		SourceEpoch: r.GetSourceEpoch(), Deviations: mapSlice(r.GetDeviations(), userDeviationOf),
		Commands: commandRulesOf(r.GetCommandRules()), Reinstated: mapSlice(r.GetReinstated(), reinstatedUserOf),
	}
}
