package executor

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The leader dies at each point of a switchover. The next leader finishes it or rolls it back, and
// none of the old master's data is lost.
func TestNewLeaderResumesSwitchoverAtEveryFailpoint(t *testing.T) {
	for _, target := range []procedure.Point{
		procedure.BeforeFence, procedure.AfterFence, procedure.BeforePause, procedure.AfterPause,
		procedure.BeforeStepDown, procedure.AfterStepDown, procedure.AfterCheck, procedure.BeforePromote,
		procedure.AfterPromote, procedure.BeforeSwitch, procedure.AfterSwitch, procedure.BeforeRecord,
		procedure.AfterRecord, procedure.BeforeMove, procedure.AfterMove, procedure.BeforeSave, procedure.AfterSave,
		procedure.BeforeRepoint, procedure.AfterRepoint, procedure.BeforeEnd,
	} {
		t.Run(string(target), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2)
				all[0].Write(500)
				var armed, fired atomic.Bool
				died := make(chan struct{})
				var end context.CancelFunc
				end = w.lead("a", func(p procedure.Point) {
					if p != target || !armed.Load() || !fired.CompareAndSwap(false, true) {
						return
					}
					w.depose()
					end()
					close(died)
				})
				w.pass(6 * time.Second)
				armed.Store(true)
				w.running.Go(func() {
					select {
					case <-died:
					case <-w.ctx.Done():
						return
					}
					<-time.After(800 * time.Millisecond) // the election
					w.lead("b", nil)
				})
				before := all[0].State().Offset
				w.mustOrder("a", addr(2))
				w.until("fired", 10*time.Second, fired.Load)
				w.until("converged", 20*time.Second, func() bool { return w.converged() })
				s := w.net.Instance(w.master().Address).State()
				if masters(all) != 1 || s.Offset < before || s.Paused || w.master().Hold != nil {
					t.Errorf("got %+v; want one master, unpaused, with all its data, and no hold\n%s", s, w.describe())
				}
				w.checkEpochs(t)
			})
		})
	}
}

// The leader and the old master are lost after the candidate is promoted but before the switch is
// committed. The candidate has all acknowledged writes and the other replica may not, so the next
// leader completes the switchover.
func TestSwitchoverCompletesIfLeaderAndOldMasterDie(t *testing.T) {
	// before and after the nodes vote it down
	for _, pause := range []time.Duration{0, 5 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2)
				var fired atomic.Bool
				died := make(chan struct{})
				var end context.CancelFunc
				end = w.lead("a", func(p procedure.Point) {
					if p != procedure.AfterPromote || !fired.CompareAndSwap(false, true) {
						return
					}
					all[0].Crash()
					w.depose()
					end()
					close(died)
				})
				w.pass(6 * time.Second)
				w.running.Go(func() {
					select {
					case <-died:
					case <-w.ctx.Done():
						return
					}
					<-time.After(pause)
					w.lead("b", nil)
				})
				w.mustOrder("a", addr(2))
				w.until("switched", 20*time.Second, func() bool { return w.master().Address != addr(1) })
				all[0].Restart(false)
				w.until("converged", 30*time.Second, w.converged)
				if f := w.last(); w.master().Address != addr(2) || f.Kind != raftfsm.KindPlanned || !f.Switched ||
					masters(all) != 1 {
					t.Errorf(
						"got %+v; want a planned failover to the second instance that switched, and one master\n%s",
						f, w.describe(),
					)
				}
			})
		})
	}
}

// The leader is lost after the candidate is promoted. The next leader still disconnects the old
// master's clients.
func TestNextLeaderDisconnectsClientsOfOldMaster(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		var fired atomic.Bool
		var end context.CancelFunc
		end = w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterPromote && fired.CompareAndSwap(false, true) {
				w.depose()
				end()
			}
		})
		w.pass(6 * time.Second)
		w.named(addr(1), "app")
		w.mustOrder("a", addr(2))
		w.until("fired", 10*time.Second, fired.Load)
		w.pass(800 * time.Millisecond)
		w.lead("b", nil)
		w.until("converged", 20*time.Second, func() bool { return w.master().Address == addr(2) && w.converged() })
		if !slices.Contains(stepNames(w.last()), "move") || slices.Contains(all[0].Clients(), "app") {
			t.Errorf("steps %v, clients %v; want a step that moves clients, and none left", stepNames(w.last()),
				all[0].Clients())
		}
	})
}

// When a switchover is retried, its master has a new replication ID. The leader dies after it has
// promoted the candidate, and the next leader still recognizes which history the candidate
// continues.
func TestNewLeaderCompletesRetriedSwitchover(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		all[0].SetVersion("6.0.16")
		var tries atomic.Int32
		died := make(chan struct{})
		var end context.CancelFunc
		end = w.lead("a", func(p procedure.Point) {
			switch {
			case p == procedure.BeforeStepDown && tries.Add(1) == 1:
				all[1].SetLag(100)
				all[0].Write(100)
			case p == procedure.AfterStepDown:
				all[1].SetLag(0)
			case p == procedure.AfterPromote:
				w.depose()
				end()
				close(died)
			}
		})
		w.pass(6 * time.Second)
		w.mustOrder("a", addr(2))
		<-died
		w.pass(800 * time.Millisecond) // the election
		w.lead("b", nil)
		w.until("ended", 20*time.Second, func() bool { return w.master().Failover == nil })
		w.pass(10 * time.Second)
		if f := w.last(); tries.Load() != 2 || !f.Switched || masters(all) != 1 || w.master().Hold != nil {
			t.Errorf("tried %d times, end reason %s; want two tries, a switch, one master and no hold\n%s",
				tries.Load(), f.EndReason, w.describe())
		}
	})
}
