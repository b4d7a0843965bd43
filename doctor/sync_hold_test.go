package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestNoAdviceWeakensSyncModeIfMasterMayBeStale(t *testing.T) {
	faults := map[string]func(*scene){
		"no member":      func(s *scene) { s.Sync.Replicas = nil },
		"stalled member": func(s *scene) { s.replica.Down = true },
		"slow member": func(s *scene) {
			s.replica.Info.MasterLinkUp, s.ready.SlowMembers = true, []failover.SlowMember{{Addr: at("r2")}}
		},
		"restarted master": func(s *scene) {
			s.master.Info.RunID = "run2"
			withBlocker(failover.BlockNoSyncReplica)(s)
		},
	}
	doubts := map[string]func(*scene){
		"held":      func(s *scene) { s.Hold = &raftfsm.Pause{} },
		"recovered": func(s *scene) { s.Restored = true },
		"restored":  func(s *scene) { s.Restored, s.Pause = true, &raftfsm.Pause{} },
	}
	strict := func(s *scene) { s.Options.SyncReplication = raftfsm.SyncStrict }
	weakens := func(f Finding) bool {
		all := f.Advice + f.Brief + strings.Join(f.Commands, " ")
		return slices.ContainsFunc([]string{"sync-replication", "--force", "sentinelctl forget", "second copy"},
			func(words string) bool { return strings.Contains(all, words) })
	}
	for name, fault := range faults {
		if !slices.ContainsFunc(syncFindings(strict, fault), weakens) {
			t.Errorf("%s: no advice weakens synchronous mode even without a hold", name)
		}
		for state, doubt := range doubts {
			if found := syncFindings(strict, fault, doubt); slices.ContainsFunc(found, weakens) {
				t.Errorf("%s, %s: got %+v", name, state, found)
			}
		}
	}
	down := func(s *scene) { s.ODown, s.ODownAtMs, s.Sync.Replicas = 1, ago(time.Minute), nil }
	found := syncFindings(strict, down, doubts["held"], withBlocker(failover.BlockNoSyncReplica))
	if slices.ContainsFunc(found, weakens) {
		t.Errorf("master down, held: got %+v", found)
	}
}
