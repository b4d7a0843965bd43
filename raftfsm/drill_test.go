package raftfsm_test

import (
	"bytes"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func markDrill(name string, epoch uint64) *raftlogv1.Command {
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_MarkDrill{MarkDrill: &raftlogv1.MarkDrill{Master: name, Epoch: epoch}},
	}
}

// A drill marks exactly one open or past failover, and the mark survives a snapshot.
func TestMarkDrillMarksExactlyOneFailover(t *testing.T) {
	l := groupOfThree(t)
	l.ok(raise(11))
	var epochs []uint64
	for i := range 3 {
		from, to := 1+i%2, 2-i%2
		e := l.ok(l.beginSwitchover("m", to)).Epoch
		l.ok(switchTo("m", e, from, to))
		if i == 0 {
			l.ok(markDrill("m", e))
		}
		l.ok(end("m", e, raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED))
		epochs = append(epochs, e)
	}
	before := l.master("m")
	if !l.ok(markDrill("m", epochs[2])).Changed || l.ok(markDrill("m", epochs[2])).Changed {
		t.Error("want a change by the first mark, and none by the second")
	}
	if before.History[2].Drill {
		t.Error("the command modified the previous state")
	}
	if res := l.apply(markDrill("m", epochs[2]+1)); res.Code != raftfsm.StaleEpoch {
		t.Errorf("an unknown epoch: got %v; want a refusal", res)
	}
	if res := l.apply(markDrill("n", epochs[0])); res.Code != raftfsm.NotFound {
		t.Errorf("another master: got %v; want a refusal", res)
	}
	back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
	if err != nil {
		t.Fatal(err)
	}
	m, _ := back.Master("m")
	for i, want := range []bool{true, false, true} {
		if m.History[i].Drill != want {
			t.Errorf("failover %d: got drill %t; want %t", i, !want, want)
		}
	}
}
