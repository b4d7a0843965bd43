package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// other adds a second monitored master at 10.0.0.9.
func (s *scene) other() {
	s.t.Helper()
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: "n", Address: addr(9).Proto(), Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}},
	}}})
}

// A replica exits, and an unrelated Redis gets its address. Every leader ignores that process,
// before and after the state records it. The member's own process, and a new one that merely has a
// stale configuration, are repointed.
func TestUnrelatedRedisAtAReplicasAddressIsNotRepointed(t *testing.T) {
	lone := "c" + replID[1:] // the history of a former master after its restart
	for _, c := range []struct {
		name   string
		change func(i *detector.Info)
		want   string // the step: maintenance, repoint or nothing
	}{
		{"a replica of another master of this cluster", func(i *detector.Info) {
			i.MasterHost = "10.0.0.9"
		}, "maintenance"},
		{"resyncing from that other master", func(i *detector.Info) {
			i.MasterHost, i.MasterLinkUp, i.SyncInProgress, i.MasterLinkDown = "10.0.0.9", false, true, -1
		}, "maintenance"},
		{"not yet connected to that other master", func(i *detector.Info) {
			i.MasterHost, i.MasterLinkUp, i.MasterLinkDown = "10.0.0.9", false, -1
		}, "maintenance"},
		{"a replica of an unknown master", func(i *detector.Info) { i.MasterHost = "10.9.9.9" }, "maintenance"},
		{"resyncing from an unknown master", func(i *detector.Info) {
			i.MasterHost, i.MasterLinkUp, i.SyncInProgress, i.MasterLinkDown = "10.9.9.9", false, true, -1
		}, "nothing"},
		{"just started, link still down", func(i *detector.Info) {
			i.MasterHost, i.MasterLinkUp, i.MasterLinkDown = "redis-9", false, -1
		}, "nothing"},
		{"configured with a master that is gone", func(i *detector.Info) {
			i.MasterHost, i.MasterLinkUp, i.MasterLinkDown, i.Uptime = "redis-9", false, -1, time.Minute
		}, "repoint"},
		{"the same process", func(i *detector.Info) { i.RunID, i.MasterHost = "run-2", "10.0.0.9" }, "repoint"},
		{"a replica of a sibling", func(i *detector.Info) { i.MasterHost = "10.0.0.3" }, "repoint"},
		{"a replica of a sibling by name", func(i *detector.Info) {
			i.MasterHost, i.ReplID = "redis-3", lone
		}, "repoint"},
		{"a master", func(i *detector.Info) {
			i.Role, i.MasterHost, i.MasterLinkUp = raftfsm.RoleMaster, "", false
		}, "repoint"},
	} {
		for _, committed := range []bool{false, true} {
			t.Run(c.name, func(t *testing.T) {
				s := newScene(t, 2, "parallel-syncs", "2")
				s.other()
				s.next()
				s.see(addr(3), func(o *detector.Observation) { o.Info.ReplID = lone })
				i := replicaInfo()
				i.RunID, i.ReplID, i.Offset = "new-2", foreignID, 7000
				c.change(i)
				s.see(addr(2), func(o *detector.Observation) { o.Info = i })
				if committed {
					s.factOf(&raftlogv1.InstanceFacts{
						Address: addr(2).Proto(), RunId: i.RunID, Role: i.Role, ReplId: i.ReplID, SecondOffset: -1,
						SyncedReplId: replID,
					})
					if i.Role == raftfsm.RoleReplica { // otherwise an operator has to choose
						s.newLeader()
					}
				}
				got := "nothing"
				switch step := s.next().(type) {
				case steps.Repoint:
					if step.Actions[0].Addr == addr(2) {
						got = "repoint"
					}
				case steps.BeginMaintenance:
					got = "maintenance"
					if want := "a different Redis process now runs at its address and replicates from " + i.MasterHost +
						":6379, which is outside group m"; step.Instance != addr(2) || step.Reason != want {
						t.Errorf("got %+v; want it for %s: %q", step, addr(2), want)
					}
				default:
				}
				if got != c.want {
					t.Errorf("committed: %t: got %s; want %s", committed, got, c.want)
				}
			})
		}
	}
}

// A master exits, and a replica of another master gets its address. The master's own replica
// replaces it. If it has none, the unrelated process is not made the master.
func TestUnrelatedRedisAtTheMastersAddressIsNotPromoted(t *testing.T) {
	for _, replicas := range []int{0, 1} {
		s := newScene(t, replicas)
		s.other()
		s.next()
		s.see(addr(1), func(o *detector.Observation) {
			o.Info = &detector.Info{
				RunID: "new-1", Role: raftfsm.RoleReplica, ReplID: foreignID, SecondOffset: -1, Offset: 7000,
				MasterHost: "10.0.0.9", MasterPort: 6379, MasterLinkDown: time.Minute,
			}
		})
		s.factOf(&raftlogv1.InstanceFacts{
			Address: addr(1).Proto(), RunId: "new-1", Role: raftfsm.RoleReplica, ReplId: foreignID, SecondOffset: -1,
			SyncedReplId: foreignID,
		})
		for range 4 {
			s.next()
			s.pass(time.Second)
		}
		switch step := s.next().(type) {
		case steps.Begin:
			if replicas == 0 || step.To != addr(2) ||
				!strings.Contains(step.Reason,
					"a different Redis process now runs at 10.0.0.1:6379 and is a replica of 10.0.0.9:6379") {
				t.Errorf("%d replicas: got %+v; want a failover to the replica, and why", replicas, step)
			}
		case steps.Measure:
			if replicas > 0 {
				t.Errorf("got %+v; want a failover to the replica", step)
			}
		default:
			t.Errorf("%d replicas: got %#v; want the unrelated process ignored", replicas, step)
		}
	}
}
