package detector

import (
	"testing"
	"time"
)

func TestSilence(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		name string
		o    Observation
		want time.Duration
	}{
		{
			"it has answered all, and is asked rarely",
			Observation{Connected: true, LastAnyReply: now.Add(-9 * time.Second)},
			0,
		},
		{
			"it owes an answer", Observation{
				Connected: true, LastAnyReply: now.Add(-9 * time.Second), LastPingSent: now.Add(-7 * time.Second),
			}, 7 * time.Second,
		},
		{"it cannot be reached any more", Observation{LastAnyReply: now.Add(-9 * time.Second)}, 9 * time.Second},
		{"it was never reached", Observation{}, 0},
	} {
		if got := c.o.UnresponsiveFor(now); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
