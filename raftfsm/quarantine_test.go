package raftfsm_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func (l *log) quarantine(name string, port int, cause raftfsm.QuarantineCause) *raftlogv1.Command {
	q := &raftfsm.Quarantine{Cause: cause, Keys: 1000, MasterKeys: 10, Dropped: 25 * time.Second}
	return &raftlogv1.Command{Op: &raftlogv1.Command_Quarantine{Quarantine: &raftlogv1.Quarantine{
		Master: name, Generation: l.master(name).Generation, Instance: addr(port), Evidence: q.Proto(),
	}}}
}

func (l *log) endQuarantine(name string, port int, reason raftfsm.QuarantineEnd) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_EndQuarantine{EndQuarantine: &raftlogv1.EndQuarantine{
		Master: name, Generation: l.master(name).Generation, Instance: addr(port), Reason: reason,
	}}}
}

func (l *log) guess(name string, port int) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Guess{Guess: &raftlogv1.Guess{
		Master: name, Generation: l.master(name).Generation, Chosen: addr(port), Keys: 1000,
	}}}
}

// branch reports that the master has begun the replication history id.
func (l *log) branch(name, id string) *raftlogv1.Command {
	m := l.master(name)
	master := m.InstanceRef(m.Address)
	b := raftfsm.Branch{
		ReplID: id, Master: m.Address, RunID: master.RunID, Parent: raftfsm.Position{ReplID: master.ReplID, Offset: 99},
		Estimated: true,
		Keys:      raftfsm.KeyCount{Total: 10, Expiring: 5, ExpiredPercent: 20},
		Dropped:   raftfsm.Dropped{Known: true, Period: time.Second},
	}
	return &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: name, Generation: m.Generation, Branch: b.Proto(),
		Instances: []*raftlogv1.InstanceFacts{
			{Address: m.Address.Proto(), RunId: master.RunID, Role: raftfsm.RoleMaster, ReplId: id, SecondOffset: -1},
		},
	}}}
}

// quarantinedGroup has master 1 with history h1. Instances 2 and 3 have another history, and 2 is
// quarantined.
func quarantinedGroup(t *testing.T) *log { return quarantinedGroupAt(t, raftfsm.Level) }

func quarantinedGroupAt(t *testing.T, level uint32) *log {
	l := newLogAt(t, level)
	l.ok(monitor("m", 1, "quorum", "2"))
	l.ok(l.facts("m", 1, 2, 3))
	l.ok(l.branch("m", "h1"))
	l.ok(l.quarantine("m", 2, raftfsm.QuarantineMoreKeys))
	return l
}

func (l *log) instance(port int) raftfsm.Instance {
	in, _ := l.master("m").Instance(raftfsm.AddrOf(addr(port)))
	return in
}

func byCommand(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced }

func TestInvalidQuarantineCommandsAreRefused(t *testing.T) {
	l := quarantinedGroup(t)
	l.refused(raftfsm.NotFound, l.quarantine("m", 1, raftfsm.QuarantineMoreKeys))
	l.refused(raftfsm.NotFound, l.quarantine("m", 9, raftfsm.QuarantineMoreKeys))
	l.refused(raftfsm.InvalidArgument, l.quarantine("m", 3, 0))
	l.refused(raftfsm.InvalidArgument, l.endQuarantine("m", 2, 0))
	l.refused(raftfsm.BadCandidate, l.beginSwitchover("m", 2))
	l.refused(raftfsm.BadCandidate, &raftlogv1.Command{Op: &raftlogv1.Command_Adopt{Adopt: &raftlogv1.Adopt{
		Master: "m", Generation: l.master("m").Generation, Address: addr(2),
	}}})
	l.ok(l.down("a", "m", 1, raftfsm.CauseRefused))
	l.ok(l.down("b", "m", 1, raftfsm.CauseRefused))
	l.refused(raftfsm.BadCandidate, l.begin("m", 2))
	l.ok(l.begin("m", 2, byCommand))
	l.refused(raftfsm.InProgress, l.endQuarantine("m", 2, raftfsm.EndDiscarded))
}

func TestQuarantineSurvivesResetFailoverAndSnapshot(t *testing.T) {
	l := quarantinedGroup(t)
	want := *l.instance(2).Quarantine
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "m"}}})
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: "m", Generation: l.master("m").Generation, Gone: []*raftlogv1.Address{addr(2)},
	}}})
	l.ok(switchTo("m", l.ok(l.begin("m", 3, byCommand)).Epoch, 1, 3))
	l.ok(l.guess("m", 3))
	if got := l.instance(2).Quarantine; got == nil || *got != want {
		t.Fatalf("after a reset and a failover: %+v, want %+v", got, want)
	}
	back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
	if err != nil {
		t.Fatal(err)
	}
	m, _ := back.Master("m")
	if was := l.master("m"); !reflect.DeepEqual(m.Instances, was.Instances) ||
		!slices.Equal(m.Lineage, was.Lineage) || !m.Guessed {
		t.Errorf("after a snapshot: %+v, want %+v", m, was)
	}
}

func TestEndOfQuarantineGrantsWaivers(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(l *log)
		want [3]raftfsm.Waiver // of instances 1 to 3
	}{
		"discard": {
			end:  func(l *log) { l.ok(l.endQuarantine("m", 2, raftfsm.EndDiscarded)) },
			want: [3]raftfsm.Waiver{1: raftfsm.WaiverDiscarded},
		},
		"the data is gone": {end: func(l *log) { l.ok(l.endQuarantine("m", 2, raftfsm.EndDataGone)) }},
		"the option is turned off": {
			end:  func(l *log) { l.ok(set("m", "quarantine", "no")) },
			want: [3]raftfsm.Waiver{1: raftfsm.WaiverDiscarded},
		},
		"promotion": {
			end:  func(l *log) { l.ok(switchTo("m", l.ok(l.begin("m", 2, byCommand)).Epoch, 1, 2)) },
			want: [3]raftfsm.Waiver{0: raftfsm.WaiverMasterChosen, 2: raftfsm.WaiverMasterChosen},
		},
		"promotion while the master is down": {
			end: func(l *log) {
				l.ok(l.down("a", "m", 1, raftfsm.CauseRefused))
				l.ok(l.down("b", "m", 1, raftfsm.CauseRefused))
				l.ok(switchTo("m", l.ok(l.begin("m", 2, byCommand)).Epoch, 1, 2))
			},
			want: [3]raftfsm.Waiver{2: raftfsm.WaiverMasterChosen},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := quarantinedGroup(t)
			began := l.index
			c.end(l)
			if l.instance(2).Quarantine != nil || !slices.Contains(l.kinds(began), raftfsm.EventQuarantineEnd) {
				t.Errorf("the quarantine has not ended: %+v, events %v", l.instance(2), l.kinds(began))
			}
			if got := [3]raftfsm.Waiver{
				l.instance(1).Waiver, l.instance(2).Waiver, l.instance(3).Waiver,
			}; got != c.want {
				t.Errorf("waivers %v, want %v", got, c.want)
			}
		})
	}
}

func TestWaiverExpiresOnSyncOrMasterChange(t *testing.T) {
	for name, expire := range map[string]func(l *log){
		"the instance is in sync": func(l *log) {
			c := l.facts("m", 2)
			c.GetStateFacts().GetInstances()[0].ReplId = "h1"
			l.ok(c)
		},
		"the master restarts": func(l *log) {
			c := l.branch("m", "h2")
			c.GetStateFacts().GetInstances()[0].RunId = "another"
			l.ok(c)
		},
		"the master is replaced": func(l *log) { l.ok(switchTo("m", l.ok(l.begin("m", 3, byCommand)).Epoch, 1, 3)) },
	} {
		t.Run(name, func(t *testing.T) {
			l := quarantinedGroup(t)
			l.ok(l.endQuarantine("m", 2, raftfsm.EndDiscarded))
			expire(l)
			if got := l.instance(2).Waiver; got != raftfsm.WaiverNone {
				t.Errorf("the waiver is still %v", got)
			}
		})
	}
}

func TestLineageKeepsTheNewestHistories(t *testing.T) {
	l := quarantinedGroup(t)
	outdated := l.branch("m", "h2")
	outdated.GetStateFacts().GetBranch().ReplId = "h0"
	l.ok(outdated)
	l.ok(l.branch("m", "h1"))
	if got := l.master("m").Lineage; len(got) != 1 {
		t.Fatalf("an outdated and a repeated branch were added: %+v", got)
	}
	for n := range 20 {
		l.ok(l.branch("m", fmt.Sprint("x", n)))
	}
	if got := l.master("m").Lineage; len(got) != 16 || got[0].ReplID != "x4" || got.Last().ReplID != "x19" {
		t.Errorf("got %+v; want x4 to x19", got)
	}
}

func TestDataSizeIsStoredFromLevel13(t *testing.T) {
	l := quarantinedGroupAt(t, 12)
	recordedSize := func(id string) int64 {
		c := l.branch("m", id)
		c.GetStateFacts().Branch.Size = 1 << 20
		l.ok(c)
		return l.master("m").Lineage.Last().Size
	}
	if got := recordedSize("h2"); got != 0 {
		t.Errorf("level 12 has stored the size %d, which its nodes do not know", got)
	}
	l.ok(raise(13))
	if got := recordedSize("h3"); got != 1<<20 {
		t.Errorf("got the size %d, want %d", got, 1<<20)
	}
}

func TestOpenFailoverBlocksEveryQuarantineAtLevel12(t *testing.T) {
	l := quarantinedGroupAt(t, 12)
	l.ok(l.begin("m", 2, byCommand))
	l.refused(raftfsm.InProgress, l.quarantine("m", 3, raftfsm.QuarantineMoreKeys))
}

func TestOpenFailoverBlocksQuarantineOnlyOfItsCandidate(t *testing.T) {
	l := quarantinedGroup(t)
	l.ok(l.endQuarantine("m", 2, raftfsm.EndKeysExpired))
	l.ok(l.begin("m", 2, byCommand))
	l.refused(raftfsm.InProgress, l.quarantine("m", 2, raftfsm.QuarantineMoreKeys))
	l.ok(l.quarantine("m", 3, raftfsm.QuarantineMoreKeys))
}

func TestGuessedMasterFlagStaysUntilAllReplicasAreChecked(t *testing.T) {
	l := newLog(t)
	c := monitor("m", 1)
	c.GetMonitor().Replicas = []*raftlogv1.Address{addr(2), addr(3)}
	l.ok(c)
	l.ok(l.guess("m", 1))
	if l.ok(l.quarantine("m", 2, raftfsm.QuarantineGuessedMaster)); !l.master("m").Guessed {
		t.Error("the guess is forgotten, although one replica has not been examined")
	}
	if l.ok(l.quarantine("m", 3, raftfsm.QuarantineGuessedMaster)); l.master("m").Guessed {
		t.Error("the guess still applies, so a new replica with data would be quarantined")
	}
}
