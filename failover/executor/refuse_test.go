package executor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

var errNoRoute = errors.New("no route to host")

// Every candidate refuses REPLICAOF for ten minutes. The log must not fill up with epochs.
func TestFailoversBackOffIfEveryCandidateRefuses(t *testing.T) {
	tier.Extended(t)
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(11 * time.Second)
		all[1].Deny("replicaof", "slaveof")
		all[2].Deny("replicaof", "slaveof")
		all[0].Crash()
		w.pass(10 * time.Minute)
		if n := w.begins(); n < 10 || n > 100 {
			t.Errorf("got %d failovers in ten minutes; want at least 10 and at most 100", n)
		}
		for _, f := range w.master().History {
			if len(f.Reason) > 300 {
				t.Fatalf("a reason of %d bytes: %s; want at most 300", len(f.Reason), f.Reason)
			}
		}
		all[2].Deny()
		w.until("switched", 2*time.Minute, func() bool { return w.master().Address == addr(3) })
	})
}

func TestTinyFailoverTimeoutFailsOver(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "failover-timeout", "3")
		w.lead("a", nil)
		w.pass(11 * time.Second)
		all[0].Crash()
		w.until("converged", 30*time.Second, w.converged)
		if n := w.begins(); n != 1 {
			t.Errorf("got %d failovers; want 1", n)
		}
	})
}

// Every node is killed just after voting. When the nodes return an hour later, the master stalls
// for 4 s of the allowed 30 s. No node has seen it down since, so no node renews its old vote.
func TestOldVotesDoNotFailOverABrieflyStalledMaster(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "down-after-milliseconds", "30000")
		var fired atomic.Bool
		var end context.CancelFunc
		end = w.lead("a", func(p procedure.Point) {
			if p == procedure.BeforeBegin && fired.CompareAndSwap(false, true) {
				w.depose()
				end()
				for _, id := range []string{"a", "b", "c"} {
					w.kill(id)
				}
			}
		})
		w.pass(40 * time.Second)
		all[0].Hang()
		w.until("killed", 50*time.Second, fired.Load)
		all[0].Resume()
		w.pass(time.Hour)
		all[0].Hang()
		for _, id := range []string{"a", "b", "c"} {
			w.start(id)
		}
		w.lead("b", nil)
		w.pass(4 * time.Second)
		all[0].Resume()
		w.pass(time.Minute)
		if m := w.master(); m.Address != addr(1) || w.begins() != 0 || len(w.commands()) != 0 {
			t.Errorf("master %s, %d failovers, %v; want master %v, no failover and no command", m.Address, w.begins(),
				w.commands(), addr(1))
		}
	})
}

// A replica is moved to another group by mistake, and syncs there. The master hangs just as the
// replica is brought back.
func TestDataOfAnotherGroupIsNotPromoted(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		foreign := w.net.Add(addr(9).String())
		foreign.Write(5_000_000)
		var fired, armed atomic.Bool
		w.lead("a", func(p procedure.Point) {
			if p == procedure.BeforeRepoint && armed.Load() && fired.CompareAndSwap(false, true) {
				all[0].Hang()
			}
		})
		w.pass(16 * time.Second)
		armed.Store(true)
		w.replicaOfManually(all[2], addr(9).Host, "6379")
		w.until("switched", 30*time.Second, func() bool { return w.master().Address != addr(1) })
		if !fired.Load() || w.master().Address != addr(2) {
			t.Errorf("hung %t, master %s; want it to have hung, and %s the master", fired.Load(),
				w.master().Address, addr(2))
		}
	})
}

// One voter is dead, and the other does not take over leadership. It is asked again after a while,
// but not constantly.
func TestFailedLeadershipTransferIsRetried(t *testing.T) {
	tier.Extended(t)
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1)
		w.lead("b", nil)
		w.pass(11 * time.Second)
		w.kill("a")
		w.mu.Lock()
		w.unelectable["c"] = true
		w.mu.Unlock()
		w.net.Drop("b", addr(2))
		w.pass(4 * time.Second)
		all[0].Crash()
		w.pass(5 * time.Minute)
		if got := w.offered(); len(got) < 4 || len(got) > 5 || slices.Contains(got, "a") {
			t.Errorf("offered to %v in 5 minutes; want it offered to c once a minute", got)
		}
		w.mu.Lock()
		w.unelectable["c"] = false
		w.mu.Unlock()
		w.until("it is taken over", transferRetryDelay+10*time.Second, func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.leader == ""
		})
	})
}

// The connection to the candidate is opened while the master is merely unresponsive, and a failure
// to open it does no harm.
func TestCandidateConnectionIsOpenedInAdvance(t *testing.T) {
	for _, fails := range []int32{0, 1, 100} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(2)
			all[2].SetPriority(200)
			w.lead("a", nil)
			w.pass(11 * time.Second)
			var dials atomic.Int32
			w.onDial(func(_ context.Context, a raftfsm.Addr) error {
				if n := dials.Add(1); n <= fails && !w.master().IsODown() {
					return errNoRoute
				}
				return nil
			})
			all[0].Hang()
			w.pass(900 * time.Millisecond)
			if len(w.master().Votes) != 0 || dials.Load() == 0 || dials.Load() > 10 {
				t.Errorf("got %d votes, %d dials; want no vote, and 1 to 10 dials", len(w.master().Votes), dials.Load())
			}
			w.until("switched", 3*time.Second, func() bool { return w.master().Address == addr(2) })
			f := w.master().Failover
			if took := f.SwitchedAtMs - f.ODownAtMs; took > 30 || w.begins() != 1 {
				t.Errorf("got %d ms, %d failovers; want at most 30 and one failover", took, w.begins())
			}
		})
	}
}

// named opens a connection to an instance with the given client name.
func (w *harness) named(a raftfsm.Addr, name string) {
	w.t.Helper()
	d := redisconn.Dialer{DialContext: w.net.From("elsewhere")}
	c, err := d.Dial(w.ctx, redisconn.Target{Addr: a}, name)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = c.Close() })
}

// Two clusters monitor one instance. The terms of one cluster mean nothing to the other.
func TestLockoutIgnoresConnectionsOfOtherClusters(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		id := w.nodes["a"].State().Cluster().ID
		theirs, ours := controlPrefix+"n:0:others", controlPrefix+"n:0:"+id[:min(len(id), 8)]
		var early atomic.Bool
		w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterBegin && !slices.Contains(all[1].Clients(), ours) {
				early.Store(true)
			}
		})
		w.pass(11 * time.Second)
		w.named(addr(2), theirs)
		w.named(addr(2), ours)
		all[2].SetPriority(200)
		w.pass(11 * time.Second)
		all[0].Crash()
		w.until("switched", 5*time.Second, func() bool { return w.master().Address == addr(2) })
		if got := strings.Join(all[1].Clients(), " "); !strings.Contains(got, theirs) || strings.Contains(got, ours) {
			t.Errorf("remaining connections: %s; want only %s", got, theirs)
		}
		if early.Load() {
			t.Error("a connection was killed before this leadership was confirmed")
		}
	})
}

// The connection that was opened in advance is broken when it is needed. Another one is dialled
// immediately, and no failure is counted against the candidate.
func TestBrokenPreparedConnectionIsRedialledImmediately(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1)
		w.lead("a", func(p procedure.Point) {
			if p == procedure.BeforeBegin {
				w.cutControl(addr(2))
			}
		})
		w.pass(11 * time.Second)
		all[0].Crash()
		w.until("switched", 5*time.Second, func() bool { return w.master().Address == addr(2) })
		const firstBackoffMs = 10
		if f := w.master().Failover; f.SwitchedAtMs-f.ODownAtMs >= firstBackoffMs {
			t.Errorf("from objectively down to the switch: %d ms; want less than %v", f.SwitchedAtMs-f.ODownAtMs,
				firstBackoffMs)
		}
	})
}

// cutControl closes the control connections at an instance.
func (w *harness) cutControl(a raftfsm.Addr) {
	d := redisconn.Dialer{DialContext: w.net.From("elsewhere")}
	c, err := d.Dial(w.ctx, redisconn.Target{Addr: a}, "")
	if err != nil {
		w.t.Error(err)
		return
	}
	defer func() { _ = c.Close() }()
	ids, err := c.ControlClients(w.ctx, controlPrefix)
	if err != nil || len(ids) == 0 {
		w.t.Errorf("control connections %v, %v; want one or more, and no error", ids, err)
	}
	for id := range ids {
		if err := c.KillClient(w.ctx, id); err != nil {
			w.t.Error(err)
		}
	}
}

// An aborted failover stays open while its candidate is reachable and an earlier leader may still
// be connected to it.
func TestAbortedFailoverWaitsForTheLockout(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1)
		w.disableLending()
		var blocked, fired atomic.Bool
		w.onDial(func(_ context.Context, a raftfsm.Addr) error {
			if a == addr(2) && blocked.Load() {
				return errNoRoute
			}
			return nil
		})
		end := w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterBegin && fired.CompareAndSwap(false, true) {
				blocked.Store(true)
				w.depose()
			}
		})
		w.pass(6 * time.Second)
		all[0].Hang()
		w.until("begun", 5*time.Second, fired.Load)
		end()
		w.lead("b", nil)
		all[0].Resume()
		w.pass(5 * time.Second)
		if m := w.master(); m.IsODown() || m.Failover == nil {
			t.Fatalf("objectively down %t, failover %+v; want not objectively down and a failover",
				m.IsODown(), m.Failover)
		}
		blocked.Store(false)
		w.until("closed", 5*time.Second, func() bool { return w.master().Failover == nil })
		if w.last().Outcome != raftfsm.OutcomeAborted || w.master().Address != addr(1) {
			t.Errorf("got %+v; want the failover aborted, and %s still the master", w.last(), addr(1))
		}
	})
}

// An extended pause does not end at its original expiry.
func TestTimedPauseExpiresWithOneLogEntry(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		w.redis(1)
		w.lead("a", nil)
		until := time.Now().Add(time.Minute).UnixMilli()
		w.must(&raftlogv1.Command{
			Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "r", UntilMs: until}},
		})
		w.until("resumed", 62*time.Second, func() bool { return w.master().Pause == nil })
		if n := w.count(func(c *raftlogv1.Command) bool { return c.GetResume().GetUntilMs() == until }); n != 1 {
			t.Errorf("%d log entries have the expiry; want 1", n)
		}
	})
}

// The votes are not renewed yet, and the candidate cannot be dialled. Once both are fixed, the
// candidate is still the first choice.
func TestFailedPreparationDoesNotPenalizeTheCandidate(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.disableLending()
		all[2].SetPriority(200)
		w.lead("a", nil)
		w.pass(11 * time.Second)
		silence := func(on bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.silent["b"], w.silent["c"] = on, on
		}
		silence(true)
		w.onDial(func(context.Context, raftfsm.Addr) error { return errNoRoute })
		all[0].Crash()
		w.until("objectively down", 3*time.Second, func() bool { return w.master().IsODown() })
		w.pass(time.Second)
		w.onDial(nil)
		silence(false)
		w.until("switched", time.Second, func() bool { return w.master().Address != addr(1) })
		if w.master().Address != addr(2) || w.begins() != 1 {
			t.Errorf("got %s after %d failovers; want %s after one", w.master().Address, w.begins(), addr(2))
		}
	})
}

// A leader freezes just before it commits a step. When it resumes, the failover is still open and
// another node leads.
func TestDeposedLeadersDecisionIsNotCommitted(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		for _, r := range all[1:] {
			r.SetLinkDelay(20*time.Second, 0) // keeps the failover open
		}
		frozen, thaw := make(chan struct{}), make(chan struct{})
		var fired atomic.Bool
		w.setDeadline(time.Hour)
		end := w.lead("a", func(p procedure.Point) {
			if p == procedure.BeforeRecord && fired.CompareAndSwap(false, true) {
				close(frozen)
				<-thaw
			}
		})
		defer end()
		w.pass(6 * time.Second)
		all[0].Crash()
		w.until("frozen", 5*time.Second, fired.Load)
		w.lead("b", nil)
		before := w.decidedBy("a")
		close(thaw)
		w.pass(3 * time.Second)
		if w.master().Failover == nil {
			t.Fatal("the failover is closed")
		}
		if n := w.decidedBy("a") - before; n != 0 {
			t.Errorf("%d decisions of the old leader were committed", n)
		}
	})
}

// Nothing reports that an instance accepts REPLICAOF again, so the group must not count as settled
// while it waits for a retry. The durations cover all phases of the scan of settled groups.
func TestRefusedRepointIsRetried(t *testing.T) {
	for _, refusal := range []time.Duration{30 * time.Second, 50 * time.Second, 70 * time.Second} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(2)
			w.lead("a", nil)
			w.pass(20 * time.Second)
			all[2].Deny("replicaof", "slaveof")
			all[2].Replicate(all[1].Addr())
			w.pass(refusal)
			if w.converged() {
				t.Fatal("the replica was repointed although it refuses the command")
			}
			all[2].Deny()
			w.until("repointed", 16*time.Second, w.converged)
		})
	}
}
