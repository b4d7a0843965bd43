package failover_test

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestSecondAddressOfTheMasterIsIgnored(t *testing.T) {
	for _, c := range []struct {
		name                             string
		discovered, recorded, readsLater bool
	}{
		{name: "given, and read together with the master"},
		{name: "given, and read after the master", readsLater: true},
		{name: "given, and the master's run ID is recorded", recorded: true},
		{name: "discovered, and read together with the master", discovered: true},
		{name: "discovered, and read after the master", discovered: true, readsLater: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, second := newNodes(t, 3), addr(9)
			s.v = newScene(t, 0).v
			s.monitor(addr(1), "known-replica", second.String())
			if c.discovered {
				s.factOf(&raftlogv1.InstanceFacts{Address: second.Proto(), SecondOffset: -1})
			}
			if c.recorded {
				s.fact(addr(1), raftfsm.RoleMaster, replID, "")
			}
			i := masterInfo()
			i.Keys = 100
			s.see(addr(1), func(o *detector.Observation) { o.Info = i })
			if c.readsLater {
				s.next()
			}
			s.see(second, func(o *detector.Observation) { o.Info = i })
			if step := s.next(); !steps.OnlyWaits(step) {
				t.Errorf("got %#v; want no action", step)
			}
			if action := topology.ActionFor(s.view(), second, i, i); action.Reason != "" {
				t.Errorf("on the control connection: got %+v; want no action", action)
			}
			if got := candidates.SelectNamed(s.view(), second); got.OK {
				t.Errorf("forced failover: got %+v; want a rejection", got)
			}
		})
	}
}

// newSceneWithGivenReplica returns a group with the replica 10.0.0.2, and the unconfirmed address 10.0.0.9.
func newSceneWithGivenReplica(t *testing.T) *scene {
	s := newScene(t, 1)
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
		Name: "m", Address: addr(1).Proto(), Replicas: []*raftlogv1.Address{addr(9).Proto()}, AddReplicas: true,
	}}})
	return s
}

func TestSecondAddressOfAReplicaIsACandidateOnlyIfTheFirstIsDown(t *testing.T) {
	s := newSceneWithGivenReplica(t)
	s.see(addr(9), func(o *detector.Observation) { o.Info = s.obs[addr(2)].Info })
	if got := candidates.SelectNamed(s.view(), addr(9)); got.OK {
		t.Errorf("got %+v; want a rejection", got)
	}
	s.down(addr(2), "a")
	if got := candidates.SelectNamed(s.view(), addr(9)); !got.OK {
		t.Errorf("got %+v; want %s", got, addr(9))
	}
}

func TestQuarantineAppliesToTheServerAndNotToItsAddress(t *testing.T) {
	s := newSceneWithGivenReplica(t)
	s.next()
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Quarantine{Quarantine: &raftlogv1.Quarantine{
		Master: "m", Generation: s.master().Generation, Instance: addr(2).Proto(),
		Evidence: (&raftfsm.Quarantine{Cause: raftfsm.QuarantineMoreKeys, Keys: 100}).Proto(),
	}}})
	kept := replicaInfo()
	kept.RunID, kept.ReplID, kept.Keys = "run-2", foreignID, 100
	kept.MasterHost, kept.MasterPort, kept.MasterLinkUp, kept.MasterLinkDown = "127.0.0.1", 1, false, -1
	for _, a := range []raftfsm.Addr{addr(2), addr(9)} {
		s.see(a, func(o *detector.Observation) { o.Info = kept })
	}
	if step := s.next(); !steps.OnlyWaits(step) {
		t.Errorf("a second address of the quarantined server: got %#v; want no action", step)
	}
	s.see(addr(2), func(o *detector.Observation) { o.Info = masterInfo() })
	if topology.NeedsIsolation(s.view(), addr(2)) {
		t.Error("the master would be isolated through the quarantined address")
	}
}
