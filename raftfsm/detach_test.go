package raftfsm_test

import (
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (l *log) detach(name string, port int, end bool) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Detach{Detach: &raftlogv1.Detach{
		Master: name, Generation: l.master(name).Generation, Instance: addr(port), End: end,
	}}}
}

// detachedGroup is [quarantinedGroup], in which instance 3 is detached.
func detachedGroup(t *testing.T) *log {
	l := quarantinedGroup(t)
	l.ok(l.detach("m", 3, false))
	return l
}

func TestInvalidDetachIsRefused(t *testing.T) {
	l := detachedGroup(t)
	l.refused(raftfsm.NotFound, l.detach("m", 1, false))
	l.refused(raftfsm.NotFound, l.detach("m", 9, false))
	l.refused(raftfsm.BadCandidate, l.detach("m", 2, false))
	stale := l.detach("m", 3, true)
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "m"}}})
	l.refused(raftfsm.StaleGeneration, stale)
}

func TestDetachSurvivesResetAndFailover(t *testing.T) {
	l := detachedGroup(t)
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "m"}}})
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: "m", Generation: l.master("m").Generation, Gone: []*raftlogv1.Address{addr(3)},
	}}})
	l.ok(set("m", "quarantine", "no"))
	l.ok(switchTo("m", l.ok(l.begin("m", 2, byCommand)).Epoch, 1, 2))
	if in := l.instance(3); !in.Detached || !in.Member || in.Unconfirmed {
		t.Errorf("got %+v, want a detached and confirmed member", in)
	}
}

func TestDetachEndsOnRequestQuarantineOrPromotion(t *testing.T) {
	for event, end := range map[string]func(*log){
		raftfsm.EventDetachEnd:  func(l *log) { l.ok(l.detach("m", 3, true)) },
		raftfsm.EventQuarantine: func(l *log) { l.ok(l.quarantine("m", 3, raftfsm.QuarantineEmptyMaster)) },
		raftfsm.EventSwitch:     func(l *log) { l.ok(switchTo("m", l.ok(l.begin("m", 3, byCommand)).Epoch, 1, 3)) },
	} {
		t.Run(event, func(t *testing.T) {
			l := detachedGroup(t)
			before := l.index
			end(l)
			if in := l.instance(3); in.Detached || !slices.Contains(l.kinds(before), event) {
				t.Errorf("got %+v and the events %v", in, l.kinds(before))
			}
		})
	}
}

func TestQuarantinedSyncMemberIsPromotableFromLevel13(t *testing.T) {
	l := synchronousAt(t, 12, raftfsm.SyncOn)
	l.ok(l.quarantine("m", 902, raftfsm.QuarantineEmptyMaster))
	l.ok(l.quarantine("m", 904, raftfsm.QuarantineEmptyMaster))
	l.voteMasterDown()
	l.refused(raftfsm.BadCandidate, l.begin("m", 902, inSync))
	l.ok(raise(13))
	l.refused(raftfsm.BadCandidate, l.begin("m", 902))
	l.refused(raftfsm.BadCandidate, l.begin("m", 904, inSync))
	l.ok(switchTo("m", l.ok(l.begin("m", 902, inSync)).Epoch, 901, 902))
	if l.instance(902).Quarantine != nil || l.instance(905).Waiver != raftfsm.WaiverNone {
		t.Errorf("want no quarantine of the master and no waiver, got %+v", l.master("m").Instances)
	}
}
