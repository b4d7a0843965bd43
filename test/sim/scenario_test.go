package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// A crashed master is replaced exactly once, by the selected replica, and becomes a replica when it
// returns.
func TestCrashFailover(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		simulate(t, nodes, func(t *testing.T, w *harness) {
			w.start()
			w.addRedis(2)
			w.monitorDefaultGroup(nodes/2 + 1)
			w.instances[1].SetLag(500)
			w.advance(11 * time.Second)
			began := time.Now()
			w.instances[0].Crash()
			w.until("every node returns the new master", 5*time.Second, func() bool {
				for _, n := range w.nodes {
					if a, err := w.lookup(n); err != nil || a != address(3) {
						return false
					}
				}
				return true
			})
			if took := time.Since(began); took > downAfter+300*time.Millisecond {
				t.Errorf("%d nodes: the failover took %s; want at most %v", nodes, took, downAfter+300*time.Millisecond)
			}
			w.converge(20 * time.Second)
			w.instances[0].Restart(false)
			w.converge(20 * time.Second)
			w.advanceCoarsely(time.Minute)
			w.converge(0)
			m := w.master(w.nodes[0])
			if len(m.History) != 1 || m.History[0].Outcome != raftfsm.OutcomeCompleted ||
				m.History[0].To != address(3) || m.Epoch != 1 {
				t.Errorf("%d nodes:\n%s", nodes, w.describe())
			}
			promotions := 0
			for _, c := range w.controlCommands(0) {
				if len(c.Args) == 3 && c.Args[1] == "NO" {
					promotions++
				}
			}
			if promotions != 1 {
				t.Errorf("%d nodes: %d promotions; want 1\n%s", nodes, promotions, w.describe())
			}
		})
	}
}

// If all nodes die before the candidate is promoted, and the master is healthy when they return, no
// replica is promoted.
func TestFailoverIsAbortedIfMasterRecoversWhileNodesAreDown(t *testing.T) {
	tier.Extended(t)
	for _, c := range []struct {
		name   string
		when   func(m *raftfsm.Master) bool
		opened bool
	}{
		{"after +odown", func(m *raftfsm.Master) bool { return m.IsODown() }, false},
		{"after BeginFailover", func(m *raftfsm.Master) bool { return m.Failover != nil }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			threeNodes(t, func(t *testing.T, w *harness) {
				w.instances[0].Hang()
				w.advance(downAfter / 2)
				// Hang the replicas, or the candidate would be promoted as soon as the failover
				// begins.
				if c.opened {
					w.advance(downAfter/2 - 20*time.Millisecond)
					w.instances[1].Hang()
					w.instances[2].Hang()
				}
				w.untilTransient(c.name, 5*time.Second, func() bool {
					for _, n := range w.nodes {
						if c.when(w.master(n)) {
							return true
						}
					}
					return false
				})
				w.killAll()
				for _, i := range w.instances {
					i.Resume()
				}
				time.Sleep(time.Hour)
				for _, n := range w.nodes {
					n.start()
				}
				w.leader()
				w.converge(time.Minute)
				w.advanceCoarsely(time.Minute)
				w.converge(0)
				m := w.master(w.nodes[0])
				if m.Address != address(1) || m.Epoch != 0 {
					t.Errorf("a switch was committed:\n%s\nwant master %v and epoch 0", w.describe(), address(1))
				}
				if c.opened && len(m.History) != 1 {
					t.Errorf("%d failovers have ended, want 1:\n%s", len(m.History), w.describe())
				}
				for _, f := range m.History {
					if f.Outcome != raftfsm.OutcomeAborted {
						t.Errorf("the failover ended as %v:\n%s\nwant %v", f.Outcome, w.describe(),
							raftfsm.OutcomeAborted)
					}
				}
				if got := w.controlCommands(0); len(got) != 0 {
					t.Errorf("commands: %v; want none", got)
				}
			})
		})
	}
}

// A master that only one node cannot reach is not failed over. Leadership moves away from that
// node, at a limited rate.
func TestNoFailoverIfOnlyOneNodeCannotReachTheMaster(t *testing.T) {
	tier.Extended(t)
	for _, leads := range []bool{false, true} {
		threeNodes(t, func(t *testing.T, w *harness) {
			leader := w.leader()
			blind := leader
			if !leads {
				blind = w.others(leader)[0]
			}
			w.setUnreachable(blind, address(1), true)
			w.advance(downAfter + 500*time.Millisecond)
			for _, n := range w.nodes {
				if votes := w.master(n).VotesAgainst(address(1)); len(votes) != 1 ||
					votes[0].Node != blind.Status().RaftID {
					t.Errorf("leads %v: n%d has votes %+v", leads, n.number, votes)
				}
			}
			changes, term := 0, leader.Status().Term
			for range 120 {
				w.advanceCoarsely(time.Second)
				if now := w.freshest().Status().Term; now != term {
					changes, term = changes+1, now
				}
			}
			if odown := w.events(leader, raftfsm.EventODown); len(odown) != 0 || w.master(leader).Failover != nil {
				t.Errorf("leads %v: objectively down on one vote:\n%s", leads, w.describe())
			}
			if changes > 2 || leads && changes == 0 {
				t.Errorf("leads %v: leadership changed %d times in two minutes", leads, changes)
			}
			if leads && w.leader() == blind {
				t.Error("the node that cannot reach the master still leads")
			}
			w.instances[0].Crash()
			w.until("a failover", 5*time.Second, func() bool { return w.master(leader).Address != address(1) })
			w.instances[0].Restart(false)
			w.setUnreachable(blind, address(1), false)
			w.converge(time.Minute)
		})
	}
}

// A node without a majority changes nothing and keeps returning the last known master, even after
// it restarts.
func TestNodeWithoutMajorityServesLastKnownMaster(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		w.instances[0].Crash()
		w.until("a failover", 5*time.Second, func() bool { return w.master(w.nodes[0]).Address != address(1) })
		w.instances[0].Restart(false)
		w.converge(time.Minute)
		second := w.master(w.nodes[0]).Address
		survivor := w.others(w.leader())[0]
		for _, n := range w.others(survivor) {
			n.crash()
		}
		w.redis.Instance(second).Crash()
		quiet := len(w.redis.Log())
		knows := func(when string) {
			t.Helper()
			w.until("the node responds "+when, 10*time.Second, func() bool {
				got, err := w.lookup(survivor)
				if err == nil && got != second {
					t.Fatalf("%s: the node returns %s; want %s, as before", when, got, second)
				}
				return err == nil
			})
		}
		for range tier.Pick(7, 60) {
			w.advanceCoarsely(10 * time.Second)
			knows("alone")
		}
		index := survivor.State().Index()
		survivor.restart()
		knows("after a restart")
		if now := survivor.State().Index(); now < index {
			t.Errorf("after a restart it has index %d, it had %d before", now, index)
		}
		w.advanceCoarsely(time.Minute)
		if got := w.controlCommands(quiet); len(got) != 0 {
			t.Errorf("without a majority: %v; want none", got)
		}
		if _, err := w.sendCommand(survivor, "SENTINEL", "SET", "m", "quorum", "1"); err == nil {
			t.Error("a change was accepted without a majority")
		}
		for _, n := range w.others(survivor) {
			n.start()
		}
		w.until("the failover that is due", 30*time.Second, func() bool { return w.master(survivor).Address != second })
		w.redis.Instance(second).Restart(false)
		w.converge(time.Minute)
	})
}

// A leader on the master's side of a partition, without a majority, reconfigures no instance. The
// other nodes perform a failover.
func TestMajorityFailsOverIfLeaderIsIsolatedWithMaster(t *testing.T) {
	threeNodes(t, func(t *testing.T, w *harness) {
		old := w.leader()
		rest := w.others(old)
		w.separate([]*simNode{old}, rest)
		for _, n := range rest {
			w.setUnreachable(n, address(1), true)
		}
		for _, in := range w.instances[1:] {
			w.setUnreachable(old, in.Addr(), true)
			w.redis.Drop(in.Addr().Host, address(1))
		}
		before := len(w.redis.Log())
		w.until("the majority fails over", 15*time.Second, func() bool {
			return w.master(rest[0]).Address != address(1)
		})
		if _, err := w.sendCommand(old, "SENTINEL", "SET", "m", "parallel-syncs", "2"); err == nil {
			t.Error("the minority accepted a change")
		}
		w.advanceCoarsely(tier.Pick(70*time.Second, 3*time.Minute)) // longer than failover-timeout
		for _, c := range w.controlCommands(before) {
			if c.Host == old.host {
				t.Errorf("the minority's leader sent %v to %s", c.Args, c.Instance)
			}
		}
		if at, err := w.lookup(old); err != nil || at != address(1) {
			t.Errorf("the minority returns %v %v; want no error and %v", at, err, address(1))
		}
		w.rejoin([]*simNode{old}, rest)
		for _, n := range rest {
			w.setUnreachable(n, address(1), false)
		}
		for _, in := range w.instances[1:] {
			w.setUnreachable(old, in.Addr(), false)
			w.redis.Heal(in.Addr().Host, address(1))
		}
		w.discardOldMaster(w.instances[0])
		w.converge(time.Minute)
		if m := w.master(old); m.Epoch != 1 || len(m.History) != 1 {
			t.Errorf("after healing; want epoch 1 and one past failover:\n%s", w.describe())
		}
	})
}

// A flapping link is not a failure as long as each outage is shorter than down-after.
func TestFlappingShorterThanDownAfterCausesNoFailover(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		r := newRNG(6)
		w.mustSendCommand(w.nodes[0], "SENTINEL", "SET", "m", "down-after-milliseconds", "3200")
		before := w.restingGoroutines()
		index := w.nodes[0].State().Index()
		limit := time.Duration(minutes(tier.Pick(1, 3))) * time.Minute
		for began := time.Now(); time.Since(began) < limit; {
			w.redis.Drop("*", address(1))
			w.advanceCoarsely(300*time.Millisecond + r.Duration(2700*time.Millisecond))
			w.redis.Heal("*", address(1))
			w.advanceCoarsely(300*time.Millisecond + r.Duration(2700*time.Millisecond))
		}
		after := w.restingGoroutines()
		if n := len(w.events(w.nodes[0], raftfsm.EventSDown)); n != 0 || w.master(w.nodes[0]).Address != address(1) {
			t.Errorf("%d reports of pauses shorter than down-after:\n%s\nwant 0 and master %v", n,
				w.describe(), address(1))
		}
		if grown := w.nodes[0].State().Index() - index; grown > tier.Pick[uint64](66, 200) {
			t.Errorf("%d log entries were written, although nothing changed", grown)
		}
		if after > before+10 {
			t.Errorf("%d goroutines before, %d after", before, after)
		}
		w.converge(time.Minute)
	})
}

// A flapping master causes at most one failover for each outage that lasts for down-after.
// Goroutines, disk usage and retained events stay bounded.
func TestFlappingMasterFailsOverAtMostOncePerOutage(t *testing.T) {
	tier.LongOnly(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		r := newRNG(61)
		before, outages := w.restingGoroutines(), 0
		limit := time.Duration(minutes(2)) * time.Minute
		for began := time.Now(); time.Since(began) < limit; {
			at := w.master(w.nodes[0]).Address
			away := 300*time.Millisecond + r.Duration(2700*time.Millisecond)
			if away >= downAfter {
				outages++
			}
			w.redis.Drop("*", at)
			w.advanceCoarsely(away)
			w.redis.Heal("*", at)
			w.advanceCoarsely(300*time.Millisecond + r.Duration(2700*time.Millisecond))
		}
		w.converge(time.Minute)
		w.advance(15 * time.Second)
		if failovers := int(w.master(w.nodes[0]).Epoch); failovers > outages || failovers == 0 {
			t.Errorf("%d failovers for %d outages", failovers, outages)
		}
		if after := w.restingGoroutines(); after > before+10 {
			t.Errorf("%d goroutines before, %d after", before, after)
		}
		for _, n := range w.nodes {
			if size := n.dirSize(); size > 32<<20 {
				t.Errorf("n%d: dir contains %d bytes; want at most %v", n.number, size, 32<<20)
			}
			if events := len(w.events(n, "")); events > raftfsm.RingSize {
				t.Errorf("n%d: %d events are kept; want at most %v", n.number, events, raftfsm.RingSize)
			}
		}
	})
}

// A password that every instance rejects is not a Redis failure. All nodes report it, and none
// reconfigures an instance.
func TestWrongPasswordCausesNoFailover(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		for _, in := range w.instances {
			in.SetAuth("", "right")
			in.Restart(false)
		}
		before := len(w.redis.Log())
		w.advanceCoarsely(time.Minute)
		for _, n := range w.nodes {
			m := w.master(n)
			if m.IsODown() || m.Failover != nil || m.Epoch != 0 {
				t.Errorf("n%d; want not objectively down, no failover and epoch 0:\n%s", n.number, w.describe())
			}
			votes := m.VotesAgainst(address(1))
			if len(votes) != 3 {
				t.Errorf("n%d: votes %+v; want 3", n.number, votes)
			}
			for _, v := range votes {
				if v.Cause != raftfsm.CauseAuth {
					t.Errorf("n%d: cause %v; want %v", n.number, v.Cause, raftfsm.CauseAuth)
				}
			}
			fields := map[string]string{}
			reply := w.mustSendCommand(n, "SENTINEL", "MASTER", "m").([]any)
			for i := 0; i+1 < len(reply); i += 2 {
				fields[fmt.Sprint(reply[i])] = fmt.Sprint(reply[i+1])
			}
			if flags := fields["flags"]; !strings.Contains(flags, "disconnected") || strings.Contains(flags, "o_down") {
				t.Errorf("n%d: flags %s", n.number, flags)
			}
		}
		if got := w.controlCommands(before); len(got) != 0 {
			t.Errorf("commands: %v; want none", got)
		}
		w.mustSendCommand(w.nodes[0], "SENTINEL", "SET", "m", "auth-pass", "right")
		w.until("all votes are withdrawn", 30*time.Second, func() bool { return len(w.master(w.nodes[0]).Votes) == 0 })
		w.advance(15 * time.Second)
		w.instances[0].Crash()
		w.until("a failover", 5*time.Second, func() bool { return w.master(w.nodes[0]).Address != address(1) })
		w.instances[0].Restart(false)
		w.converge(time.Minute)
	})
}

// A node that was down for minutes catches up within 1.5 s of its return, and counts toward a
// majority again.
func TestReturningNodeCatchesUp(t *testing.T) {
	tier.LongOnly(t)
	for _, away := range []time.Duration{45 * time.Second, 4 * time.Minute} {
		threeNodes(t, func(t *testing.T, w *harness) {
			leader := w.leader()
			one, other := w.others(leader)[0], w.others(leader)[1]
			one.crash()
			w.advance(time.Second)
			w.mustSendCommand(leader, "SENTINEL", "SET", "m", "parallel-syncs", "2")
			w.advanceCoarsely(away)
			one.start()
			w.until("the node has caught up", 1500*time.Millisecond, func() bool {
				return one.State().Index() >= leader.State().Index()
			})
			other.crash()
			began := time.Now()
			w.mustSendCommand(leader, "SENTINEL", "SET", "m", "parallel-syncs", "3")
			if took := time.Since(began); took > time.Second {
				t.Errorf("away for %s: a change took %s; want at most %v", away, took, time.Second)
			}
			other.start()
			w.converge(time.Minute)
		})
	}
}

// If a frozen old master returns while the current master is down, it is not promoted within
// failover-timeout. Promoting it would undo a committed failover and lose the writes made since.
func TestReturningOldMasterIsNotPromoted(t *testing.T) {
	tier.Extended(t)
	threeNodes(t, func(t *testing.T, w *harness) {
		failOver := func(down func(*fakeredis.Instance)) (from, to *fakeredis.Instance) {
			t.Helper()
			from = w.redis.Instance(w.master(w.nodes[0]).Address)
			down(from)
			w.until("a failover", 5*time.Second, func() bool { return w.master(w.nodes[0]).Address != from.Addr() })
			to = w.redis.Instance(w.master(w.nodes[0]).Address)
			to.SetWriteRate(100)
			return from, to
		}
		first, _ := failOver((*fakeredis.Instance).Crash)
		first.Restart(false)
		w.converge(time.Minute)
		w.advance(15 * time.Second)
		frozen, present := failOver((*fakeredis.Instance).Hang)
		w.advance(10 * time.Second)
		for _, in := range w.instances {
			if in != frozen {
				in.Crash()
			}
		}
		w.advance(2 * downAfter)
		frozen.Resume()
		w.advanceCoarsely(40 * time.Second) // Stay within the 60 s failover-timeout.
		if m := w.master(w.nodes[0]); m.Address != present.Addr() {
			t.Fatalf("%s is the master, which was replaced by %s:\n%s", m.Address, present.Addr(), w.describe())
		}
		present.Restart(false)
		w.until("the master is up", 10*time.Second, func() bool {
			return len(w.master(w.nodes[0]).VotesAgainst(present.Addr())) == 0
		})
		for _, in := range w.instances {
			if in != frozen && in != present {
				in.Restart(false)
			}
		}
		w.discardOldMaster(frozen)
		w.converge(time.Minute)
		if m := w.master(w.nodes[0]); m.Address != present.Addr() {
			t.Errorf("%s is the master in the end, want %s:\n%s", m.Address, present.Addr(), w.describe())
		}
	})
}
