package main

import (
	"testing"
	"time"
)

func TestLedgerNamesTheCauseOfALoss(t *testing.T) {
	now := time.Now()
	crashed, resynced := reading{name: "A", afterFault: true}, reading{name: "B"}
	for name, tc := range map[string]struct {
		write   write
		age     time.Duration
		replica reading
		want    losses
	}{
		"a copy survives":      {write{}, time.Minute, reading{name: "B", contents: contents{0: true}}, losses{}},
		"both copies crash":    {write{}, time.Minute, reading{name: "B", afterFault: true}, losses{inFault: 1}},
		"the survivor resyncs": {write{}, time.Minute, resynced, losses{unexcused: 1}},
		"a recent write":       {write{}, time.Second, resynced, losses{excused: 1}},
		"an earlier loss":      {write{lostInFault: true}, time.Minute, resynced, losses{excused: 1}},
		"a deleted value":      {write{retired: true}, time.Minute, resynced, losses{}},
		"an expired value":     {write{expires: now}, time.Minute, resynced, losses{}},
	} {
		t.Run(name, func(t *testing.T) {
			tc.write.ackedAt, tc.write.ackedBy, tc.write.holders = now.Add(-tc.age), "A", []string{"A", "B"}
			l := ledger{writes: []*write{&tc.write}}
			l.acceptTail("A", now)
			if got := l.compare([]reading{crashed, tc.replica}, now); got != tc.want {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
			if got := len(l.overwritten()); got != tc.want.excused+tc.want.unexcused {
				t.Errorf("%d writes count as overwritten, want %+v", got, tc.want)
			}
		})
	}
}

func TestCopyOfALostWriteIsWorthKeeping(t *testing.T) {
	now := time.Now()
	l := ledger{writes: []*write{{ackedAt: now.Add(-time.Minute), holders: []string{"A"}}}}
	l.compare([]reading{{name: "A", afterFault: true}}, now)
	if !l.hasChangeMissingFrom(contents{0: true}, contents{}, now) {
		t.Error("an old file with the only copy of a write does not count as a change that the master is missing")
	}
	if l.hasChangeMissingFrom(contents{}, contents{0: true}, now) {
		t.Error("the loss of a write counts as a deletion")
	}
}
