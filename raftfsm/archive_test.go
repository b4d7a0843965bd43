package raftfsm_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// longFailover adds an aborted failover whose record has many candidates with long names and short
// details. It skips the checks of log.apply, because the state is large.
func (l *log) longFailover() {
	l.t.Helper()
	apply := func(c *raftlogv1.Command) (res raftfsm.Result) {
		c.Header = &raftlogv1.Header{Level: releasedLevelOf(c), Proposer: "a"}
		l.index++
		if l.state, res = raftfsm.Apply(l.state, l.index, c); res.Code != raftfsm.OK {
			l.t.Fatalf("got %v; want it accepted", res)
		}
		return res
	}
	e := apply(l.begin("m", 2, func(b *raftlogv1.BeginFailover) {
		b.Kind = raftfsm.KindForced
		for i := range 100 {
			host := strings.Repeat("x", 200) + fmt.Sprint(i)
			b.Candidates = append(b.Candidates, &raftlogv1.Candidate{
				Address: &raftlogv1.Address{Host: host, Port: 1}, Rejection: "another-history",
				RunId: strings.Repeat("r", 40),
			})
		}
	})).Epoch
	apply(end("m", e, raftfsm.OutcomeAborted))
}

// The failover records are limited by their approximate size, including names, but the latest
// record of a master is always kept. Raising the level measures the existing records again, and a
// state that is read from a snapshot behaves the same.
func TestFailoverHistoryIsLimitedBySize(t *testing.T) {
	const failovers = 350 // of about 28 kB each
	for _, raised := range []int{0, failovers - 1} {
		l := newLogAt(t, raftfsm.BaseLevel)
		l.ok(monitor("other", 50))
		l.ok(l.facts("other", 51))
		e := l.ok(l.begin("other", 51, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced })).Epoch
		l.ok(end("other", e, raftfsm.OutcomeAborted))
		l.ok(monitor("m", 1))
		l.ok(l.facts("m", 2))
		for i := range failovers {
			if i == raised {
				if n := len(l.master("m").History); n != raised {
					t.Fatalf("%d of %d past failovers are kept at level 1; want all", n, raised)
				}
				l.ok(raise(3))
			}
			l.longFailover()
		}
		size := len(snapshotBytes(t, l.state))
		if size > raftfsm.ArchiveBytes || size < raftfsm.ArchiveBytes*3/5 {
			t.Errorf(
				"raised after %d failovers: %d are kept and take %d bytes; want at most %d, and more than three fifths of that",
				raised,
				len(l.master("m").History),
				size,
				raftfsm.ArchiveBytes,
			)
		}
		if n := len(l.master("other").History); n != 1 {
			t.Errorf("%d past failovers of the other master; want 1", n)
		}
		back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
		if err != nil {
			t.Fatal(err)
		}
		twin := &log{t: t, state: back, index: l.index}
		l.longFailover()
		twin.longFailover()
		if !bytes.Equal(snapshotBytes(t, l.state), snapshotBytes(t, twin.state)) {
			t.Errorf("the state from the snapshot keeps %d past failovers; want %d", len(twin.master("m").History),
				len(l.master("m").History))
		}
	}
}
