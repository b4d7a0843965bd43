package fence

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// After a full resync, a master can list a replica as online before it streams writes to it. If the
// replica joined the in-sync set then, all replies would wait for it.
func TestAReplicaKeepsUpOnlyIfItReceivesWrites(t *testing.T) {
	master, replica := raftfsm.Addr{Host: "10.0.0.1", Port: 6379}, raftfsm.Addr{Host: "10.0.0.2", Port: 6379}
	seen := map[raftfsm.Addr]*detector.Info{}
	v := observed.View{
		Now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
		Master: &raftfsm.Master{
			Address: master, Instances: []raftfsm.Instance{{Addr: master}, {Addr: replica}}, Sync: &raftfsm.SyncSet{},
		},
	}
	v.Observe = func(a raftfsm.Addr) (*detector.Observation, bool) {
		return &detector.Observation{Info: seen[a], InfoAt: v.Now}, true
	}
	for _, reading := range []struct {
		what, runID, state   string
		acknowledged, offset int64
		want                 bool
	}{
		{"it has all writes", "first", observed.Online, 100, 100, true},
		{"it has restarted and resynced", "second", observed.Online, 150, 200, false},
		{"it receives nothing yet", "second", observed.Online, 150, 300, false},
		{"it receives writes", "second", observed.Online, 390, 400, true},
		{"it needs another resync", "second", "wait_bgsave", 0, 500, false},
		{"it has resynced again", "second", observed.Online, 550, 600, false},
		{"it receives writes again", "second", observed.Online, 690, 700, true},
	} {
		v.Now = v.Now.Add(AckCheckInterval)
		seen[replica] = &detector.Info{Role: raftfsm.RoleReplica, RunID: reading.runID}
		seen[master] = &detector.Info{
			Role: raftfsm.RoleMaster, Offset: reading.offset,
			Replicas: []detector.ReplicaLine{{Addr: replica, State: reading.state, Offset: reading.acknowledged}},
		}
		v.Memory.Sync = RememberAcks(v)
		if got := keepsUp(v, replica, reading.runID); got != reading.want {
			t.Errorf("%s: got %t, want %t", reading.what, got, reading.want)
		}
	}
}
