package raftfsm_test

import (
	"bytes"
	"math"
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func drainOf(l *log, node string) *raftfsm.Pause {
	l.t.Helper()
	return must(l.state.Node(node)).Drain
}

func TestNodeDrainPersistsUntilUndrain(t *testing.T) {
	l := newLog(t)
	c := drain("b", "new disk")
	c.Header = &raftlogv1.Header{Level: 4, Proposer: "a", ProposedAtMs: 77, Actor: "ada"}
	since := l.index
	l.ok(c)
	l.expect(since, "+node-drain node-b new disk")
	if got := drainOf(l, "b"); got == nil || *got != (raftfsm.Pause{Actor: "ada", Reason: "new disk", SinceMs: 77}) ||
		!l.state.Drained("b") {
		t.Fatalf("got %+v; want a drain by ada for a new disk since 77", got)
	}
	if res := l.ok(drain("b", "new disk")); res.Changed {
		t.Error("repeating the drain changed the state")
	}
	since = l.index
	l.ok(drain("b", ""))
	l.expect(since, "+node-drain node-b")
	if got := drainOf(l, "b"); got.SinceMs != 77 || got.Reason != "" {
		t.Errorf("another reason: %+v; want no reason, and since 77", got)
	}
	// Neither a registration nor a report undrains the node, and a snapshot keeps the drain.
	l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
		RaftId: "b", NodeId: "node-b", MaxLevel: raftfsm.Level, Version: "next",
	}}})
	l.ok(monitor("m", 1))
	l.ok(l.down("b", "m", 1, raftfsm.CauseReset))
	l.servers("a", "b", "c", "d")
	back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
	if err != nil || !l.state.Drained("b") || !back.Drained("b") || l.state.Drained("a") || l.state.Drained("nobody") {
		t.Fatalf("got %v, drained %t, from a snapshot %t; want b alone drained in both, and no error", err,
			l.state.Drained("b"), back.Drained("b"))
	}
	since = l.index
	l.ok(undrain("b"))
	l.expect(since, "-node-drain node-b")
	if res := l.ok(undrain("b")); res.Changed || l.state.Drained("b") {
		t.Error("repeating the undrain changed the state, or the node is still drained")
	}
}

// At least one voter always remains able to lead.
func TestLastUndrainedVoterCannotBeDrained(t *testing.T) {
	l := newLog(t)
	l.refused(raftfsm.UnknownNode, drain("nobody", ""))
	l.refused(raftfsm.UnknownNode, undrain("nobody"))
	l.ok(drain("a", ""))
	l.ok(drain("b", ""))
	l.refused(raftfsm.TooMany, drain("c", ""))
	l.ok(drain("b", "for another reason"))
	l.ok(undrain("a"))
	l.ok(drain("c", ""))
	l.servers("b")
	if !l.state.Drained("b") {
		t.Error("a removal undrained another node")
	}
	l.ok(undrain("b"))
	l.refused(raftfsm.TooMany, drain("b", ""))
}

func TestMastersNeedingVoterListsMastersThatWouldLoseQuorum(t *testing.T) {
	l := newLog(t)
	l.ok(monitor("all", 1, "quorum", "3"))
	l.ok(monitor("impossible", 2, "quorum", "4"))
	l.ok(monitor("two", 3, "quorum", "2"))
	l.ok(monitor("every", 4, "quorum", "3"))
	for id, want := range map[string][]string{"a": {"all", "every"}, "nobody": nil} {
		if got := l.state.MastersNeedingVoter(id); !slices.Equal(got, want) {
			t.Errorf("without %s: %v, want %v", id, got, want)
		}
	}
}

func TestRemoveDeadNodesAfterIsValidatedAndStored(t *testing.T) {
	const name = "remove-dead-nodes-after"
	l := newLog(t)
	if v, given := l.state.Setting(name); v != "0" || given || l.state.Settings().RemoveDeadAfter != 0 {
		t.Fatalf("initial setting: %q %t; want the default, 0", v, given)
	}
	for _, bad := range []string{"", "no", "-1", "1", "59", "31536001", "60s"} {
		l.refused(raftfsm.InvalidArgument, configure(name, bad))
	}
	for _, step := range []struct {
		value string
		want  int
	}{{"060", 60}, {"31536000", 31536000}, {"0", 0}} {
		l.ok(configure(name, step.value))
		if got := l.state.Settings().RemoveDeadAfter; got != step.want {
			t.Errorf("%s: got %d; want %d", step.value, got, step.want)
		}
	}
}

// An event names the user who issued the command as well as the proposing node, except at the
// levels that older nodes support.
func TestEventsNameTheUserWhoIssuedTheCommand(t *testing.T) {
	for level, want := range map[uint32]string{4: "", 5: "ada@10.0.0.9"} {
		l := newLogAt(t, level)
		l.ok(monitor("m", 1))
		since := l.index
		c := set("m", "quorum", "1")
		c.Header = &raftlogv1.Header{Level: 1, Proposer: "a", Actor: "ada@10.0.0.9"}
		l.ok(c)
		back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for _, state := range []*raftfsm.State{l.state, back} {
			events, _ := state.EventsSince(raftfsm.Cursor{Index: since, Ordinal: math.MaxUint32 - 1})
			for e := range events {
				if n++; e.By != want || e.Actor != "a" {
					t.Errorf("level %d: %s by %q, proposed by %q; want %q, proposed by a", level, e.Kind, e.By,
						e.Actor, want)
				}
			}
		}
		if n != 2 {
			t.Errorf("level %d: %d events, want one before and after a snapshot", level, n)
		}
	}
}
