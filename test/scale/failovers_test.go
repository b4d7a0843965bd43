package scale

import (
	"slices"
	"testing"
	"time"
)

func TestFailoverIsSplitAtFirstDownEventOfItsMaster(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	down := downEvents{detected: map[string]time.Time{}}
	down.record("slave 10.0.0.2:6379 10.0.0.2 6379 @ a 10.0.0.1 6379", at(1))
	down.record("master a 10.0.0.1 6379", at(2))
	down.record("master a 10.0.0.1 6379 #quorum 2/2", at(3))
	f := failovers{killed: at(0), switched: map[string]time.Time{"a": at(7)}}
	before, after, err := f.splitAt(down.detected)
	if err != nil || !slices.Equal(before, []time.Duration{2 * time.Second}) ||
		!slices.Equal(after, []time.Duration{5 * time.Second}) {
		t.Errorf("got %v before and %v after the detection, %v; want 2s and 5s", before, after, err)
	}
	f.switched["b"] = at(8)
	if _, _, err := f.splitAt(down.detected); err == nil {
		t.Error("got no error for a failover without a down event")
	}
}
