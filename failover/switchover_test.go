package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// planned commits a switchover to a replica, and changes the leader.
func (s *scene) planned(to raftfsm.Addr) *raftfsm.Failover {
	s.t.Helper()
	f := s.commit(failover.NewBegin(s.view(), candidates.Select(s.view(), to), raftfsm.KindPlanned, "ordered"))
	s.pass(time.Millisecond)
	s.newLeader()
	return f
}

// That the candidate had every byte proves nothing if the old master comes back as a master. It may
// have accepted writes before clients learned of the switch.
func TestSwitchoverLossIsInexactIfOldMasterReturnsAsMaster(t *testing.T) {
	f := &raftfsm.Failover{OldReplID: replID, OldOffset: 1000, Steps: []raftfsm.Step{{Name: raftfsm.StepCheck}}}
	promoted := raftfsm.Instance{
		Role: raftfsm.RoleMaster, ReplID: "b" + replID[1:], ReplID2: replID, SecondOffset: 1001,
	}
	demoted := *f
	demoted.From, demoted.Steps = addr(1),
		slices.Concat(f.Steps, []raftfsm.Step{{Name: raftfsm.StepDemote, Instance: addr(1)}})
	for _, c := range []struct {
		name string
		f    *raftfsm.Failover
		old  *detector.Info
		want raftlogv1.LossKind
	}{
		{"not seen as a master", f, nil, raftfsm.LossExact},
		{"a replica", f, &detector.Info{Role: raftfsm.RoleReplica, ReplID: replID, Offset: 1000}, raftfsm.LossExact},
		{
			"restarted as a master", f, &detector.Info{Role: raftfsm.RoleMaster, ReplID: foreignID, Offset: 1200},
			raftfsm.LossLowerBound,
		},
		{"demoted by a leader that is gone", &demoted, nil, raftfsm.LossLowerBound},
	} {
		if got := lineage.Loss(c.f, promoted, c.old); got.Kind != c.want || got.Bytes != 0 {
			t.Errorf("%s: got %v; want a loss of kind %v and 0 bytes", c.name, got, c.want)
		}
	}
}

// The loss that is known at the switch is kept even if the new master restarts before the failover
// ends.
func TestRecordedLossSurvivesRestartOfNewMaster(t *testing.T) {
	s := newScene(t, 1)
	s.down(addr(1), "a", "b")
	s.commit(is[steps.Begin](t, s.next()))
	s.promoted(addr(2), 901)
	s.switched()
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: "m", Generation: s.master().Generation,
		Instances: []*raftlogv1.InstanceFacts{
			{Address: addr(2).Proto(), RunId: "other", Role: raftfsm.RoleMaster, ReplId: foreignID, SecondOffset: -1},
		},
	}}})
	s.see(addr(2), func(o *detector.Observation) {
		o.Info = &detector.Info{
			RunID: "other", Role: raftfsm.RoleMaster, ReplID: foreignID, SecondOffset: -1, Offset: 1,
		}
	})
	s.pass(200 * time.Second)
	if got := is[steps.End](t, s.next()).Loss; got != (raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 100}) {
		t.Errorf("got %+v; want at least 100 bytes lost", got)
	}
}

// Both instances of a failover that ended without a switch are read twice, by a new leader as well
// as by the one that ended it. An instance that is down is not waited for.
func TestBothInstancesOfAnAbortedFailoverAreReadTwice(t *testing.T) {
	half := detector.ProbePeriod(newScene(t, 2).master().Options.DownAfter) / 2
	for _, c := range []struct {
		name  string
		fresh bool // another leader ended the failover
		after func(s *scene)
		want  []raftfsm.Addr
	}{
		{"not read since", true, func(*scene) {}, []raftfsm.Addr{addr(1), addr(2)}},
		{"not read since, same leader", false, func(*scene) {}, []raftfsm.Addr{addr(1), addr(2)}},
		{"read once", true, func(s *scene) { s.pass(half) }, []raftfsm.Addr{addr(1), addr(2)}},
		{"read twice in quick succession", true, func(s *scene) {
			s.pass(half)
			s.next()
			s.pass(half / 2)
		}, []raftfsm.Addr{addr(1), addr(2)}},
		{"read twice", true, func(s *scene) { s.pass(half); s.next(); s.pass(half) }, nil},
		{"read twice, same leader", false, func(s *scene) { s.pass(half); s.next(); s.pass(half) }, nil},
		{"the candidate rejects the credentials", true, func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.AuthRejected = true })
		}, []raftfsm.Addr{addr(1)}},
		{"the candidate is down", true, func(s *scene) {
			s.see(addr(2), func(o *detector.Observation) { o.Down = true })
		}, []raftfsm.Addr{addr(1)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, 2)
			f := s.planned(addr(2))
			if !c.fresh {
				s.next()
			}
			s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
				Master: "m", Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted, Reason: "too slow",
			}}})
			s.next()
			c.after(s)
			m, _ := s.next().(steps.Measure)
			if !slices.Equal(m.Instances, c.want) {
				t.Errorf("got %#v; want %v measured", s.next(), c.want)
			}
		})
	}
}

// An abandoned candidate is read twice after the failover, and is demoted if a late command has
// promoted it.
func TestAbandonedCandidateIsReadTwice(t *testing.T) {
	s := newScene(t, 3)
	s.down(addr(1), "a", "b")
	first := s.begin().To
	s.next()
	s.fail()
	second := s.begin().To
	s.promoted(second, 1001)
	s.switched()
	for n := 2; n < 5; n++ {
		if addr(n) != second {
			s.see(addr(n), func(o *detector.Observation) {
				o.Info.MasterHost, o.Info.ReplID, o.Info.ReplID2, o.Info.SecondOffset = second.Host,
					"b"+replID[1:], replID, 1001
			})
		}
	}
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
		Master: "m", Epoch: s.master().Failover.Epoch, Outcome: raftfsm.OutcomeCompleted,
	}}})
	half := detector.ProbePeriod(s.master().Options.DownAfter) / 2
	for range 2 {
		if m := is[steps.Measure](t, s.next()); !slices.Equal(m.Instances, []raftfsm.Addr{first}) {
			t.Errorf("got %+v; want only %s measured", m, first)
		}
		s.pass(half)
	}
	is[steps.Rest](t, s.next())
	s.see(first, func(o *detector.Observation) { o.Info.Role = raftfsm.RoleMaster })
	if r := is[steps.Repoint](t, s.next()); r.Actions[0].Addr != first || !r.Actions[0].Demote {
		t.Errorf("got %+v; want %s demoted", r, first)
	}
}
