package executor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// order begins a switchover to an instance, through the given leader.
func (w *harness) order(id string, to raftfsm.Addr, wait time.Duration) (raftfsm.Result, error) {
	w.t.Helper()
	return w.orders(id).Begin(w.ctx, w.planned(to, wait))
}

// orders returns the executor through which an operator's request reaches the given leader.
func (w *harness) orders(id string) *Executor {
	w.t.Helper()
	w.mu.Lock()
	o := &leadership{member: w.nodes[id], term: w.term}
	w.mu.Unlock()
	e, err := New(Options{
		Cluster: o, Fleet: o.fleet, Log: w.log, Dial: noDial, LookupHost: w.lookUp,
		VotersReaching: w.votersReaching,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return e
}

func (w *harness) planned(to raftfsm.Addr, wait time.Duration) failover.Order {
	return failover.Order{
		Master: "m", To: to, Kind: raftfsm.KindPlanned, MaxWait: wait,
		OperationID: fmt.Sprint("op", w.begins()), Actor: "ann",
	}
}

func (w *harness) mustOrder(id string, to raftfsm.Addr) {
	w.t.Helper()
	if _, err := w.order(id, to, 5*time.Second); err != nil {
		w.t.Fatal(err)
	}
}

// masters counts the running instances that have the master role.
func masters(all []*fakeredis.Instance) (n int) {
	for _, i := range all {
		if s := i.State(); s.Running && s.Master {
			n++
		}
	}
	return n
}

func TestSwitchoverRunsStepsInOrderWithoutDataLoss(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		all[0].SetWriteRate(100_000)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		w.named(addr(1), "app")
		w.mustOrder("a", addr(3))
		w.until("converged", 10*time.Second, func() bool { return w.master().Address == addr(3) && w.converged() })
		f := w.last()
		if f.Kind != raftfsm.KindPlanned || f.Outcome != raftfsm.OutcomeCompleted || f.Actor != "ann" {
			t.Errorf("got %+v; want a planned failover by ann that completed", f)
		}
		want := []string{
			"fence", "pause", "level", "step-down", "check", "promote", "switch", "move", "save", "repoint", "repoint",
		}
		if got := stepNames(f); !slices.Equal(got, want) {
			t.Errorf("steps %v, want %v", got, want)
		}
		if f.Loss != (raftfsm.Loss{Kind: raftfsm.LossExact}) {
			t.Errorf("lost %+v; want %v", f.Loss, raftfsm.Loss{Kind: raftfsm.LossExact})
		}
		if old := all[0].State(); old.Paused || old.Saved != addr(3) || slices.Contains(all[0].Clients(), "app") {
			t.Errorf(
				"the old master: %+v, clients %v; want it neither paused nor with clients, and saved as a replica of %s",
				old,
				all[0].Clients(),
				addr(3),
			)
		}
		if now := all[2].State(); now.Saved != (raftfsm.Addr{}) {
			t.Errorf("the new master's configuration has replicaof %s; want none", now.Saved)
		}
	})
}

// A node that does not know of the switch yet sends clients back to the old master. They are
// disconnected again.
func TestClientsSentBackToOldMasterAreDisconnectedAgain(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		lag := func(ids ...string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.behind = ids
		}
		lag("c")
		w.mustOrder("a", addr(3))
		w.until("the clients are disconnected", 10*time.Second, func() bool {
			f := w.master().Failover
			return f != nil && slices.Contains(stepNames(f), "repoint")
		})
		w.named(addr(1), "app")
		w.pass(time.Second)
		if w.master().Failover == nil || !slices.Contains(all[0].Clients(), "app") {
			t.Fatal("the failover ended, or the client was disconnected, while a node still returns the old master")
		}
		lag()
		w.until("the failover has ended", 10*time.Second, func() bool { return w.master().Failover == nil })
		if slices.Contains(all[0].Clients(), "app") {
			t.Error("a client is still connected to the old master")
		}
	})
}

// A dry run returns the failover that a request would commit, or the same refusal, and commits
// nothing.
func TestSwitchoverDryRunCommitsNothing(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		f, err := w.orders("a").DryRun(w.ctx, w.planned(addr(3), 5*time.Second))
		if err != nil || f.Kind != raftfsm.KindPlanned || f.From != addr(1) || f.To != addr(3) || f.MaxWaitMs != 5000 ||
			len(f.Candidates) != 2 {
			t.Errorf(
				"got %+v, %v; want a planned failover from %s to %s, with a wait of 5000 ms at most, two candidates and no error",
				f,
				err,
				addr(1),
				addr(3),
			)
		}
		all[2].CutLink(true)
		w.pass(time.Second)
		for _, dryRun := range []bool{true, false} {
			if dryRun {
				_, err = w.orders("a").DryRun(w.ctx, w.planned(addr(3), 5*time.Second))
			} else {
				_, err = w.order("a", addr(3), 5*time.Second)
			}
			if r, ok := errors.AsType[raftfsm.Refusal](err); !ok || r.Code != raftfsm.BadCandidate ||
				!strings.Contains(r.Detail, "link") {
				t.Errorf("dry run %t: %v; want code %v and a detail about the link", dryRun, err, raftfsm.BadCandidate)
			}
		}
		if w.begins() != 0 {
			t.Errorf("want no failover; got\n%s", w.describe())
		}
	})
}

// Before Redis 6.2, writes cannot be paused. If the candidate misses a write that arrives as the
// old master steps down, the handover is tried once more. If that happens again, it is rolled back.
func TestSwitchoverWithoutWritePauseIsRetriedOnce(t *testing.T) {
	for _, times := range []int32{1, 2} {
		t.Run(fmt.Sprint(times), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(1)
				all[0].SetVersion("6.0.16")
				var handovers atomic.Int32
				w.lead("a", func(p procedure.Point) {
					switch {
					case p == procedure.BeforeStepDown && handovers.Add(1) <= times:
						all[1].SetLag(100)
						all[0].Write(100)
					case p == procedure.AfterStepDown: // the link is gone by now
						all[1].SetLag(0)
					}
				})
				w.pass(6 * time.Second)
				w.mustOrder("a", addr(2))
				w.until("ended", 10*time.Second, func() bool {
					return w.master().Failover == nil && handovers.Load() > 0
				})
				f := w.last()
				if f.Switched != (times == 1) || handovers.Load() != 2 {
					t.Errorf("tried %d times: %v, %s; want two tries, and a switch: %t", handovers.Load(), f.Outcome,
						f.EndReason, times == 1)
				}
				if !f.Switched && !strings.Contains(f.EndReason, "Redis before 6.2") {
					t.Errorf("got the end reason %s; want it to mention Redis before 6.2", f.EndReason)
				}
				if f.Switched && f.Loss != (raftfsm.Loss{Kind: raftfsm.LossExact}) {
					t.Errorf("lost %+v; want an exact loss of 0", f.Loss)
				}
				w.until("converged", 30*time.Second, w.converged)
				if masters(all) != 1 {
					t.Errorf("want one master; got\n%s", w.describe())
				}
				// After a gap, an instance that restarts from an older RDB file would look
				// diverged, and might be quarantined.
				for i, l := 1, w.master().Lineage; f.Switched && i < len(l); i++ {
					if l[i].Parent.ReplID != l[i-1].ReplID {
						t.Errorf("the lineage has a gap before branch %d: %+v", i, l)
					}
				}
			})
		})
	}
}

// The old master dies at each step. If it has not stepped down yet, only a failover can replace it,
// and one does.
func TestMasterIsReplacedIfItDiesDuringASwitchover(t *testing.T) {
	for _, target := range []procedure.Point{
		procedure.BeforePause, procedure.AfterPause, procedure.BeforeStepDown, procedure.AfterStepDown,
		procedure.AfterCheck, procedure.AfterPromote, procedure.AfterSwitch, procedure.BeforeMove,
	} {
		for _, freeze := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, frozen %v", target, freeze), func(t *testing.T) {
				play(t, func(t *testing.T, w *harness) {
					all := w.redis(2)
					var fired atomic.Bool
					w.lead("a", func(p procedure.Point) {
						if p != target || !fired.CompareAndSwap(false, true) {
							return
						}
						if freeze {
							all[0].Hang()
						} else {
							all[0].Crash()
						}
					})
					w.pass(6 * time.Second)
					w.mustOrder("a", addr(2))
					w.until("another master", 20*time.Second, func() bool {
						s := w.net.Instance(w.master().Address).State()
						return fired.Load() && w.master().Address != addr(1) && s.Master
					})
					if freeze {
						all[0].Resume()
					} else {
						all[0].Restart(false)
					}
					w.until("converged", 60*time.Second, w.converged)
					if masters(all) != 1 {
						t.Errorf("want one master; got\n%s", w.describe())
					}
				})
			})
		}
	}
}

// A master that only the leader can reach hands over, and nothing is lost.
func TestAutomaticFailoverOfResponsiveMasterLosesNothing(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		all[0].SetWriteRate(100_000)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		for _, id := range []string{"b", "c"} {
			w.net.Drop(id, addr(1))
		}
		w.until("switched", 10*time.Second, func() bool { return w.master().Address != addr(1) })
		for _, id := range []string{"b", "c"} {
			w.net.Heal(id, addr(1))
		}
		w.until("converged", 30*time.Second, w.converged)
		f := w.last()
		if f.Kind != raftfsm.KindAutomatic || f.Loss != (raftfsm.Loss{Kind: raftfsm.LossExact}) ||
			!slices.Contains(stepNames(f), "check") {
			t.Errorf("steps %v, loss %+v; want a check among the steps, and an exact loss of 0",
				stepNames(f), f.Loss)
		}
		if all[0].State().Master || all[0].State().Paused {
			t.Errorf("got %+v; want a replica that is not paused", all[0].State())
		}
	})
}

// A master that cannot pause writes hands over, and the candidate misses one write. That loss is
// counted.
func TestWriteJustBeforeDemotionIsCountedAsLost(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1)
		all[0].SetVersion("6.0.16")
		w.lead("a", func(p procedure.Point) {
			if p == procedure.BeforeStepDown {
				all[1].SetLag(100)
				all[0].Write(100)
			}
			if p == procedure.AfterStepDown { // the link is gone by now
				all[1].SetLag(0)
			}
		})
		w.pass(6 * time.Second)
		for _, id := range []string{"b", "c"} {
			w.net.Drop(id, addr(1))
		}
		w.until("switched", 10*time.Second, func() bool { return w.master().Address != addr(1) })
		for _, id := range []string{"b", "c"} {
			w.net.Heal(id, addr(1))
		}
		w.until("converged", 30*time.Second, w.converged)
		if f := w.last(); f.Loss != (raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 100}) {
			t.Errorf("steps %v, lost %+v; want at least 100 bytes", stepNames(f), f.Loss)
		}
	})
}

// A master that cannot pause writes steps down only for a candidate that keeps up, because a
// lagging one would force it into a full resync.
func TestSwitchoverWithoutWritePauseRejectsLaggingCandidate(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1)
		all[0].Deny("client|pause")
		w.lead("a", func(p procedure.Point) {
			if p == procedure.BeforePause {
				all[1].SetLag(100_000)
				all[0].Write(100_000)
			}
		})
		w.pass(6 * time.Second)
		w.mustOrder("a", addr(2))
		w.until("ended", 10*time.Second, func() bool { return w.master().Failover == nil && w.begins() == 1 })
		if f := w.last(); f.Switched ||
			!strings.HasPrefix(f.EndReason, "candidate "+addr(2).String()+" has only reached offset") ||
			!all[0].State().Master {
			t.Errorf("got %+v; want no switch, because the candidate lags, and the old master not demoted", f)
		}
	})
}
