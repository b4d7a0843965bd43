package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// MissingUsers maps a replica to the names of the master's ACL users that the replica would reject.
type MissingUsers map[raftfsm.Addr][]string

// NeedsUserComparison reports whether an inspection should list the ACL users of a group.
func NeedsUserComparison(m *raftfsm.Master) bool {
	return !m.Options.ReplicateUsers && len(m.Instances) > 1
}

// CompareUsers sets g.MissingUsers, and drops the users of the instances, so that no password hash is
// kept. It omits the nodes' own user, which login_rejected and former_login cover.
func (g *Group) CompareUsers() {
	master, own := g.master(), cmp.Or(g.Master.Options.AuthUser, redisacl.DefaultUser)
	g.MissingUsers = nil
	for i := range g.Instances {
		in := &g.Instances[i]
		lockedOut := lockedOutUsers(master, *in)
		in.Users = nil
		var names []string
		for _, name := range lockedOut {
			if name != own {
				names = append(names, strings.Clone(name)) // The name shares its memory with the hashes.
			}
		}
		if len(names) == 0 {
			continue
		}
		if g.MissingUsers == nil {
			g.MissingUsers = MissingUsers{}
		}
		g.MissingUsers[in.Addr] = names
	}
}

// lockedOutUsers returns the master's users that another instance would reject. requirepass counts only if the users
// are unknown, because ACL SETUSER changes the password without updating that setting.
func lockedOutUsers(master, in Instance) []string {
	if master.Users != nil && in.Users != nil {
		return master.Users.LockedOutOf(in.Users)
	}
	_, known := master.Settings["requirepass"]
	if known && !in.Requirepass.IsZero() && in.Requirepass != master.Requirepass {
		return []string{redisacl.DefaultUser}
	}
	return nil
}

// checkMissingUsers reports each replica that could be promoted, and would then reject users of the master.
func checkMissingUsers(rep *reporter, g Group) {
	if !NeedsUserComparison(g.Master) {
		return
	}
	for _, in := range g.Instances {
		names := g.MissingUsers[in.Addr]
		if len(names) == 0 || !g.mayBePromoted(in) {
			continue
		}
		f := rep.addForInstance(in.Addr, "users_missing",
			"would reject ACL users that are missing, disabled or have another password than on the master: %s",
			raftfsm.JoinUserNames(names))
		if g.canReplicateUsers() {
			f.setAdvice("turn on replicate-users, so that the leader copies the master's users to every instance. "+
				"The command shows the changes and asks for confirmation",
				rep.expand(in.Addr, "sentinelctl set {master} replicate-users=yes"))
		}
	}
}

// mayBePromoted reports whether an instance is a replica that a failover could choose.
func (g Group) mayBePromoted(in Instance) bool {
	record, _ := g.Master.Instance(in.Addr)
	return in.inspected() && in.Role == raftfsm.RoleReplica && g.Master.MayEverPromote(in.Addr, in.Priority) &&
		record.Maintenance == nil && record.Quarantine == nil
}

// canReplicateUsers reports whether no inspected instance rules out the option replicate-users. The
// option needs Redis 7.0, and the Helm chart manages the users itself.
func (g Group) canReplicateUsers() bool {
	return !slices.ContainsFunc(g.Instances, func(in Instance) bool {
		return in.inspected() && (!detector.IsRedis7OrLater(in.Version) || in.isChartPod())
	})
}
