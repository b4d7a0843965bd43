package lineage

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A leader of v0.16.0 has recorded the failover from the history "first" without a tail.
func TestUptimeShowsAShortTailAfterAnUpgrade(t *testing.T) {
	l := branches{
		{ReplID: "first"},
		{ReplID: "second", Failover: true, Parent: raftfsm.Position{ReplID: "first", Offset: 90_000}},
	}
	for _, c := range []struct {
		name     string
		loadedTo int64
		uptime   time.Duration
		want     bool
	}{
		{"it has just restarted from an old file", 40_000, time.Second, true},
		{"it has served for long", 40_000, time.Minute, false},
		{"its file has writes that the failover dropped", 95_000, time.Second, false},
	} {
		i := &detector.Info{
			Role: raftfsm.RoleMaster, ReplID: "own", ReplID2: "first", SecondOffset: c.loadedTo + 1, Uptime: c.uptime,
		}
		if got := isShortByUptime(l, i, i); got != c.want {
			t.Errorf("%s: got %t; want %t", c.name, got, c.want)
		}
		if isShortByUptime(l, i, nil) {
			t.Errorf("%s: the result is true for a process that has never been a master", c.name)
		}
	}
}
