package raftfsm_test

import (
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// registerRepaired registers a member as the repaired node-c, which was drained.
func registerRepaired(raftID string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
		RaftId: raftID, NodeId: "node-c", MaxLevel: raftfsm.Level,
		Repair: &raftlogv1.NodeRepair{Cause: "was damaged", SetAside: "/aside", Drained: true, DrainReason: "new disk"},
	}}}
}

func TestFirstRegistrationRecordsARepair(t *testing.T) {
	l := newLog(t)
	l.servers("a", "b", "c2")
	since := l.index
	l.ok(registerRepaired("c2"))
	l.expect(since, "+sentinel node-c", "+node-repaired node-c was damaged; its former data is in /aside",
		"+node-drain node-c new disk")

	// The node repeats a proposal whose outcome is unknown.
	l.ok(undrain("c2"))
	if res := l.ok(registerRepaired("c2")); res.Changed || l.state.Drained("c2") {
		t.Error("a repeated registration changed the state")
	}
}

func TestRepairedNodeIsNotDrainedIfNoOtherCanLead(t *testing.T) {
	l := newLog(t)
	l.ok(drain("a", ""))
	l.servers("a", "c2")
	l.ok(registerRepaired("c2"))
	if _, registered := l.state.Node("c2"); !registered || l.state.Drained("c2") {
		t.Errorf(
			"got registered %t, drained %t; want a registered node that can lead",
			registered,
			l.state.Drained("c2"),
		)
	}
}

func TestRepairAfterLostCommitsChangesThePublicID(t *testing.T) {
	l := newLog(t)
	l.servers("a", "b", "c2")
	before := l.state.Cluster()
	register := registerRepaired("c2")
	register.GetRegisterNode().Repair.Era = "after-the-loss"
	if got := raftfsm.LevelOf(register); got != raftfsm.RepairEraLevel {
		t.Errorf("got level %d; want %d, because an older node would ignore the ID", got, raftfsm.RepairEraLevel)
	}
	l.ok(register)
	if got := l.state.Cluster(); got.PublicID != "after-the-loss" || got.ID != before.ID {
		t.Errorf("got %+v after %+v; want only a new public ID", got, before)
	}
}
