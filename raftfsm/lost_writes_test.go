package raftfsm_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// mastersWithNewDefaults lists the masters of the +new-defaults events.
func mastersWithNewDefaults(s *raftfsm.State) (names []string) {
	events, _ := s.EventsSince(raftfsm.Cursor{})
	for e := range events {
		if e.Kind == raftfsm.EventNewDefaults {
			names = append(names, e.Master)
		}
	}
	return names
}

func TestLevel15TurnsKeepLostWritesOnWithAnEvent(t *testing.T) {
	const option = raftfsm.KeepLostWritesOption
	fill := func(l *log) *log {
		l.ok(monitor("cache", 1, "quarantine", "no"))
		l.ok(monitor("off", 2, option, "off"))
		l.ok(monitor("plain", 3))
		l.ok(monitor("sync", 4, raftfsm.SyncOption, raftfsm.SyncOn))
		return l
	}
	check := func(step string, s *raftfsm.State, on, announced []string) {
		t.Helper()
		s = must2(raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, s))))
		var got []string
		for m := range s.Masters() {
			if s.KeepsLostWrites(m.Options) {
				got = append(got, m.Name)
			}
		}
		if events := mastersWithNewDefaults(s); !slices.Equal(got, on) || !slices.Equal(events, announced) {
			t.Errorf("%s: on for %q, with events for %q; want %q and %q", step, got, events, on, announced)
		}
	}
	restored := func(from *log) *raftfsm.State {
		l := newLog(t)
		l.ok(restore(from.backup(), "era-2", false))
		return l.state
	}
	fresh := fill(newLog(t))
	check("new cluster", fresh.state, []string{"plain"}, nil)
	check("its backup", restored(fresh), []string{"plain"}, nil)
	fresh.ok(set("off", option, ""))
	check("after a reset", fresh.state, []string{"off", "plain"}, nil)

	// Level 14 stores "off" as the default.
	both := []string{"off", "plain"}
	old := fill(newLogAt(t, 14))
	check("level 14", old.state, nil, nil)
	check("old backup", restored(old), both, both)
	check("recovered", raftfsm.Recover(old.state, old.index+1, "c2", nil, 1), both, both)
	old.ok(raise(15))
	check("upgraded", old.state, both, both)
}

func TestEvidenceOfLostWritesIsStoredFromLevel15(t *testing.T) {
	for _, level := range []uint32{14, 15} {
		l := newLogAt(t, level)
		l.ok(monitor("m", 1))
		l.ok(l.facts("m", 1, 2))
		branch := l.branch("m", "h2")
		tail := raftfsm.Tail{
			Bytes: 1, AOFSize: 2, Changes: 3, Limited: true, Removed: 4, MinAOFSize: 5, ClientChanges: 6, Stopped: true,
			ChangesInTail: 7, AOFBaseSize: 8, AOFBytes: 9,
		}
		branch.GetStateFacts().Branch.Tail = raftfsm.Branch{Tail: tail}.Proto().GetTail()
		l.ok(branch)
		saved := raftfsm.Position{ReplID: "h1", Offset: 7}
		end := l.endQuarantine("m", 2, raftfsm.EndWritesSaved)
		end.GetEndQuarantine().SavedReplId, end.GetEndQuarantine().SavedOffset = saved.ReplID, saved.Offset
		l.ok(end)
		quarantine := l.quarantine("m", 2, raftfsm.QuarantineUnsavedWrites)
		if got := raftfsm.LevelOf(quarantine); got != 15 {
			t.Errorf("the quarantine needs level %d; want 15", got)
		}
		if level == 15 {
			l.ok(quarantine)
		} else {
			tail, saved = raftfsm.Tail{}, raftfsm.Position{}
		}

		m, _ := must2(raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))).Master("m")
		if got := m.Lineage[len(m.Lineage)-1].Tail; got != tail || m.SavedWrites != saved {
			t.Errorf("level %d: got %+v and %+v; want %+v and %+v", level, got, m.SavedWrites, tail, saved)
		}
		if q := m.Instances[1].Quarantine; level == 15 && (q == nil || q.Cause != raftfsm.QuarantineUnsavedWrites) {
			t.Errorf("got the quarantine %+v; want one for unsaved writes", q)
		}
	}
}
