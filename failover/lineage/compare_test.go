package lineage

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// resyncScene is a group after a failover at offset 900. The old master has restarted from an RDB file with offset
// 20, and a replica has resynced from it.
type resyncScene struct {
	source  detector.Info
	start   detector.Start
	replica detector.Info
}

// compare returns the comparison of the replica with the new master.
func (s *resyncScene) compare() Comparison {
	old, promoted, replica := raftfsm.Addr{Port: 1}, raftfsm.Addr{Port: 2}, raftfsm.Addr{Port: 3}
	oldID, newID := s.source.ReplID2, strings.Repeat("b", 40)
	observations := map[raftfsm.Addr]detector.Observation{
		old:      {Addr: old, Info: &s.source, LastMasterInfo: &s.source, Start: &s.start},
		promoted: {Addr: promoted, Info: &detector.Info{Role: raftfsm.RoleMaster, ReplID: newID}},
	}
	m := &raftfsm.Master{
		Address:   promoted,
		Instances: []raftfsm.Instance{{Addr: old}, {Addr: promoted}, {Addr: replica, SyncedReplID: oldID}},
		Lineage: raftfsm.Lineage{
			{ReplID: oldID, Master: old},
			{ReplID: newID, Master: promoted, Parent: raftfsm.Position{ReplID: oldID, Offset: 900}},
		},
	}
	v := observed.View{Master: m, Observe: func(a raftfsm.Addr) (*detector.Observation, bool) {
		o, ok := observations[a]
		return &o, ok
	}}
	return Compare(v, m.Instances[2], &s.replica)
}

func TestReplicaIsOnlyClearedByItsResyncSourceWithProof(t *testing.T) {
	tests := []struct {
		name       string
		change     func(*resyncScene)
		onlyBehind bool
	}{
		{"the source has no writes", func(*resyncScene) {}, true},
		{"the source has writes", func(s *resyncScene) { s.source.Offset = 50 }, false},
		{"the source has an AOF", func(s *resyncScene) { s.source.AOF = true }, false},
		{"the source was promoted", func(s *resyncScene) { s.start.Promoted = true }, false},
		{"the replica is ahead of the source's last reading", func(s *resyncScene) { s.replica.Offset = 50 }, false},
		{"the replica is writable", func(s *resyncScene) { s.replica.Writable = true }, false},
		{"a full resync hides the replica's offset", func(s *resyncScene) { s.replica.Offset = 1 }, false},
		{"the replica has another history", func(s *resyncScene) { s.replica.ReplID = strings.Repeat("d", 40) }, false},
	}
	oldID, restartedID := strings.Repeat("a", 40), strings.Repeat("c", 40)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := resyncScene{
				source: detector.Info{
					Role: raftfsm.RoleMaster, ReplID: restartedID, Offset: 20, ReplID2: oldID, SecondOffset: 21,
				},
				replica: detector.Info{Role: raftfsm.RoleReplica, ReplID: restartedID, Offset: 20},
			}
			tt.change(&s)
			if c := s.compare(); (c.position(&s.replica) == discard.Behind) != tt.onlyBehind {
				t.Errorf("got %+v, want it to be only behind: %t", c, tt.onlyBehind)
			}
		})
	}
}
