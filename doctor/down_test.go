package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestRestartAdviceWarnsOfAnOutdatedRDBFile checks that the advice treats an RDB file as current
// only if no replica can be ahead of it.
func TestRestartAdviceWarnsOfAnOutdatedRDBFile(t *testing.T) {
	const start, unknown = "start Redis on r1:6379 first", "may be missing writes that r2:6379 received"
	for name, c := range map[string]struct {
		change func(*scene)
		want   string
	}{
		"same offset":       {func(*scene) {}, start},
		"replica is behind": {func(s *scene) { s.replica.Info.Offset = 10 }, start},
		"replica is ahead":  {func(s *scene) { s.replica.Info.Offset = 128 }, "may be missing the last 28 bytes"},
		"outdated INFO":     {func(s *scene) { s.replica.Info.MasterLinkUp = true }, unknown},
		"replica is down":   {func(s *scene) { s.replica.Down = true }, unknown},
		"no INFO":           {func(s *scene) { s.replica.Info = nil }, unknown},
	} {
		got := masterFindings(func(s *scene) {
			s.ODown, s.ready.Blockers = 1, []failover.Blocker{{Code: failover.BlockNoGoodReplica}}
			s.master.Info.HasRDB, s.master.Info.ReplID, s.master.Info.Offset = true, "a", 100
			s.replica.Info.ReplID, s.replica.Info.Offset = "a", 100
		}, c.change)[0].Advice
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want it to contain %q", name, got, c.want)
		}
	}
}

// TestDivergedReplicaIsBackedUpBeforeRestart uses a replica with keys from another replication
// history.
func TestDivergedReplicaIsBackedUpBeforeRestart(t *testing.T) {
	promotedAt := func(offset int64) func(*scene) {
		return func(s *scene) { s.master.Info.ReplID2, s.master.Info.SecondOffset = "b", offset+1 }
	}
	for name, c := range map[string]struct {
		change func(*scene)
		backup bool
	}{
		"RDB file":             {func(*scene) {}, true},
		"outdated RDB file":    {func(s *scene) { s.master.Info.Written = 7 }, true},
		"AOF":                  {func(s *scene) { s.master.Info.AOF, s.master.Info.AOFComplete = true, true }, true},
		"unknown files":        {func(s *scene) { s.master.Info = nil }, true},
		"diverged history":     {promotedAt(49), true},
		"earlier history":      {promotedAt(50), false},
		"empty replica":        {func(s *scene) { s.replica.Info.Keys = 0 }, false},
		"quarantined instance": {func(s *scene) { s.Instances[1].Quarantine = &raftfsm.Quarantine{} }, false},
	} {
		found := masterFindings(func(s *scene) {
			s.ODown, s.ready.Blockers = 1, []failover.Blocker{{Code: failover.BlockNoGoodReplica}}
			s.master.Info.HasRDB, s.master.Info.ReplID, s.master.Info.Offset = true, "a", 100
			s.replica.Info.ReplID, s.replica.Info.Offset, s.replica.Info.Keys = "b", 50, 5
		}, c.change)
		f := found[slices.IndexFunc(found, func(f Finding) bool { return f.Code == "master_down" })]
		if strings.HasPrefix(f.Advice, "back up r2:6379 first") != c.backup ||
			strings.Contains(f.Advice, "most recent data") == c.backup ||
			slices.Equal(f.Commands, []string{"redis-cli -h r2 -p 6379 BGSAVE"}) != c.backup {
			t.Errorf("%s: got %q and %q, want backup = %t", name, f.Advice, f.Commands, c.backup)
		}
	}
}

func TestEmergencyPriorityIsTemporary(t *testing.T) {
	f := masterFindings(func(s *scene) {
		s.ODown, s.ready.Blockers = 1, []failover.Blocker{{Code: failover.BlockNoGoodReplica}}
	})[0]
	want := []string{"redis-cli -h r2 -p 6379 CONFIG SET replica-priority 100"}
	if !slices.Equal(f.Commands, want) || !strings.Contains(f.Advice, "set replica-priority back to 0") {
		t.Errorf("got %q and %q, want %q and the advice to restore the priority", f.Commands, f.Advice, want)
	}
}

func TestNoPriorityAdviceIfTheAddressPreventsPromotion(t *testing.T) {
	for _, f := range masterFindings(func(s *scene) {
		s.Address, s.Instances[0].Addr = at("127.0.0.1"), at("127.0.0.1")
		s.ODown, s.ready.Blockers = 1, []failover.Blocker{{Code: failover.BlockNoGoodReplica}}
	}) {
		if commands := strings.Join(f.Commands, "; "); strings.Contains(commands, "replica-priority") {
			t.Errorf("%s advises %s, which would not help", f.Code, commands)
		}
	}
}
