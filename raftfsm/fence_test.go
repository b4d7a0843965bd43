package raftfsm_test

import (
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// fenced returns a log with a master at port 901 whose fence has the replicas at 902 and 903.
func fenced(t *testing.T) *log { return fencedAt(t, raftfsm.Level) }

func fencedAt(t *testing.T, level uint32) *log {
	t.Helper()
	l := newLogAt(t, level)
	l.ok(monitor("m", 901, "fence", "on"))
	l.ok(l.facts("m", 902, 903, 904))
	l.ok(l.fence("m", 903, 902))
	return l
}

// The replica that a partitioned master has lost may be the one that most nodes can reach, and so
// the one to promote.
func TestFenceKeepsItsReplicasWhileTheMasterIsDown(t *testing.T) {
	l := fenced(t)
	l.ok(l.down("a", "m", 901, raftfsm.CauseTimeout))
	l.ok(l.fence("m", 903))
	l.ok(l.fence("m", 902, 903))
	l.ok(l.down("b", "m", 901, raftfsm.CauseTimeout))
	l.refused(raftfsm.MasterDown, l.fence("m", 903))
	l.refused(raftfsm.BadCandidate, l.begin("m", 904, func(*raftlogv1.BeginFailover) {}))
	e := l.ok(l.begin("m", 902, func(*raftlogv1.BeginFailover) {})).Epoch
	l.refused(raftfsm.InProgress, l.fence("m", 902, 903, 904))
	l.ok(switchTo("m", e, 901, 902))
	if f := l.master("m").Fence; f != nil {
		t.Errorf("the new master has a fence with %v; want none until one is committed", f.Replicas)
	}
}

// A master that has become a replica accepts no writes, so its fence excludes no replica.
func TestFenceOfADemotedMasterExcludesNoCandidate(t *testing.T) {
	l := fencedAt(t, 12)
	l.ok(l.facts("m", 901))
	l.refused(raftfsm.BadCandidate, l.begin("m", 904))
	l.ok(raise(13))
	l.ok(l.begin("m", 904))
}

// A fenced master cannot be removed or replaced by a backup, because its settings would never be
// restored.
func TestFencedMasterCannotBeRemovedOrRestoredOver(t *testing.T) {
	remove := &raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}}
	l := fenced(t)
	l.refused(raftfsm.Fenced, remove)
	l.refused(raftfsm.Fenced, restore(l.backup(), "era-2", true))
	l.ok(set("m", "fence", "off"))
	l.ok(remove)
}

// An instance that was forgotten while it was away comes back with the fence's settings.
func TestOriginalWriteLimitsSurviveForgetBelowLevel9(t *testing.T) {
	l := fencedAt(t, 8)
	found := l.fence("m", 902, 903)
	found.GetFence().Found = []*raftlogv1.WriteLimits{{Instance: addr(902), ToWrite: 1, MaxLag: 10}}
	l.ok(found)
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: "m", Address: addr(902)}}})
	if f := l.master("m").Fence; len(f.Replicas) != 1 {
		t.Errorf("the fence has %v; want only 903", f.Replicas)
	}
	l.ok(l.facts("m", 902))
	found.GetFence().Found[0].ToWrite = 2 // the value that the fence had set
	l.ok(found)
	if own, known := l.master("m").OriginalLimits(raftfsm.AddrOf(addr(902))); !known || own.ToWrite != 1 {
		t.Errorf("got %+v, %t; want the original limits", own, known)
	}
	back := l.fence("m", 902, 903)
	back.GetFence().PutBack = []*raftlogv1.Address{addr(902)}
	l.ok(back)
	if _, known := l.master("m").OriginalLimits(raftfsm.AddrOf(addr(902))); known {
		t.Error("the original limits are still recorded after they were restored")
	}
}

// An instance that was away when the fence was turned off still needs its original settings after a
// restore.
func TestRestoreKeepsOriginalWriteLimits(t *testing.T) {
	for level, want := range map[uint32]bool{8: false, 9: true} {
		l := newLogAt(t, level)
		l.ok(monitor("m", 901))
		l.ok(l.facts("m", 902))
		backup := l.backup()
		l.ok(set("m", "fence", "on"))
		found := l.fence("m", 902)
		found.GetFence().Found = []*raftlogv1.WriteLimits{{Instance: addr(902), ToWrite: 1, MaxLag: 10}}
		l.ok(found)
		l.ok(set("m", "fence", "off"))
		l.ok(restore(backup, "era-2", true))
		if own, known := l.master("m").OriginalLimits(raftfsm.AddrOf(addr(902))); known != want ||
			known && own.ToWrite != 1 {
			t.Errorf("level %d: got %+v, %t; want them kept: %t", level, own, known, want)
		}
	}
}
