package raftfsm_test

import (
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func pauseForRestore(name string, port int, reason string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{
		Name: name, Reason: reason, RestoreInstance: addr(port),
	}}}
}

func finishRestore(name string, port int, reason string) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{
		Name: name, Adopt: addr(port), FinishRestore: reason,
	}}}
}

func TestDataRestoreCanBeCanceledAfterItsInstanceIsForgotten(t *testing.T) {
	l := quarantinedGroup(t)
	l.ok(pauseForRestore("m", 3, "first"))
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addr(3)}}})

	l.refused(raftfsm.NotFound, finishRestore("m", 3, "first"))
	l.refused(raftfsm.NotFound, pauseForRestore("m", 9, "canceled"))
	l.ok(pauseForRestore("m", 3, "canceled"))
}

func TestDataRestoreFinishesOnlyUnderItsOwnPause(t *testing.T) {
	l := quarantinedGroup(t)
	l.refused(raftfsm.NotFound, pauseForRestore("m", 9, "first"))
	l.refused(raftfsm.Unsettled, finishRestore("m", 3, "first"))

	l.ok(pauseForRestore("m", 3, "first"))
	l.refused(raftfsm.Unsettled, finishRestore("m", 1, "first"))
	l.ok(pauseForRestore("m", 3, "second"))
	l.refused(raftfsm.Unsettled, finishRestore("m", 3, "first"))

	before := l.index
	l.ok(finishRestore("m", 3, "second"))
	if m := l.master("m"); m.Address != raftfsm.AddrOf(addr(3)) || m.Pause != nil {
		t.Errorf("the master is %s with the pause %v; want instance 3 and no pause", m.Address, m.Pause)
	}
	if events := l.kinds(before); !slices.Contains(events, raftfsm.EventDataRestored) {
		t.Errorf("the events are %v; want %s among them", events, raftfsm.EventDataRestored)
	}
	l.refused(raftfsm.Unsettled, finishRestore("m", 3, "second"))
}

// restoreData commits a whole restore on the instance with the given port.
func (l *log) restoreData(name string, port int) {
	l.ok(pauseForRestore(name, port, "restore"))
	facts := l.facts(name, port)
	promoted := facts.GetStateFacts().GetInstances()[0]
	promoted.Role, promoted.ReplId, promoted.ReplId2 = raftfsm.RoleMaster, "promoted", "loaded"
	l.ok(facts)
	l.ok(finishRestore(name, port, "restore"))
}

func TestInstancePredatesRestoreUntilItHasResynced(t *testing.T) {
	l := quarantinedGroup(t)
	l.restoreData("m", 3)
	old := raftfsm.AddrOf(addr(1))
	if in, _ := l.master("m").Instance(old); !in.PredatesRestore || in.Waiver != raftfsm.WaiverNone {
		t.Errorf("the old master is %+v; want PredatesRestore and no waiver", in)
	}
	facts := l.facts("m", 1)
	resynced := facts.GetStateFacts().GetInstances()[0]
	resynced.Role, resynced.ReplId = raftfsm.RoleReplica, "promoted"
	l.ok(facts)
	if l.master("m").InstanceRef(old).PredatesRestore {
		t.Error("the old master still predates the restore after its resync")
	}
}
