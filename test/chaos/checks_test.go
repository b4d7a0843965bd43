package main

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func at(second int64) time.Time { return time.Unix(second, 0) }

func broken(all []violation) (out []promise) {
	for _, v := range all {
		out = append(out, v.promise)
	}
	return out
}

func TestLostWritesAreAttributedToCausesOrFlaggedAsUnreported(t *testing.T) {
	const (
		unknown = sentinelv1.LossKind_LOSS_KIND_UNKNOWN
		exact   = sentinelv1.LossKind_LOSS_KIND_EXACT
	)
	failover := func(from, to string, second int64, kind sentinelv1.LossKind, bytes int64) *sentinelv1.Failover {
		return &sentinelv1.Failover{
			Kind: sentinelv1.FailoverKind_FAILOVER_KIND_AUTOMATIC, Switched: true,
			SwitchedAt: timestamppb.New(at(second)), LossKind: kind, LossBytes: &bytes,
			From: &sentinelv1.Address{Host: from, Port: 1}, To: &sentinelv1.Address{Host: to, Port: 1},
		}
	}
	of := func(failovers ...*sentinelv1.Failover) history { return history{failovers: failovers} }
	planned, aborted := failover("a", "b", 11, unknown, 0), failover("a", "b", 11, unknown, 0)
	planned.Kind, aborted.Switched = sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED, false
	w := write{Key: "k", Server: "a:1", Sent: at(10)}
	replicated := w
	replicated.found = 1
	for name, c := range map[string]struct {
		lost    []write
		history history
		known   stepFacts
		by      [numCauses]int
		broken  []promise
	}{
		"no failover": {
			lost: []write{w}, by: [numCauses]int{unreported: 1}, broken: []promise{lossUnreported},
		},
		"an unknown loss": {
			lost: []write{w}, history: of(failover("a", "b", 11, unknown, 0)),
			by: [numCauses]int{reportedByFailover: 1},
		},
		"an aborted failover": {
			lost: []write{w}, history: of(aborted), by: [numCauses]int{unreported: 1},
			broken: []promise{lossUnreported},
		},
		"a failover of another master": {
			lost: []write{w}, history: of(failover("b", "a", 9, unknown, 0)), by: [numCauses]int{unreported: 1},
			broken: []promise{lossUnreported},
		},
		"a later failover": {
			lost: []write{w}, history: of(failover("a", "b", 11, exact, 0), failover("b", "c", 12, unknown, 0)),
			by: [numCauses]int{reportedByFailover: 1},
		},
		"a switchover": {
			lost: []write{w}, history: of(planned), known: stepFacts{planned: true},
			by: [numCauses]int{bySwitchover: 1}, broken: []promise{switchoverLost},
		},
		"a write that all servers had": {
			lost: []write{replicated}, history: of(failover("a", "b", 11, unknown, 0)),
			by: [numCauses]int{reportedByFailover: 1}, broken: []promise{replicatedLost},
		},
		"its master's earlier failover": {
			lost: []write{w}, history: of(failover("a", "b", 8, unknown, 0), failover("b", "a", 9, unknown, 0)),
			by: [numCauses]int{unreported: 1}, broken: []promise{lossUnreported},
		},
		"one byte too few": {
			lost: []write{w, w}, history: of(failover("a", "b", 11, exact, 2*w.Bytes()-1)),
			by: [numCauses]int{reportedByFailover: 1, unreported: 1}, broken: []promise{lossUnreported},
		},
		"not in the file": {
			lost: []write{w}, history: of(failover("a", "b", 11, exact, 99)), known: stepFacts{keepsLostWrites: true},
			by: [numCauses]int{reportedByFailover: 1}, broken: []promise{notKept},
		},
		"a reported restart": {
			lost: []write{w, replicated}, history: history{restarted: []string{"a:1"}},
			known: stepFacts{restarted: "a:1", wiped: true}, by: [numCauses]int{reportedAsRestart: 2},
		},
		"a restart with a disk that had the write": {
			lost: []write{w, replicated}, history: history{restarted: []string{"a:1"}},
			known: stepFacts{restarted: "a:1"},
			by:    [numCauses]int{reportedAsRestart: 1, unreported: 1}, broken: []promise{lossUnreported},
		},
		"a failover in a step of switchovers": {
			lost: []write{w}, history: of(failover("a", "b", 11, unknown, 0)), known: stepFacts{planned: true},
			by: [numCauses]int{bySwitchover: 1}, broken: []promise{switchoverLost},
		},
		"an unreported restart": {
			lost: []write{w}, known: stepFacts{restarted: "a:1"}, by: [numCauses]int{unreported: 1},
			broken: []promise{lossUnreported},
		},
		"a restart that a guard covers": {
			lost: []write{w}, history: history{restarted: []string{"a:1"}}, by: [numCauses]int{unreported: 1},
			broken: []promise{lossUnreported},
		},
	} {
		if got := attributeLosses(c.lost, c.history, c.known); got.byCause != c.by ||
			!slices.Equal(broken(got.violations), c.broken) {
			t.Errorf("%s: %v, %q; want %v, %q", name, got.byCause, broken(got.violations), c.by, c.broken)
		}
	}
}

func TestMasterTrackerDetectsViolations(t *testing.T) {
	by := &node{}
	for name, c := range map[string]struct {
		do   func(n *masterTracker)
		want []promise
	}{
		"the master of its epoch":     {func(n *masterTracker) { n.recordArrival(arrival{"w", 1, "a"}) }, nil},
		"the master of a later epoch": {func(n *masterTracker) { n.recordArrival(arrival{"w", 1, "b"}) }, nil},
		"a former master": {func(n *masterTracker) {
			n.recordArrival(arrival{"w", 2, "a"})
		}, []promise{misrouted}},
		"a server that no node reported": {func(n *masterTracker) {
			n.recordArrival(arrival{"w", 0, "c"})
		}, []promise{misrouted}},
		"another master for one epoch": {
			func(n *masterTracker) { n.recordMaster("n2", 2, "c") }, []promise{twoMasters},
		},
		"a node whose epoch decreases": {func(n *masterTracker) {
			n.recordEpoch(by, epochReport{7, 2})
			n.recordEpoch(by, epochReport{7, 1})
		}, []promise{misrouted}},
	} {
		var n masterTracker
		n.recordMaster("n1", 1, "a")
		n.recordMaster("n1", 2, "b")
		c.do(&n)
		if got := broken(n.takeViolations(n.takeArrivals(), 2)); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestLongestGapIsMeasuredPerRouteFromStartTime(t *testing.T) {
	acked := func(second int64, r route) write { return write{Acked: at(second), route: r} }
	writes := []write{acked(1, bySentinel), acked(15, bySentinel), acked(12, bySentinel), acked(14, byProxy)}
	if got := longestGap(writes, bySentinel, at(10)); got != 3*time.Second {
		t.Errorf("by Sentinel: %v, want 3s", got)
	}
	if got := longestGap(writes, byProxy, at(10)); got != 4*time.Second {
		t.Errorf("through a proxy: %v, want 4s", got)
	}
}

func TestRestartsBeforeStartTimeAreIgnored(t *testing.T) {
	got, err := restartsIn(`BEGUN  MASTER  EPOCH
sentinelctl: 1970-01-01T00:00:11.000Z: master g1 at a:1 restarted and remained the master; any writes that it had not saved to disk were lost
sentinelctl: 1970-01-01T00:00:09.000Z: master g1 at b:1 restarted and remained the master; any writes that it had not saved to disk were lost
`, at(10))
	if err != nil || !slices.Equal(got, []string{"a:1"}) {
		t.Errorf("got %q, %v; want only a:1", got, err)
	}
}
