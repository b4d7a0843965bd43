package raftfsm

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/release"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// CommandRules has the facts that decide whether an instance keeps the command rules of its users.
type CommandRules struct {
	// Release is the release of the source.
	Release release.Release
	// Changed has the sorted names of the users whose command rules have changed on the source, until every
	// instance has those rules.
	Changed []string
	// IsOriginal is set if the instances had the same users when they were first committed, and no user has changed.
	IsOriginal bool
}

// with returns the facts after a command that carries c, which may be nil, and results in the given users.
func (r CommandRules) with(c *raftlogv1.CommandRules, users redisacl.Users) CommandRules {
	next := commandRulesOf(c)
	names := next.Changed
	if !c.GetDelivered() {
		names = append(names, r.Changed...)
	}
	slices.Sort(names)
	next.Changed = nil
	for _, name := range slices.Compact(names) {
		if users.Contains(name) {
			next.Changed = append(next.Changed, name)
		}
	}
	return next
}

// record returns r as a snapshot stores it, or nil if r is zero.
func (r CommandRules) record() *raftlogv1.CommandRules {
	if r.Release == (release.Release{}) && len(r.Changed) == 0 && !r.IsOriginal {
		return nil
	}
	return &raftlogv1.CommandRules{
		RedisVersion: r.Release.Redis, ValkeyVersion: r.Release.Valkey, Original: r.IsOriginal,
		Changed: mapSlice(r.Changed, func(name string) []byte { return []byte(name) }),
	}
}

func commandRulesOf(c *raftlogv1.CommandRules) CommandRules {
	return CommandRules{
		Release: release.Release{Redis: c.GetRedisVersion(), Valkey: c.GetValkeyVersion()},
		Changed: userNamesOf(c.GetChanged()), IsOriginal: c.GetOriginal(),
	}
}
