package failover_test

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A candidate that this cluster promoted and abandoned is not a successor, because no client was
// ever sent to it.
func TestAbandonedCandidateIsNotAdopted(t *testing.T) {
	s := newScene(t, 2)
	s.down(addr(1), "a", "b")
	f := s.begin()
	s.promoted(f.To, 1001)
	s.see(f.To, func(o *detector.Observation) { o.Info.Offset = 1000 })
	s.up(addr(1), "a", "b")
	s.end()
	if s.master().Failover != nil {
		t.Fatal("the failover is open")
	}
	s.down(addr(1), "a", "b")
	if step, adopts := s.next().(steps.Adopt); adopts {
		t.Errorf("got %+v; want no adoption", step)
	}
}

// A delayed REPLICAOF NO ONE can reach an abandoned candidate after it has received the new master's
// history through the old master. The group is held only if the candidate has accepted writes since.
func TestAbandonedCandidatePromotedFromNewMasterIsDemoted(t *testing.T) {
	decide := func(writtenBytes int64) (candidate raftfsm.Addr, step steps.Step) {
		s := newScene(t, 2)
		s.down(addr(1), "a", "b")
		candidate = s.begin().To
		s.next()
		s.fail()
		master := s.begin().To
		s.promoted(master, 1001)
		s.switched()
		s.see(master, func(o *detector.Observation) { o.Info.Offset, o.Info.Keys = 1100, 100 })
		s.see(candidate, func(o *detector.Observation) {
			o.Info = &detector.Info{
				Role: raftfsm.RoleMaster, ReplID: "c" + replID[1:], ReplID2: s.obs[master].Info.ReplID,
				SecondOffset: 1051, Offset: 1050 + writtenBytes, Keys: 100,
			}
		})
		return candidate, s.next()
	}

	candidate, step := decide(0)
	if r := is[steps.Repoint](t, step); r.Actions[0].Addr != candidate || !r.Actions[0].Demote {
		t.Errorf("got %+v; want %s demoted", r, candidate)
	}
	_, step = decide(30)
	is[steps.Hold](t, step)
}

// The down votes can be withdrawn before the state shows that the master has returned as a replica.
func TestAbandonedCandidateIsAdoptedAfterASafeRestart(t *testing.T) {
	s := newScene(t, 1)
	s.down(addr(1), "a", "b")
	f := s.begin()
	s.promoted(f.To, 1001)
	s.see(f.To, func(o *detector.Observation) { o.Info.ReplID2 = foreignID }) // It had loaded an old file.
	s.up(addr(1), "a", "b")
	s.end()
	s.restarted(1, raftfsm.RoleReplica, func(*detector.Info) {})
	if got := is[steps.Adopt](t, s.next()).Address; got != f.To {
		t.Errorf("got %s adopted; want %s", got, f.To)
	}
}

// The target of a FAILOVER command can hang for minutes. When it takes over, the leader may read it before the down
// votes are withdrawn.
func TestTargetOfFailoverCommandIsAdoptedAfterALongHang(t *testing.T) {
	wakeUp := func() *scene {
		s := newScene(t, 2)
		s.down(addr(2), "a", "b")
		s.see(addr(1), func(o *detector.Observation) {
			o.Info.Role, o.Info.FailoverState = raftfsm.RoleReplica, failoverInProgress
			o.Info.MasterHost, o.Info.MasterPort = addr(2).Host, int(addr(2).Port)
		})
		s.fact(addr(1), raftfsm.RoleReplica, replID, "")
		s.next()
		s.pass(time.Minute)
		s.promoted(addr(2), 1001)
		s.see(addr(2), func(o *detector.Observation) { o.Down = false })
		is[steps.Measure](t, s.next())
		return s
	}

	s := wakeUp()
	s.up(addr(2), "a", "b")
	if got := is[steps.Adopt](t, s.next()).Address; got != addr(2) {
		t.Errorf("got %s adopted; want %s", got, addr(2))
	}

	s = wakeUp()
	s.pass(10 * time.Second) // The votes remain.
	is[steps.Hold](t, s.next())
}

// After a rewrite, an AOF looks as if the process had never been written to. The offset shows otherwise.
func TestManualPromotionIsAdoptedAfterAnAOFRewrite(t *testing.T) {
	s := newScene(t, 2)
	s.down(addr(1), "a", "b")
	s.promoted(addr(2), 1001)
	s.see(addr(2), func(o *detector.Observation) { o.Info.Offset, o.Info.AOF, o.Info.Untouched = 2000, true, true })
	if step, _ := s.next().(steps.Adopt); step.Address != addr(2) {
		t.Errorf("got %+v; want the adoption of %s", s.next(), addr(2))
	}
}
