package backoff

import (
	"math"
	"testing"
	"time"
)

func TestDelayDoublesUpToTheLimit(t *testing.T) {
	usual := Policy{First: time.Second, Max: 5 * time.Second}
	for _, tc := range []struct {
		policy   Policy
		failures int
		want     time.Duration
	}{
		{usual, 1, time.Second},
		{usual, 3, 4 * time.Second},
		{usual, 4, 5 * time.Second},
		{usual, math.MaxInt, 5 * time.Second},
		{Policy{First: time.Minute, Max: time.Second}, 1, time.Second},
		{Policy{First: time.Second, Max: math.MaxInt64}, 100, math.MaxInt64},
	} {
		if got := tc.policy.Delay(tc.failures); got != tc.want {
			t.Errorf("%+v after %d failures: got %v, want %v", tc.policy, tc.failures, got, tc.want)
		}
	}
}

func TestJitterShortensADelayByAtMostAQuarter(t *testing.T) {
	delays, seen := Policy{First: time.Second, Max: time.Minute}.Start(), map[time.Duration]bool{}
	for range 100 {
		delays.Reset()
		for _, full := range []time.Duration{time.Second, 2 * time.Second} {
			got := delays.Next()
			if got > full || got < full*3/4 {
				t.Fatalf("got %v, want between %v and %v", got, full*3/4, full)
			}
			seen[got] = true
		}
	}
	if len(seen) < 100 {
		t.Errorf("only %d of 200 delays are distinct", len(seen))
	}
}
