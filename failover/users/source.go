package users

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// setUsers returns a command that is based on the present users of m.
func setUsers(m *raftfsm.Master, runID string, changes redisacl.Users) *raftlogv1.SetRedisUsers {
	return &raftlogv1.SetRedisUsers{
		Master: m.Name, Epoch: m.Epoch, BaseVersion: m.RedisUsersVersion(), SourceRunId: runID,
		Changes: raftfsm.RedisUserRecords(changes),
	}
}

// Import returns the command that commits the first users of a group, as its master process lists them. It
// returns nil if they exceed the limits, because the replicas would lose the users that were left out.
func Import(m *raftfsm.Master, runID string, listed redisacl.Users) (*raftlogv1.SetRedisUsers, []Problem) {
	if !raftfsm.FitsRedisUsersLimits(len(listed), listed.Size()) {
		return nil, []Problem{tooMany(m, listed)}
	}
	return setUsers(m, runID, listed), nil
}

func tooMany(m *raftfsm.Master, listed redisacl.Users) Problem {
	return Problem{Kind: TooMany, Instance: m.Address, Detail: fmt.Sprintf(
		"%d users with %s of rules, but the limits are %d users and %s", len(listed), text.Bytes(int64(listed.Size())),
		raftfsm.MaxRedisUsers, text.Bytes(raftfsm.MaxRedisUsersBytes))}
}

// Changes returns the users that have been changed on the source, which now lists the given users. A
// deleted user has no rules. See [raftfsm.Master.IsUserSource].
func Changes(m *raftfsm.Master, listed redisacl.Users) (changes redisacl.Users) {
	deviations := deviationsByName(m)
	for p := range redisacl.Pairs(m.RedisUsers.Users, listed) {
		x, deviates := deviations[p.Name]
		if deviates && digest(p.New) != x.Digest || !deviates && p.New != p.Old {
			changes = append(changes, redisacl.User{Name: p.Name, Rules: changedRules(x, p.Old, p.New)})
		}
	}
	return changes
}

// Commit returns the command that commits the [Changes] of the source, or nil if there is nothing to commit.
// It omits a change that is dangerous or exceeds the limits, and returns a problem instead. replication has
// the logins of the reachable instances.
func Commit(
	m *raftfsm.Master, listed redisacl.Users, replication []ReplicationLogin,
) (c *raftlogv1.SetRedisUsers, problems []Problem) {
	committed, changes := m.RedisUsers.Users, Changes(m, listed)
	g := newGuard(m.Options, committed, replication)
	count, size, exceeds := len(committed), committed.Size(), false
	for _, u := range g.order(changes) {
		before := redisacl.User{Name: u.Name, Rules: committed.Rules(u.Name)}
		nextCount, nextSize := count+countOf(u)-countOf(before), size+sizeOf(u)-sizeOf(before)
		if !raftfsm.FitsRedisUsersLimits(nextCount, nextSize) {
			exceeds = true
		} else if objection := g.admit(u); objection != "" {
			problems = append(problems, Problem{Withheld, m.Address, u.Name, objection})
		} else {
			count, size = nextCount, nextSize
		}
	}
	if exceeds {
		problems = append(problems, tooMany(m, listed))
	}
	changes = slices.DeleteFunc(changes, func(u redisacl.User) bool { return g.rules(u.Name) != u.Rules })
	if len(changes) == 0 {
		return nil, problems
	}
	c = setUsers(m, m.RedisUsers.SourceRunID, changes)
	c.Deviations = remainingDeviations(m, changes, listed)
	c.Reinstated = reinstatedLogins(m, changes)
	return c, problems
}

// remainingDeviations returns the deviations of the changed users whose committed rules the source still does
// not have. See [changedRules].
func remainingDeviations(m *raftfsm.Master, changes, listed redisacl.Users) (remaining []*raftlogv1.UserDeviation) {
	deviations := deviationsByName(m)
	for _, u := range changes {
		if has := listed.Rules(u.Name); has != u.Rules {
			x := deviations[u.Name]
			x.Digest = digest(has)
			remaining = append(remaining, x.Proto())
		}
	}
	return remaining
}

// countOf returns 1 for a user that exists, and 0 for a deleted one.
func countOf(u redisacl.User) int { return min(1, len(u.Rules)) }

// sizeOf returns what a user adds to the size of a list.
func sizeOf(u redisacl.User) int { return countOf(u) * redisacl.Users{u}.Size() }

// SourceProblems returns the committed users that the source did not get when it became the master, and
// the unreadable ones.
func SourceProblems(m *raftfsm.Master) (problems []Problem) {
	for _, x := range m.RedisUsers.Deviations {
		if x.Rejection != "" {
			problems = append(problems, Problem{Rejected, m.Address, x.Name, x.Rejection})
		}
	}
	return append(problems, UnreadableUsers(m, m.RedisUsers.Users)...)
}
