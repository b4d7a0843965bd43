package failover_test

import (
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maintained returns a scene in which 10.0.0.2 is in maintenance mode until the given time, or
// indefinitely for 0.
func maintained(t *testing.T, replicas int, until int64) *scene {
	t.Helper()
	s := newScene(t, replicas)
	s.apply(&raftlogv1.Command{
		Header: &raftlogv1.Header{Level: raftfsm.Level, Proposer: "a", ProposedAtMs: s.now.UnixMilli(), Actor: "ada"},
		Op: &raftlogv1.Command_Maintain{
			Maintain: &raftlogv1.Maintain{Instance: addr(2).Proto(), Reason: "new memory", UntilMs: until},
		},
	})
	return s
}

// The problems of an instance in maintenance mode are left to the operator.
func TestInstanceInMaintenanceIsNotRepointed(t *testing.T) {
	misdirected := func(s *scene) {
		s.see(addr(2), func(o *detector.Observation) { o.Info.MasterHost, o.Info.ReplID = "10.9.9.9", foreignID })
	}
	cases := []struct {
		name string
		do   func(s *scene)
		want []raftfsm.Addr
	}{
		{"replicates from a foreign instance", misdirected, nil},
		{"never read", func(s *scene) { s.see(addr(2), func(o *detector.Observation) { o.Info = nil }) }, nil},
		{"link down", func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.Info.MasterLinkUp, o.Info.MasterHost = false, "10.0.0.3" })
		}, nil},
		{"its sibling is still repointed", func(s *scene) {
			misdirected(s)
			s.see(addr(3), func(o *detector.Observation) { o.Info.MasterHost, o.Info.ReplID = "10.9.9.9", foreignID })
		}, []raftfsm.Addr{addr(3)}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := maintained(t, 2, 0)
			c.do(s)
			var got []raftfsm.Addr
			for _, f := range topology.Reconcile(s.view()).Actions {
				got = append(got, f.Addr)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("repointed %v, want %v", got, c.want)
			}
			if len(c.want) > 0 {
				return
			}
			if r, rests := s.next().(steps.Rest); !rests || r.For != 0 {
				t.Errorf("got %#v; want Rest without a time limit", s.next())
			}
		})
	}
	t.Run("NeedsRepoint ignores it too", func(t *testing.T) {
		s := maintained(t, 2, 0)
		misdirected(s)
		if reason, wrong := topology.NeedsRepoint(s.view(), addr(2), s.obs[addr(2)].Info, masterInfo()); wrong {
			t.Errorf("got %v; want no repoint", reason)
		}
	})
}

// An instance in maintenance mode makes the group depend on observations only if it could lose data in a
// resync, or is a second master.
func TestInstanceInMaintenanceIsObservedOnlyIfItDiverges(t *testing.T) {
	s := maintained(t, 2, 0)
	if failover.DependsOnObservations(s.master()) {
		t.Error("the group depends on observations, although the instance has the master's history")
	}
	for _, role := range []raftfsm.Role{raftfsm.RoleReplica, raftfsm.RoleMaster} {
		if s.fact(addr(2), role, foreignID, ""); !failover.DependsOnObservations(s.master()) {
			t.Errorf("the group ignores an instance with the role %v and another history", role)
		}
	}
}
