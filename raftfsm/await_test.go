package raftfsm_test

import (
	"strings"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestAwait(t *testing.T) {
	l := level9(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 1, 2, 3))
	l.refused(raftfsm.BadCandidate, l.await("m", 1, 0))
	l.refused(raftfsm.BadCandidate, l.await("m", 9, 0))
	stale := l.await("m", 2, 0)
	stale.GetAwait().Generation++
	l.refused(raftfsm.StaleGeneration, stale)

	l.ok(l.await("m", 2, 60_000))
	if a := l.master("m").Await; a == nil || a.UntilMs != 60_000 || a.SinceMs != 1000 || a.LacksMs != 20_000 {
		t.Errorf("got %+v; want what was committed", a)
	}
	said := func() (all []string) {
		for e := range must(l.state.EventsSince(raftfsm.Cursor{})) {
			if e.Kind == raftfsm.EventAwait {
				all = append(all, e.Detail)
			}
		}
		return all
	}
	if all := said(); len(all) != 1 || !strings.Contains(all[0], "lacks the writes of the last 20s") {
		t.Errorf("said %q; want once what is lacking", all)
	}
	before := l.master("m").Revision
	l.ok(l.await("m", 2, 60_000))
	if len(said()) != 1 || l.master("m").Revision != before {
		t.Errorf("committed again, it has changed something: %q", said())
	}
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Await{Await: &raftlogv1.Await{Master: "m", Generation: l.master("m").Generation}},
	})
	if a := l.master("m").Await; a != nil {
		t.Errorf("the master serves again, and is waited for: %+v", a)
	}

	l.ok(l.await("m", 2, 60_000))
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Adopt{
			Adopt: &raftlogv1.Adopt{Master: "m", Generation: l.master("m").Generation, Address: addr(3)},
		},
	})
	if a := l.master("m").Await; a != nil {
		t.Errorf("another one is the master, and the former is waited for: %+v", a)
	}
}

// All versions must compute the same state, so the wording of the event depends on the feature
// level.
func TestAwaitEventAtBothLevels(t *testing.T) {
	for level, want := range map[uint32]string{
		raftfsm.TypedReasonsLevel - 1: "10.0.0.1:2 lacks the writes of the last 20s, and is promoted at 1970-01-01T00:01:00Z",
		raftfsm.TypedReasonsLevel:     "10.0.0.1:2 is missing the last 20s of writes and will be promoted at 1970-01-01T00:01:00Z",
	} {
		l := groupAtLevel(t, level)
		since := l.index
		l.ok(l.await("m", 2, 60_000))
		if got := l.eventDetails(since, raftfsm.EventAwait); len(got) != 1 || !strings.HasSuffix(got[0], want) {
			t.Errorf("level %d: got %q; want %q", level, got, want)
		}
	}
}
