package failover_test

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// newSceneWithAOF returns a scene whose instances have keys and an AOF, as
// the state records.
func newSceneWithAOF(t *testing.T, replicas int) *scene {
	s := newScene(t, replicas)
	for n := 1; n < replicas+2; n++ {
		in := s.master().InstanceRef(addr(n))
		s.factOf(&raftlogv1.InstanceFacts{
			Address: addr(n).Proto(), RunId: in.RunID, Role: in.Role, ReplId: replID, SecondOffset: -1,
			SyncedReplId: in.SyncedReplID, KeptReplId: replID,
		})
		s.see(addr(n), func(o *detector.Observation) { o.Info.AOF, o.Info.AOFComplete, o.Info.Keys = true, true, 7 })
	}
	return s
}

// restarted restarts an instance from its AOF, which keeps neither the replication ID nor the
// offset.
func (s *scene) restarted(n int, role raftfsm.Role, change func(i *detector.Info)) {
	s.t.Helper()
	id := string(rune('0'+n)) + replID[1:]
	i := &detector.Info{
		RunID: "again-" + id[:1], Role: role, ReplID: id, SecondOffset: -1, Offset: 0, AOF: true, AOFComplete: true,
		Untouched: true, Keys: 7, MasterLinkDown: -1, Priority: 100,
	}
	if role == raftfsm.RoleReplica {
		i.MasterHost, i.MasterPort, i.Offset = "10.0.0.1", 6379, 1
	}
	if change != nil {
		change(i)
	}
	in := s.master().InstanceRef(addr(n))
	s.see(addr(n), func(o *detector.Observation) { o.Down, o.Info = false, i })
	s.factOf(&raftlogv1.InstanceFacts{
		Address: addr(n).Proto(), RunId: i.RunID, Role: i.Role, ReplId: id, SecondOffset: -1,
		SyncedReplId: in.SyncedReplID, KeptReplId: in.KeptReplID,
	})
}

// After a power failure, both replicas are back with all data but without the history that would
// prove it. The master's host is gone.
func TestReplicaRestartedFromItsAOFIsPromotable(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(i *detector.Info)
		before func(s *scene)
		want   bool
	}{
		{name: "all data kept", want: true},
		{name: "restarted as a master by Redis 8, which counts what it loaded", change: func(i *detector.Info) {
			i.Role, i.MasterHost, i.Offset = raftfsm.RoleMaster, "", 1484
		}, want: true},
		{name: "restarted as a master, and written to", change: func(i *detector.Info) {
			i.Role, i.MasterHost, i.Untouched = raftfsm.RoleMaster, "", false
		}},
		{name: "it is loading", change: func(i *detector.Info) { i.Loading = true }},
		{name: "it began a full resync", change: func(i *detector.Info) { i.SyncInProgress = true }},
		{name: "it has connected since", change: func(i *detector.Info) { i.MasterLinkDown = time.Second }},
		{name: "no append-only file any more", change: func(i *detector.Info) { i.AOF = false }},
		{name: "its file was not complete", before: func(s *scene) {
			for n := 2; n < 4; n++ {
				s.fact(addr(n), raftfsm.RoleReplica, replID, replID)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSceneWithAOF(t, 2)
			if c.before != nil {
				c.before(s)
			}
			s.restarted(2, raftfsm.RoleReplica, c.change)
			s.restarted(3, raftfsm.RoleReplica, c.change)
			s.down(addr(1), "a", "b")
			b, begins := s.next().(steps.Begin)
			if begins != c.want {
				t.Fatalf("got %#v, want a failover: %v", s.next(), c.want)
			}
			if !begins {
				return
			}
			s.commit(b)
			// A leader that has not seen the promotion still recognizes it.
			was := s.obs[b.To].Info.ReplID
			s.see(b.To, func(o *detector.Observation) {
				o.Info.Role, o.Info.ReplID, o.Info.ReplID2, o.Info.SecondOffset, o.Info.MasterHost = raftfsm.RoleMaster,
					"e"+replID[1:], was, 1, ""
			})
			s.newLeader()
			s.pass(3 * time.Second)
			if p := is[steps.Promote](t, s.next()); !p.AlreadyPromoted {
				t.Errorf("got %+v; want a promotion that has happened already", p)
			}
			s.switched()
			if l := s.master().Failover.Loss; l.Kind != raftfsm.LossUnknown {
				t.Errorf("the loss is %+v; want %v", l, raftfsm.LossUnknown)
			}
		})
	}
}

// A failover can promote a restarted replica before its new replication ID is committed.
func TestPromotionJustAfterAOFRestartIsRecognized(t *testing.T) {
	for name, c := range map[string]struct {
		offset, backlogFrom int64
		want                bool
	}{
		"Redis 7 starts at offset 0":                 {0, 0, true},
		"Redis 8 continues at the offset of its AOF": {219733, 0, true},
		"it has resynced from an unknown master":     {219733, 219734, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSceneWithAOF(t, 1)
			s.restarted(2, raftfsm.RoleReplica, nil)
			const uncommittedID = foreignID
			s.see(addr(2), func(o *detector.Observation) { o.Info.ReplID = uncommittedID })
			s.down(addr(1), "a", "b")
			s.commit(is[steps.Begin](t, s.next()))
			s.see(addr(2), func(o *detector.Observation) {
				i := o.Info
				i.Role, i.MasterHost, i.ReplID, i.ReplID2 = raftfsm.RoleMaster, "", "e"+replID[1:], uncommittedID
				i.Offset, i.SecondOffset, i.BacklogFrom = c.offset, c.offset+1, c.backlogFrom
			})
			step := s.next()
			if p, _ := step.(steps.Promote); p.AlreadyPromoted != c.want {
				t.Errorf("got %#v; want the promotion to be recognized: %v", step, c.want)
			}
		})
	}
}
