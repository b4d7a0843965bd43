package users

import (
	"cmp"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/release"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// expandsCategories reports whether a release lists other categories and commands than it was given.
func expandsCategories(r release.Release) bool { return r.IsRedis(7, 0) }

// MayKeepCommands reports whether the latest source expands categories, and the process runs a newer release.
func (p Process) MayKeepCommands(m *raftfsm.Master) bool {
	source := m.RedisUsers.Commands.Release
	return expandsCategories(source) && source.IsOlderThan(p.Release)
}

// canCompareCommands reports whether a difference between the command rules that the process lists and the
// committed ones is a difference in permissions, and cannot result from the expansion of categories.
func (p Process) canCompareCommands(m *raftfsm.Master, listed, committed redisacl.Rules) bool {
	return expandsCategories(p.Release) == expandsCategories(m.RedisUsers.Commands.Release) ||
		!listed.UsesCategories() && !committed.UsesCategories() || listed.HasCommandsOf("+@all")
}

// wantedRules returns the rules that the process should have for a user, given its listed and its committed rules. A
// newer release keeps command rules that cannot be compared, unless the nodes or the replicas could be missing a
// permission.
func (p Process) wantedRules(m *raftfsm.Master, u redisacl.Pair) redisacl.Rules {
	_, hasChanged := slices.BinarySearch(m.RedisUsers.Commands.Changed, u.Name)
	if hasChanged || !p.MayKeepCommands(m) || p.outcomes[u.Name].wanted == u.New {
		return u.New
	}
	own := cmp.Or(p.last.Rules(u.Name), u.Old) // A direct change on the process is not kept.
	if p.canCompareCommands(m, own, u.New) {
		return u.New
	}
	wanted := u.New.WithCommandsOf(own)
	for _, command := range slices.Concat(essentialCommands, []string{"psync", "replconf"}) {
		if wanted != u.New && u.New.Allows(command) && !wanted.Allows(command) {
			return u.New
		}
	}
	return wanted
}

// CommandRules returns the facts about command rules that belong in a command of the source, or of a new source.
// isUniform reports whether the instances have the same users.
func (p Process) CommandRules(
	m *raftfsm.Master, c *raftlogv1.SetRedisUsers, isUniform func() bool,
) *raftlogv1.CommandRules {
	facts := &raftlogv1.CommandRules{
		RedisVersion: p.Release.Redis, ValkeyVersion: p.Release.Valkey, Delivered: c.GetCommandRules().GetDelivered(),
	}
	if m.RedisUsers == nil {
		facts.Original = isUniform()
		return facts
	}
	facts.Original = m.RedisUsers.Commands.IsOriginal && len(c.GetChanges()) == 0
	for _, u := range c.GetChanges() {
		if !redisacl.Rules(u.GetRules()).HasCommandsOf(m.RedisUsers.Users.Rules(string(u.GetName()))) {
			facts.Changed = append(facts.Changed, u.GetName())
		}
	}
	return facts
}

// UpdateCommandRules returns the command that updates the recorded facts about command rules, or nil. p is the
// master process. isDelivered is set if every instance has saved the committed users, and none may keep its own rules.
func (p Process) UpdateCommandRules(m *raftfsm.Master, isDelivered bool) *raftlogv1.SetRedisUsers {
	facts := m.RedisUsers.Commands
	if !m.IsUserSource(p.RunID) || facts.Release == p.Release && (len(facts.Changed) == 0 || !isDelivered) {
		return nil
	}
	c := setUsers(m, p.RunID, nil)
	c.CommandRules = &raftlogv1.CommandRules{Delivered: isDelivered}
	return c
}
