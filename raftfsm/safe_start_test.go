package raftfsm_test

import (
	"bytes"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestSafeStartIsKeptUntilAStartContradictsIt(t *testing.T) {
	l := newLog(t)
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
		l.ok(c)
		l = l.reload()
		if got := l.master("m").InstanceRef(raftfsm.AddrOf(addr(901))).SafeStartRunID; got != step.want {
			t.Errorf("after %s: got run ID %q, want %q", step.what, got, step.want)
		}
	}
}

// A failover can promote a restarted replica before any fact about its new process is committed.
func TestPromotionOfARestartedReplicaKeepsItsSafeStart(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	start := l.facts("m", 901)
	start.GetStateFacts().GetInstances()[0].SafeStart = true
	l.ok(start)
	l.ok(l.beginSwitchover("m", 901))
	c := switchTo("m", l.master("m").Failover.Epoch, 1, 901)
	c.GetSwitchMaster().Promoted = &raftlogv1.InstanceFacts{Address: addr(901), RunId: "new", Role: raftfsm.RoleMaster}
	l.ok(c)
	if in := l.master("m").InstanceRef(raftfsm.AddrOf(addr(901))); in.RunID != "new" || in.SafeStartRunID != "run901" {
		t.Errorf("got run ID %q and the safe start of %q, want new and run901", in.RunID, in.SafeStartRunID)
	}
}

func TestSafeStartBeforeTheLastRewriteDoesNotCount(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 901))
	start := func(runID string, safely bool) *raftlogv1.Command {
		c := l.facts("m", 901)
		f := c.GetStateFacts().GetInstances()[0]
		f.RunId, f.SafeStart = runID, safely
		return c
	}
	check := func(c *raftlogv1.Command, want bool) {
		t.Helper()
		l.ok(c)
		l = l.reload()
		if in := l.master("m").InstanceRef(raftfsm.AddrOf(addr(901))); in.StartedSafelySinceRewrite() != want {
			t.Errorf("got %v, want %v for %+v", !want, want, in)
		}
	}
	l.ok(start("a", true))
	check(set("m", "config-rewrite", "no"), false)
	check(start("b", true), true)
	check(set("m", "config-rewrite", "no", "parallel-syncs", "2"), true)
	check(start("c", false), false)
	check(start("d", true), true)
	l.ok(set("m", "config-rewrite", "yes"))
	check(set("m", "config-rewrite", "no"), false)
}

func recordSafeRestart(name string, port int, enabled bool) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_RecordSafeRestart{
		RecordSafeRestart: &raftlogv1.RecordSafeRestart{Master: name, Instance: addr(port), Enabled: enabled},
	}}
}

func TestSafeRestartSetupIsKeptUntilAStartContradictsIt(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 901))
	start := func(runID string, role raftfsm.Role, safely bool) *raftlogv1.Command {
		c := l.facts("m", 901)
		f := c.GetStateFacts().GetInstances()[0]
		f.RunId, f.Role, f.SafeStart = runID, role, safely
		return c
	}
	check := func(after string, setup raftfsm.SafeRestartSetup, safeStart string) {
		t.Helper()
		in := l.master("m").InstanceRef(raftfsm.AddrOf(addr(901)))
		if in.SafeRestartSetup != setup || in.SafeStartRunID != safeStart {
			t.Errorf("after %s: got %v and %q, want %v and %q", after, in.SafeRestartSetup, in.SafeStartRunID,
				setup, safeStart)
		}
	}
	if !l.ok(recordSafeRestart("m", 901, true)).Changed || l.ok(recordSafeRestart("m", 901, true)).Changed {
		t.Error("want a change by the first command, and none by the second")
	}
	l.ok(start("a", raftfsm.RoleReplica, true))
	restored, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
	if err != nil {
		t.Fatal(err)
	}
	l.state = restored
	check("a safe start and a snapshot", raftfsm.SafeRestartEnabled, "a")
	l.ok(recordSafeRestart("m", 901, false))
	l.ok(start("a", raftfsm.RoleReplica, true))
	check("the removal", raftfsm.SafeRestartDisabled, "a")
	l.ok(start("b", raftfsm.RoleReplica, false))
	check("a start after the removal", raftfsm.SafeRestartUnknown, "")
	l.ok(recordSafeRestart("m", 901, true))
	l.ok(start("c", raftfsm.RoleMaster, false))
	check("a start as a master", raftfsm.SafeRestartUnknown, "")
	if res := l.apply(recordSafeRestart("m", 902, true)); res.Code != raftfsm.NotFound {
		t.Errorf("an unknown instance: got %v; want a refusal", res)
	}
}
