package raftfsm_test

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestSafeStartIsKeptUntilAStartContradictsIt(t *testing.T) {
	l := newLog(t)
	l.ok(raise(raftfsm.SafeStartLevel))
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 901))
	const master, replica = raftfsm.RoleMaster, raftfsm.RoleReplica
	for _, step := range []struct {
		what, runID string
		role        raftfsm.Role
		safeStart   bool
		want        string
	}{
		{"a start with its own replicaof", "a", replica, false, ""},
		{"a safe start", "b", replica, true, "b"},
		{"a report of a node that missed the start", "b", replica, false, "b"},
		{"a restart with its own replicaof", "c", replica, false, "b"},
		{"a promotion", "c", master, false, "b"},
		{"a safe restart of the master", "d", replica, true, "d"},
		{"a start as a master", "e", master, false, ""},
		{"another safe restart", "f", replica, true, "f"},
		{"another promotion", "f", master, false, "f"},
		{"a restart of the master with an outdated replicaof", "g", replica, false, ""},
	} {
		c := l.facts("m", 901)
		f := c.GetStateFacts().GetInstances()[0]
		f.RunId, f.Role, f.SafeStart = step.runID, step.role, step.safeStart
		if got := raftfsm.LevelOf(c); step.safeStart && got != raftfsm.SafeStartLevel {
			t.Errorf("%s needs level %d, want %d", step.what, got, raftfsm.SafeStartLevel)
		}
		l.ok(c)
		l = l.reload()
		if got := l.master("m").InstanceRef(raftfsm.AddrOf(addr(901))).SafeStartRunID; got != step.want {
			t.Errorf("after %s: got run ID %q, want %q", step.what, got, step.want)
		}
	}
}
