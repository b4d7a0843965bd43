package raftfsm_test

import (
	"strings"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestAwaitIsRecordedOnceAndClearedWhenAMasterServes(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("m", 1))
	l.ok(l.facts("m", 1, 2, 3))
	l.refused(raftfsm.BadCandidate, l.await("m", 1, 0))
	l.refused(raftfsm.BadCandidate, l.await("m", 9, 0))
	stale := l.await("m", 2, 0)
	stale.GetAwait().Generation++
	l.refused(raftfsm.StaleGeneration, stale)

	l.ok(l.await("m", 2, 60_000))
	if a := l.master("m").Await; a == nil || a.UntilMs != 60_000 || a.SinceMs != 1000 || a.LacksMs != 20_000 {
		t.Errorf("got %+v; want the committed values", a)
	}
	awaitEvents := func() (all []string) {
		for e := range must(l.state.EventsSince(raftfsm.Cursor{})) {
			if e.Kind == raftfsm.EventAwait {
				all = append(all, e.Detail)
			}
		}
		return all
	}
	if all := awaitEvents(); len(all) != 1 || !strings.Contains(all[0], "is missing the last 20s of writes") {
		t.Errorf("got events %q; want one that reports the missing writes", all)
	}
	before := l.master("m").Revision
	l.ok(l.await("m", 2, 60_000))
	if len(awaitEvents()) != 1 || l.master("m").Revision != before {
		t.Errorf("repeating the command changed the revision or added an event: %q", awaitEvents())
	}
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Await{Await: &raftlogv1.Await{Master: "m", Generation: l.master("m").Generation}},
	})
	if a := l.master("m").Await; a != nil {
		t.Errorf("the master has recovered, but the wait is still recorded: %+v", a)
	}

	l.ok(l.await("m", 2, 60_000))
	l.ok(&raftlogv1.Command{
		Op: &raftlogv1.Command_Adopt{
			Adopt: &raftlogv1.Adopt{Master: "m", Generation: l.master("m").Generation, Address: addr(3)},
		},
	})
	if a := l.master("m").Await; a != nil {
		t.Errorf("another instance was adopted, but the wait is still recorded: %+v", a)
	}
}

func TestAwaitEventReportsNoLagIfTheAgeIsUnknown(t *testing.T) {
	l := groupAtLevel(t, 15)
	since, c := l.index, l.await("m", 2, 0)
	c.GetAwait().LacksMs = 0
	l.ok(c)
	const want = "10.0.0.1:2 has data of unknown age; only a manual failover can promote it"
	if got := l.eventDetails(since, raftfsm.EventAwait); len(got) != 1 || !strings.HasSuffix(got[0], want) {
		t.Errorf("got %q; want %q", got, want)
	}
}

// All versions must compute the same state, so the wording of the event depends on the feature
// level.
func TestAwaitEventWordingDependsOnFeatureLevel(t *testing.T) {
	for level, want := range map[uint32]string{
		11: "10.0.0.1:2 lacks the writes of the last 20s, and is promoted at 1970-01-01T00:01:00Z",
		12: "10.0.0.1:2 is missing the last 20s of writes and will be promoted at 1970-01-01T00:01:00Z",
	} {
		l := groupAtLevel(t, level)
		since := l.index
		l.ok(l.await("m", 2, 60_000))
		if got := l.eventDetails(since, raftfsm.EventAwait); len(got) != 1 || !strings.HasSuffix(got[0], want) {
			t.Errorf("level %d: got %q; want %q", level, got, want)
		}
	}
}
