package raftfsm_test

import (
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestMonitorAddsReplicasToAnExistingMasterOnlyOnRequest(t *testing.T) {
	l := quarantinedGroup(t)
	repeat := func(master int, add bool) *raftlogv1.Command {
		return &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
			Name: "m", Address: addr(master), Replicas: []*raftlogv1.Address{addr(9)}, AddReplicas: add,
		}}}
	}
	l.refused(raftfsm.DuplicateName, repeat(8, true))
	if l.ok(repeat(1, false)).Changed {
		t.Error("the replica was added without the request")
	}
	if !l.ok(repeat(1, true)).Changed || !l.instance(9).Unconfirmed {
		t.Errorf("got %+v; want an unconfirmed replica", l.instance(9))
	}
	if l.ok(repeat(1, true)).Changed {
		t.Error("the repeated command changed the state")
	}
}
