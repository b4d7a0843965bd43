package lineage

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestAnEarlierSaveShowsThatAMasterKeptRunning(t *testing.T) {
	for name, c := range map[string]struct {
		info detector.Info
		want bool
	}{
		"a save during a partition": {detector.Info{LastSave: 2, SinceSave: 10 * time.Second}, true},
		"a save after a hang":       {detector.Info{LastSave: 2, SinceSave: time.Second}, false},
		"no save since the reading": {detector.Info{LastSave: 1, SinceSave: time.Hour}, false},
	} {
		c.info.Role = raftfsm.RoleMaster
		if got := hasSavedWhileAway(raftfsm.Tail{LastSave: 1}, &c.info); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestExpiriesDoNotHideTheWritesOfARestartedMaster(t *testing.T) {
	own := raftfsm.Branch{RunID: "old"}
	successor := raftfsm.Branch{Tail: raftfsm.Tail{Bytes: 3000, AOFSize: 10_000}}
	for uptime, want := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		i := &detector.Info{
			RunID: "new", Role: raftfsm.RoleMaster, Uptime: uptime, AOF: true, AOFSize: 30_000, Removed: 400,
		}
		if got := formerMasterHasGrown(own, successor, i); got != want {
			t.Errorf("after %v: got %t, want %t", uptime, got, want)
		}
	}
}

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
		o := &detector.Observation{Info: i, LastMasterInfo: i}
		if got := isShortByUptime(l, i, o); got != c.want {
			t.Errorf("%s: got %t; want %t", c.name, got, c.want)
		}
		idle := slices.Clone(l)
		idle[1].Tail = raftfsm.Tail{LastSave: 1}
		if isShortByUptime(idle, i, o) {
			t.Errorf("%s: the result is true although the failover has recorded a tail of no bytes", c.name)
		}
		demoted, now := *i, time.Now()
		demoted.Role, demoted.Uptime = raftfsm.RoleReplica, i.Uptime+time.Minute
		o = &detector.Observation{Info: &demoted, InfoAt: now, RoleSince: now.Add(-time.Minute), LastMasterInfo: i}
		if got := isShortByUptime(l, &demoted, o); got != c.want {
			t.Errorf("%s, a minute after its demotion: got %t; want %t", c.name, got, c.want)
		}
		o.LastMasterInfo = nil
		if isShortByUptime(l, &demoted, o) {
			t.Errorf("%s: the result is true for a process that has never been a master", c.name)
		}
	}
}
