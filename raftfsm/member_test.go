package raftfsm_test

import (
	"bytes"
	"fmt"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// commitFacts commits one reading of an instance's role and replication IDs.
func (l *log) commitFacts(port int, role raftfsm.Role, id, id2, synced string) {
	l.t.Helper()
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: "m", Generation: l.master("m").Generation,
		Instances: []*raftlogv1.InstanceFacts{{
			Address: addr(port), RunId: fmt.Sprint("run", port, id), Role: role, ReplId: id, ReplId2: id2,
			SecondOffset: -1, SyncedReplId: synced,
		}},
	}}})
}

const noID = "0000000000000000000000000000000000000000"

// An address belongs to a group once the group's data was seen there, or once it was the committed
// master. Neither later readings nor a higher feature level undo that.
func TestGroupMembershipRequiresTheGroupsData(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(l *log)
		want bool
		// lost is set if level 4 has forgotten the membership by the time of an upgrade.
		lost bool
	}{
		{"merely listed", func(l *log) { l.commitFacts(2, raftfsm.RoleUnknown, "", "", "") }, false, false},
		{"another master runs at the address", func(l *log) {
			l.commitFacts(2, raftfsm.RoleMaster, "x", noID, "")
		}, false, false},
		{"a replica of another master", func(l *log) {
			l.commitFacts(2, raftfsm.RoleReplica, "x", noID, "x")
		}, false, false},
		{"a replica in sync", func(l *log) { l.commitFacts(2, raftfsm.RoleReplica, "r1", noID, "r1") }, true, false},
		{"a replica that was never seen in sync", func(l *log) {
			l.commitFacts(2, raftfsm.RoleReplica, "r1", noID, "")
		}, true, false},
		{"promoted from the group's history", func(l *log) {
			l.commitFacts(2, raftfsm.RoleMaster, "x", "r1", "")
		}, true, false},
		{"it was in sync and came back without data", func(l *log) {
			l.commitFacts(2, raftfsm.RoleReplica, "r1", noID, "r1")
			l.commitFacts(2, raftfsm.RoleMaster, "x", noID, "")
		}, true, false},
		{"it had data, and the master has begun another history since", func(l *log) {
			l.commitFacts(2, raftfsm.RoleReplica, "r1", noID, "")
			l.commitFacts(1, raftfsm.RoleMaster, "r9", noID, "")
		}, true, true},
		{"the master until a failover, back without data", func(l *log) {
			l.commitFacts(2, raftfsm.RoleReplica, "r1", noID, "r1")
			e := l.ok(l.begin("m", 2, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced })).Epoch
			l.ok(switchTo("m", e, 1, 2))
			l.commitFacts(1, raftfsm.RoleMaster, "x", noID, "")
		}, true, false},
		{"forgotten, and listed again", func(l *log) {
			l.commitFacts(2, raftfsm.RoleReplica, "r1", noID, "r1")
			l.ok(&raftlogv1.Command{
				Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addr(2)}},
			})
			l.commitFacts(2, raftfsm.RoleMaster, "x", noID, "")
		}, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, level := range []uint32{4, 5} {
				l, want := newLogAt(t, level), c.want && (level == 5 || !c.lost)
				l.ok(monitor("m", 1))
				l.commitFacts(1, raftfsm.RoleMaster, "r1", noID, "")
				c.do(l)
				a := at(2)
				if l.master("m").Address == a {
					a = at(1)
				}
				l.ok(raise(5))
				if got := l.master("m").IsMember(a); got != want {
					t.Errorf("from level %d: belongs %t, want %t: %+v", level, got, want,
						must(l.master("m").Instance(a)))
				}
				// The membership survives whatever the master and the instance report later, and a
				// snapshot.
				l.commitFacts(1, raftfsm.RoleMaster, "y1", noID, "")
				l.commitFacts(2, raftfsm.RoleMaster, "y2", noID, "")
				back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
				if err != nil {
					t.Fatal(err)
				}
				for what, s := range map[string]*raftfsm.State{"later": l.state, "from a snapshot": back} {
					if m := must(s.Master("m")); m.IsMember(a) != want {
						t.Errorf("from level %d, %s: belongs %t; want %v", level, what, !want, want)
					}
				}
			}
		})
	}
}

// Between the last entry of level 4 and the first of level 5, the master begins a new replication
// history. Its replica was never seen in sync, so only the previous history shows that it is a
// member.
func TestMembershipSurvivesNewHistoryAfterRaiseToLevel5(t *testing.T) {
	l := newLogAt(t, 4)
	l.ok(monitor("m", 1))
	l.commitFacts(1, raftfsm.RoleMaster, "r1", noID, "")
	l.commitFacts(2, raftfsm.RoleReplica, "r1", noID, "")
	l.ok(raise(5))
	l.commitFacts(1, raftfsm.RoleMaster, "r9", noID, "")
	if !l.master("m").IsMember(at(2)) {
		t.Errorf("got %+v; want %s to belong to the group", l.master("m").Instances, at(2))
	}
}

// An instance that never had the group's data cannot be made its master.
func TestAForeignInstanceIsNotAdopted(t *testing.T) {
	for level, want := range map[uint32]raftfsm.Code{4: raftfsm.OK, 5: raftfsm.BadCandidate} {
		l := newLogAt(t, level)
		l.ok(monitor("m", 1))
		l.commitFacts(1, raftfsm.RoleMaster, "r1", noID, "")
		l.commitFacts(2, raftfsm.RoleMaster, "x", noID, "")
		l.refused(want, &raftlogv1.Command{
			Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Adopt: addr(2)}},
		})
	}
}

// From level 5 on, the previous master is made a replica after an adoption, even if the leader
// changes.
func TestHeldGroupAdoptsAnUnknownMasterFromLevel15(t *testing.T) {
	adopt := func(to *raftlogv1.Address) *raftlogv1.Command {
		return &raftlogv1.Command{Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Adopt: to}}}
	}
	for _, level := range []uint32{14, 15} {
		l := newLogAt(t, level)
		l.ok(monitor("m", 1))
		l.ok(monitor("other", 2))
		hold := &raftlogv1.Hold{Name: "m", Generation: l.master("m").Generation, Reason: "moved"}
		l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Hold{Hold: hold}})
		if level == 14 {
			l.refused(raftfsm.NotFound, adopt(addr(3)))
			continue
		}
		l.refused(raftfsm.AddressTaken, adopt(addr(2)))
		l.ok(adopt(addr(3)))
		if m := l.master("m"); m.Address != at(3) || m.Hold != nil || len(m.Instances) != 2 {
			t.Errorf("got %+v; want the master %s, one replica and no hold", m, at(3))
		}
	}
}

func TestAdoptionSetsEnforceFromLevel5(t *testing.T) {
	for _, level := range []uint32{4, 5} {
		l := newLogAt(t, level)
		l.ok(monitor("m", 1))
		l.commitFacts(1, raftfsm.RoleMaster, "r1", noID, "")
		l.ok(l.facts("m", 2))
		l.ok(&raftlogv1.Command{
			Op: &raftlogv1.Command_Adopt{
				Adopt: &raftlogv1.Adopt{Master: "m", Generation: l.master("m").Generation, Address: addr(2)},
			},
		})
		if m := l.master("m"); m.Enforce != (level >= 5) || m.Address != at(2) {
			t.Errorf("level %d: %+v; want master %s, enforced: %t", level, m, at(2), level >= 5)
		}
	}
}

// The last two times at which another cluster took a replica are kept until its maintenance ends.
func TestLastTwoTakeoversOfAReplicaAreRecorded(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2))
	taken := func(ms int64) {
		c := l.correct("m", 2, raftfsm.CorrectionRepointed)
		c.GetCorrect().Taken = true
		c.Header = &raftlogv1.Header{Level: 5, ProposedAtMs: ms}
		l.ok(c)
	}
	times := func() [2]int64 { return must(l.master("m").Instance(at(2))).TakenAtMs }
	l.ok(l.correct("m", 2, raftfsm.CorrectionRepointed))
	taken(100)
	if got := times(); got != [2]int64{100} {
		t.Errorf("got %v; want 100 alone", got)
	}
	taken(200)
	taken(300)
	l.ok(maintain(2, "another cluster takes it"))
	if got := times(); got != [2]int64{300, 200} {
		t.Errorf("got %v; want 300 and 200", got)
	}
	ends := maintain(2, "")
	ends.GetMaintain().End, ends.GetMaintain().ExpectedRevision = true, 1
	l.refused(raftfsm.StaleRevision, ends)
	ends.GetMaintain().ExpectedRevision = l.master("m").Revision
	l.ok(ends)
	if got := times(); got != [2]int64{} {
		t.Errorf("got %v; want none", got)
	}
}

// Active Sentinels are recorded as an event about the master, and change nothing else.
func TestActiveSentinelsAreRecordedAsAnEvent(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 2))
	l.refused(raftfsm.NotFound, l.correct("m", 2, raftfsm.CorrectionSentinels))
	l.refused(raftfsm.NotFound, l.correct("m", 1, raftfsm.CorrectionRepointed))
	since := l.index
	l.ok(l.correct("m", 1, raftfsm.CorrectionSentinels))
	if got := l.kinds(since); len(got) != 1 || got[0] != raftfsm.EventSentinels {
		t.Errorf("got %v; want %s alone", got, raftfsm.EventSentinels)
	}
}
