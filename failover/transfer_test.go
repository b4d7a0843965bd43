package failover_test

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A switch discards all votes, and the leader is the first to vote again. If it asked the other nodes
// about every old master, a mass failure would cause thousands of requests.
func TestLeaderWaitsForVotesAgainstOldMasterBeforeAskingOtherNodes(t *testing.T) {
	s := newScene(t, 1)
	s.down(addr(1), "a", "b", "c")
	s.begin()
	s.promoted(addr(2), 1001)
	s.switched()
	s.down(addr(1), "a")
	if step, asks := s.next().(steps.CheckReach); asks {
		t.Fatalf("got %+v immediately after the switch; want no request to other nodes", step)
	}
	s.pass(time.Second)
	if got := is[steps.CheckReach](t, s.next()).Instance; got != addr(1) {
		t.Errorf("the other nodes are asked about %s; want %s", got, addr(1))
	}
}

func TestLeaderAsksImmediatelyAboutOldMasterThatOnlyItConsideredDown(t *testing.T) {
	s := newScene(t, 1, "quorum", "1")
	s.down(addr(1), "a")
	s.begin()
	s.promoted(addr(2), 1001)
	s.switched()
	s.down(addr(1), "a")
	is[steps.CheckReach](t, s.next())
}

func TestLeaderRestsOnlyUntilTheWaitForVotesExpires(t *testing.T) {
	s := newScene(t, 1)
	s.down(addr(1), "a", "b", "c")
	s.begin()
	s.promoted(addr(2), 1001)
	s.switched()
	s.end()
	s.down(addr(1), "a")
	s.pass(300 * time.Millisecond)
	if got, want := is[steps.Rest](t, s.next()).For, 700*time.Millisecond; got != want {
		t.Errorf("the leader rests for %v; want %v", got, want)
	}
}

// A vote is withdrawn a moment after the instance responds again.
func TestLeaderDoesNotAskAboutReplicaThatRespondsAgain(t *testing.T) {
	s := newScene(t, 1)
	s.down(addr(2), "a")
	is[steps.CheckReach](t, s.next())
	s.see(addr(2), func(o *detector.Observation) { o.Down = false })
	if step, asks := s.next().(steps.CheckReach); asks {
		t.Errorf("got %+v; want no request to other nodes", step)
	}
}

// Node c has just started, so it has no votes. The leader asks about one dead replica per second, in turn.
func TestLeaderAsksAboutDeadCandidatesInTurn(t *testing.T) {
	s := newScene(t, 2)
	for n := 1; n <= 3; n++ {
		s.down(addr(n), "a", "b")
	}
	s.next()
	s.v.Memory.Reach = map[raftfsm.Addr]observed.Reach{}
	for _, want := range []raftfsm.Addr{addr(2), addr(3), addr(2)} {
		s.pass(2 * time.Second)
		if got := is[steps.CheckReach](t, s.next()).Instance; got != want {
			t.Fatalf("the other nodes are asked about %s; want %s", got, want)
		}
		s.v.Memory.Reach[want] = observed.Reach{At: s.now}
		is[steps.Measure](t, s.next())
	}
}

// answerReachCheck expects the leader to ask the other nodes about an instance, and records the nodes that reach it.
func (s *scene) answerReachCheck(t *testing.T, reaching ...string) {
	t.Helper()
	instance := is[steps.CheckReach](t, s.next()).Instance
	if s.v.Memory.Reach == nil {
		s.v.Memory.Reach = map[raftfsm.Addr]observed.Reach{}
	}
	s.v.Memory.Reach[instance] = observed.Reach{}.Renew(s.now, reaching)
}

// The leader reaches only replica 3, and lost the master a minute before the quorum did.
func TestLeaderThatLostTheMasterEarlyTransfersOnlyIfThatHelps(t *testing.T) {
	prepare := func(t *testing.T, reaching ...string) *scene {
		s := newScene(t, 2)
		s.down(addr(2), "a")
		s.down(addr(1), "a")
		s.pass(time.Minute)
		s.down(addr(1), "b", "c")
		s.answerReachCheck(t, reaching...)
		return s
	}
	t.Run("another node reaches both replicas", func(t *testing.T) {
		s := prepare(t, "c")
		s.answerReachCheck(t, "c")
		if got := is[steps.Transfer](t, s.next()).To; got != "c" {
			t.Errorf("leadership goes to %s; want c", got)
		}
	})
	t.Run("the other node has lost the leader's replica but has not voted yet", func(t *testing.T) {
		s := prepare(t, "c")
		s.answerReachCheck(t)
		is[steps.Begin](t, s.next())
	})
	t.Run("no node reaches the other replica", func(t *testing.T) {
		is[steps.Begin](t, prepare(t).next())
	})
	t.Run("no node reaches both replicas", func(t *testing.T) {
		s := prepare(t, "c")
		s.down(addr(3), "c")
		is[steps.Begin](t, s.next())
	})
	t.Run("the transfer has not succeeded in time", func(t *testing.T) {
		s := prepare(t, "c")
		s.pass(5 * time.Second)
		is[steps.Begin](t, s.next())
	})
}

// Crash detection can make a failover due before the leader has voted against the replica that it has lost.
func TestLeaderAsksAboutUnresponsiveReplicaBeforeItsOwnVote(t *testing.T) {
	s := newScene(t, 2)
	lostAt := s.now
	s.down(addr(1), "a")
	s.pass(time.Minute)
	s.down(addr(1), "b", "c")
	s.next()
	s.pass(time.Second)
	s.see(addr(2), func(o *detector.Observation) { o.InfoAt, o.LastReply, o.LastPingSent = lostAt, lostAt, lostAt })
	if got := is[steps.CheckReach](t, s.next()).Instance; got != addr(2) {
		t.Errorf("the other nodes are asked about %s; want %s", got, addr(2))
	}
}

func TestLeaderThatLostTheMasterEarlyTransfersBeforeReplacingTheCandidate(t *testing.T) {
	s := newScene(t, 2)
	s.down(addr(1), "a")
	s.pass(time.Minute)
	s.down(addr(1), "b", "c")
	candidate := s.begin().To
	s.down(candidate, "a")
	s.next()
	s.pass(2 * time.Second)
	s.answerReachCheck(t, "c") // the candidate
	s.answerReachCheck(t, "c") // the other replica
	is[steps.Transfer](t, s.next())
}

func TestAdoptionDropsAnUnknownPeriodIfTheLeaderLostTheMasterEarly(t *testing.T) {
	c := group(t, nil, "A master, 1000 keys\nB replica")
	c.play("an operator pauses the group")
	c.play("B is manually promoted")
	c.measure()
	v := c.view()
	if _, known := lineage.AdoptedBranch(v, addr(2)); !known {
		t.Fatal("the period is unknown, although the master has just replied")
	}
	v.Now = v.Now.Add(time.Minute)
	if b, known := lineage.AdoptedBranch(v, addr(2)); known {
		t.Errorf("dropped %v a minute after the master's last reply; want an unknown period", b.Dropped.Period)
	}
}

func TestVoterWithFastClockDoesNotSuggestUnobservedWrites(t *testing.T) {
	s := newScene(t, 1)
	s.down(addr(1), "a")
	leaderTime := s.now
	s.now = leaderTime.Add(45 * time.Second)
	s.down(addr(1), "b")
	s.now = leaderTime
	if lineage.MayHaveUnobservedWrites(s.view()) {
		t.Error("the leader suspects unobserved writes, although the master has just replied")
	}
}
