package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// demotes reports whether the group's other master is demoted; otherwise the group is held.
func demotes(t *testing.T, s *scene) bool {
	t.Helper()
	step := s.next()
	if _, held := step.(steps.Hold); held {
		return false
	}
	if !is[steps.Repoint](t, step).Actions[0].Demote {
		t.Fatalf("got %+v; want the first one demoted", step)
	}
	return true
}

// promotedAgain promotes an instance from the history id at an offset, and then adds the given
// number of written bytes.
func promotedAgain(s *scene, a raftfsm.Addr, id string, offset, written int64) {
	s.see(a, func(o *detector.Observation) {
		o.Down = false
		o.Info = &detector.Info{
			RunID: "run-" + a.Host[7:], Role: raftfsm.RoleMaster, ReplID: "e" + replID[1:], ReplID2: id,
			SecondOffset: offset + 1, Offset: offset + written,
		}
	})
	s.fact(a, raftfsm.RoleMaster, "e"+replID[1:], "")
}

// The candidate of a restart-guard failover resynced from the empty master before it was promoted.
// It is demoted as long as no client has written to it.
func TestCandidateThatResyncedFromEmptyMasterIsDemoted(t *testing.T) {
	for keys, want := range map[int64]bool{0: true, 3: false} {
		s := newScene(t, 2)
		s.down(addr(1), "a", "b")
		f := s.begin()
		f.LostRunID = "run"
		s.up(addr(1), "a", "b")
		s.end()
		s.newLeader()
		promotedAgain(s, f.To, foreignID, 0, 0)
		s.see(f.To, func(o *detector.Observation) { o.Info.Keys = keys })
		s.see(addr(1), func(o *detector.Observation) { o.Info.Keys = 500 })
		if got := demotes(t, s); got != want {
			t.Errorf("with %d keys: demoted %v, want %v", keys, got, want)
		}
	}
}

func TestHoldNeedsFreshInfo(t *testing.T) {
	s := newScene(t, 2)
	s.promoted(addr(3), 1001)
	s.see(addr(3), func(o *detector.Observation) { o.InfoAt = s.now.Add(-time.Second) })
	if m := is[steps.Measure](t, s.next()); m.Instances[0] != addr(3) {
		t.Errorf("got %+v; want %s measured first", m, addr(3))
	}
	s.see(addr(3), func(*detector.Observation) {})
	is[steps.Hold](t, s.next())
}

// An INFO of the old master from just before a switch is no evidence against the new master,
// however recent it is. That applies both to the leader that made the switch and to its successor.
func TestHoldNeedsInfoFromAfterTheSwitch(t *testing.T) {
	end := func(s *scene) {
		s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
			Master: "m", Epoch: s.master().Failover.Epoch, Outcome: raftfsm.OutcomeTimedOut,
		}}})
	}
	for name, then := range map[string]func(s *scene){
		"the failover is open":     func(*scene) {},
		"the failover has ended":   end,
		"another leader, after it": func(s *scene) { end(s); s.newLeader() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, 2)
			s.down(addr(1), "a", "b")
			f := s.begin()
			s.promoted(f.To, 1001)
			s.now = s.now.Add(time.Millisecond)
			s.switched()
			s.up(addr(1), "a", "b")
			s.see(addr(1), func(o *detector.Observation) { o.InfoAt = s.now.Add(-time.Millisecond) })
			s.next()
			was := s.obs[addr(1)].InfoAt
			s.fact(addr(1), raftfsm.RoleReplica, "b"+replID[1:], "b"+replID[1:])
			s.now = s.now.Add(50 * time.Millisecond)
			then(s)
			s.see(addr(1), func(o *detector.Observation) { o.InfoAt = was })
			s.see(addr(2), func(*detector.Observation) {})
			if m := is[steps.Measure](t, s.next()); !slices.Contains(m.Instances, addr(1)) {
				t.Errorf("got %+v; want %s measured", m, addr(1))
			}
			s.pass(time.Millisecond)
			is[steps.Hold](t, s.next())
		})
	}
}

// If an operator has chosen another master, the previous one is demoted instead of causing another hold.
func TestPreviousMasterIsDemotedAfterAnAdoption(t *testing.T) {
	s := newScene(t, 1)
	s.promoted(addr(2), 1001)
	s.fact(addr(2), raftfsm.RoleMaster, "b"+replID[1:], "")
	hold := is[steps.Hold](t, s.next())
	s.apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_Hold{
			Hold: &raftlogv1.Hold{Name: "m", Generation: s.master().Generation, Reason: hold.Reason},
		},
	})
	s.next()
	s.now = s.now.Add(time.Millisecond)
	s.apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: "m", Adopt: addr(2).Proto()}},
	})
	if r := is[steps.Repoint](
		t,
		s.next(),
	); len(r.Actions) != 1 || r.Actions[0].Addr != addr(1) ||
		!r.Actions[0].Demote {
		t.Errorf("got %+v; want %s demoted", r, addr(1))
	}
}

// The votes predate this leadership, and the master responds to this node. They count only once the voters
// have confirmed that they still get no replies.
func TestOldVotesAgainstResponsiveMasterNeedConfirmation(t *testing.T) {
	s := newScene(t, 1, "down-after-milliseconds", "30000")
	s.down(addr(1), "b", "c")
	s.newLeader()
	for range 2 {
		is[steps.Prepare](t, s.next())
		s.pass(time.Second)
	}
	reached := func(voters ...string) steps.Step {
		s.pass(time.Second)
		is[steps.CheckReach](t, s.next())
		s.v.Memory.Reach = map[raftfsm.Addr]observed.Reach{addr(1): {At: s.now, Voters: voters}}
		return s.next()
	}
	is[steps.Prepare](t, reached("a", "b"))
	s.v.NotProbing = []string{"c"} // It has restarted, and has not probed the master yet.
	is[steps.Prepare](t, reached("a"))
	s.v.NotProbing = nil
	is[steps.Begin](t, reached("a"))
}

// A master that has been unresponsive for half of down-after may soon be voted down, so the leader
// connects to the candidate in advance.
func TestUnresponsiveMasterTriggersFailoverPreparation(t *testing.T) {
	s := newScene(t, 1)
	s.see(addr(1), func(o *detector.Observation) { o.LastReply = s.now.Add(-499 * time.Millisecond) })
	is[steps.Rest](t, s.next())
	s.see(addr(1), func(o *detector.Observation) { o.LastReply = s.now.Add(-500 * time.Millisecond) })
	if p := is[steps.Prepare](t, s.next()); p.Candidate != addr(2) {
		t.Errorf("got %+v; want candidate %s", p, addr(2))
	}
	s.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "r"}}})
	is[steps.Rest](t, s.next())
}

// The leader's own vote counts only while it sees the master down, even if the vote is not yet
// withdrawn in the log.
func TestLeadersVoteCountsOnlyWhileItSeesTheMasterDown(t *testing.T) {
	s := newScene(t, 1)
	s.v.Self, s.v.Renewed = "a", map[string]bool{"a": true, "b": true}
	s.down(addr(1), "a", "b")
	is[steps.Begin](t, s.next())
	s.see(addr(1), func(o *detector.Observation) { o.Down, o.LastReply = false, s.now })
	is[steps.Prepare](t, s.next())
	s.see(addr(1), func(o *detector.Observation) { o.Down = true })
	is[steps.Begin](t, s.next())
}

// The master replicates from an outside server, and an operator promotes it again. Its replica
// shows the new history before the master itself is read. The master must not be replaced.
func TestMasterIsReadAfterItsReplicaBeforeItIsReplaced(t *testing.T) {
	s := newScene(t, 1)
	s.see(addr(1), func(o *detector.Observation) {
		o.Info = replicaInfo()
		o.Info.RunID, o.Info.MasterHost, o.Info.ReplID = s.view().MasterRecord().RunID, "10.9.9.9", foreignID
	})
	s.see(addr(2), func(o *detector.Observation) { o.Info.ReplID = foreignID })
	s.fact(addr(1), raftfsm.RoleReplica, foreignID, "")
	s.next()
	s.pass(5 * time.Second)
	is[steps.Measure](t, s.next())

	s.now = s.now.Add(time.Millisecond)
	s.see(addr(2), func(o *detector.Observation) {
		o.Info.ReplID, o.Info.ReplID2, o.Info.SecondOffset = "e"+replID[1:], foreignID, o.Info.Offset+1
	})
	if step := is[steps.Measure](t, s.next()); !step.Urgent || !slices.Contains(step.Instances, addr(1)) {
		t.Errorf("got %+v; want the master read again", step)
	}
}
