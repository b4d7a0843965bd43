package detector_test

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestFullResyncIsDetectedFromInfo(t *testing.T) {
	type change = func(*detector.Info)
	backlog := func(from, size int64) change {
		return func(i *detector.Info) { i.BacklogFrom, i.BacklogSize = from, size }
	}
	errorReplies := func(n int64) change { return func(i *detector.Info) { i.ErrorReplies = n } }
	connected := func(i *detector.Info) { i.MasterLinkUp, i.SyncInProgress, i.Offset = true, false, 500 }
	disconnected := func(i *detector.Info) { i.MasterLinkUp, i.SyncInProgress = false, false }
	receiving := func(i *detector.Info) { i.MasterLinkUp, i.SyncInProgress = false, true }
	restarted := func(offset int64) change {
		return func(i *detector.Info) { i.RunID, i.MasterLinkUp, i.Offset = "another", false, offset }
	}
	repointed := func(i *detector.Info) { i.MasterPort, i.MasterLinkUp, i.SyncInProgress = 6380, true, false }
	resized := func(i *detector.Info) { i.BacklogLimit, i.BacklogFrom, i.BacklogSize = 2000, 501, 0 }
	for name, c := range map[string]struct {
		readings          []change
		done, errorsSince bool
	}{
		"a partial resync":                 {[]change{disconnected, connected}, false, false},
		"a transfer":                       {[]change{receiving, connected}, true, false},
		"a transfer that is running":       {[]change{receiving}, false, false},
		"a transfer that is aborted":       {[]change{receiving, disconnected, connected}, false, false},
		"a transfer, then another master":  {[]change{receiving, repointed}, false, false},
		"a resync between two readings":    {[]change{backlog(501, 0)}, true, false},
		"a backlog that is trimmed":        {[]change{backlog(501, 1000)}, false, false},
		"a backlog that Redis 6 resizes":   {[]change{resized}, false, false},
		"a restart from an RDB file":       {[]change{restarted(500), connected}, false, false},
		"a restart without a position":     {[]change{restarted(1), connected}, true, false},
		"a restart after a resync":         {[]change{backlog(501, 0), restarted(500), connected}, false, false},
		"errors before the resync":         {[]change{errorReplies(2), backlog(501, 0)}, true, false},
		"errors after the resync":          {[]change{backlog(501, 0), errorReplies(2)}, true, true},
		"errors that RESETSTAT then hides": {[]change{backlog(501, 0), errorReplies(2), errorReplies(0)}, true, true},
	} {
		first := detector.Info{
			RunID: "run", Role: raftfsm.RoleReplica, MasterLinkUp: true, ReplID: "id", Offset: 500, Keys: 1,
			BacklogFrom: 1, BacklogSize: 500, BacklogLimit: 1000,
		}
		last, got := &first, detector.FullResync{}.Next(nil, &first, time.Time{})
		for _, apply := range c.readings {
			next := *last
			apply(&next)
			last, got = &next, got.Next(last, &next, time.Time{})
		}
		if got.Done != c.done || got.ErrorsSince != c.errorsSince {
			t.Errorf("%s: got %+v, want done %v and errors since %v", name, got, c.done, c.errorsSince)
		}
	}
}

// A forced resync begins with a new replication ID, while the replica still has the data of the earlier one.
func TestEarlierFullResyncDoesNotCountOnceAnotherIsForced(t *testing.T) {
	synced := &detector.Info{Role: raftfsm.RoleReplica, ReplID: "master", Offset: 100, MasterLinkUp: true}
	forced := &detector.Info{Role: raftfsm.RoleReplica, ReplID: "own", ReplID2: "master", Offset: 100}
	if got := (detector.FullResync{Done: true}).Next(synced, forced, time.Time{}); got.Done {
		t.Errorf("got %+v; want no finished resync", got)
	}
}
