package raftfsm_test

import (
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestDuplicateAddressThatASwitchRecordedIsDropped(t *testing.T) {
	for level, want := range map[uint32]int{13: 3, 14: 2} {
		l := newLogAt(t, level)
		l.ok(monitor("m", 1))
		l.ok(l.facts("m", 1, 2, 3))
		l.ok(l.begin("m", 3, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced }))
		c := switchTo("m", l.master("m").Failover.Epoch, 1, 3)
		c.GetSwitchMaster().Promoted = &raftlogv1.InstanceFacts{RunId: "run2", Role: raftfsm.RoleMaster}
		l.ok(c)
		l.ok(l.facts("m", 2))
		if got := l.master("m").Instances; len(got) != want {
			t.Errorf("level %d: got %+v; want %d instances", level, got, want)
		}
	}
}

func TestDuplicateAddressDoesNotEndAQuarantine(t *testing.T) {
	l := quarantinedGroup(t)
	l.ok(raise(raftfsm.Level))
	c := l.facts("m", 3)
	c.GetStateFacts().Instances[0].RunId = "run2"
	l.ok(c)
	if got := l.master("m").Replicas(); len(got) != 1 || got[0].Quarantine == nil {
		t.Errorf("got %+v; want only the quarantined address", got)
	}
}
