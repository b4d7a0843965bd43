package executor

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// An obstacle is either found before writes are paused or causes a rollback. In the end, the old
// master is still the master.
func TestSwitchoverIsRolledBack(t *testing.T) {
	for _, c := range []struct {
		name      string
		at        procedure.Point
		do        func(all []*fakeredis.Instance)
		heal      func(all []*fakeredis.Instance)
		limit     time.Duration // the longest allowed time without writes
		endReason string
	}{
		{"the candidate does not catch up", procedure.BeforePause, func(all []*fakeredis.Instance) {
			all[1].SetLag(10)
			all[0].Write(100)
		}, func(all []*fakeredis.Instance) { all[1].SetLag(0) }, 1500 * time.Millisecond, addr(2).String()},
		{"the candidate freezes before the pause", procedure.BeforePause, func(all []*fakeredis.Instance) {
			all[1].Hang()
		}, func(all []*fakeredis.Instance) { all[1].Resume() }, 1500 * time.Millisecond, addr(2).String()},
		{"the candidate freezes after the step-down", procedure.AfterStepDown, func(all []*fakeredis.Instance) {
			all[1].Hang()
		}, func(all []*fakeredis.Instance) { all[1].Resume() }, 3 * time.Second, addr(2).String()},
		{"the candidate dies after the step-down", procedure.AfterStepDown, func(all []*fakeredis.Instance) {
			all[1].Crash()
		}, func(all []*fakeredis.Instance) { all[1].Restart(false) }, 3 * time.Second, addr(2).String()},
		{
			"the leader stalls until the pause has expired, and the candidate lags",
			procedure.BeforeStepDown, func(all []*fakeredis.Instance) {
				all[1].SetLag(10)
				time.Sleep(2 * time.Second)
			}, func(all []*fakeredis.Instance) { all[1].SetLag(0) }, 3 * time.Second, "has almost expired",
		},
		{"the candidate refuses", procedure.BeforePromote, func(all []*fakeredis.Instance) {
			all[1].Deny("replicaof", "slaveof")
		}, func(all []*fakeredis.Instance) { all[1].Deny() }, 3 * time.Second, addr(2).String()},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(1)
				all[0].SetWriteRate(100_000)
				var fired atomic.Bool
				w.lead("a", func(p procedure.Point) {
					if p == c.at && fired.CompareAndSwap(false, true) {
						c.do(all)
					}
				})
				w.pass(6 * time.Second)
				w.mustOrder("a", addr(2))
				w.until("ended", 10*time.Second, func() bool { return w.master().Failover == nil && fired.Load() })
				w.until("writable again", c.limit, func() bool { s := all[0].State(); return s.Master && !s.Paused })
				f := w.last()
				if f.Outcome != raftfsm.OutcomeAborted || f.Switched || !strings.Contains(f.EndReason, c.endReason) {
					t.Errorf("got %v: %s; want it aborted without a switch, and %q in the reason", f.Outcome,
						f.EndReason, c.endReason)
				}
				// A master that stepped down may have begun to resync from the candidate.
				if stepped := c.at == procedure.AfterStepDown ||
					c.at == procedure.BeforePromote; (f.Loss.Kind == raftfsm.LossUnknown) != stepped || f.Loss.Kind == 0 {
					t.Errorf("%s: lost %v; want an unknown loss once the master had stepped down, and only then",
						f.EndReason, f.Loss.Kind)
				}
				c.heal(all)
				w.until("converged", 30*time.Second, w.converged)
				if w.master().Address != addr(1) || masters(all) != 1 {
					t.Errorf("want the old master as the only master; got\n%s", w.describe())
				}
			})
		})
	}
}

// The group is removed after its old master has stepped down for a candidate that does not respond.
// The old master is promoted again, although it is no longer monitored.
func TestSwitchoverIsRolledBackIfGroupIsRemoved(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1)
		var fired atomic.Bool
		w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterStepDown && !fired.Load() {
				all[1].Hang()
				w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
				fired.Store(true)
			}
		})
		w.pass(6 * time.Second)
		w.mustOrder("a", addr(2))
		w.until("removed", 5*time.Second, fired.Load)
		w.until("a master again", 5*time.Second, func() bool { return all[0].State().Master })
		all[1].Resume()
	})
}

// A master steps down for the candidate of an automatic failover. The candidate then does not
// respond, and the votes are withdrawn. The old master is promoted again immediately.
func TestDemotedMasterIsRestoredIfCandidateHangs(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1, "down-after-milliseconds", "30000")
		var once sync.Once
		var down atomic.Bool
		w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterStepDown {
				once.Do(func() {
					all[1].Hang()
					for _, id := range []string{"b", "c"} {
						w.net.Heal(id, addr(1))
					}
					down.Store(true)
				})
			}
		})
		w.pass(6 * time.Second)
		for _, id := range []string{"b", "c"} {
			w.net.Drop(id, addr(1))
		}
		w.until("the master steps down", 60*time.Second, down.Load)
		w.until("a master again", 5*time.Second, func() bool { return all[0].State().Master })
		all[1].Resume()
		w.until("converged", 60*time.Second, w.converged)
		if w.master().Address != addr(1) || masters(all) != 1 {
			t.Errorf("want the old master as the only master; got\n%s", w.describe())
		}
	})
}

// A switchover is rolled back, and its old master accepts no second connection. It is still
// promoted again immediately.
func TestRollbackReusesConnectionAtMaxClients(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1)
		var began atomic.Pointer[time.Time]
		w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterStepDown {
				all[0].SetMaxClients(len(all[0].Clients()))
				all[1].Crash()
			}
			if p == procedure.BeforeRollback {
				began.Store(new(time.Now()))
			}
		})
		w.pass(6 * time.Second)
		w.mustOrder("a", addr(2))
		w.until("rolled back", 10*time.Second, func() bool { return began.Load() != nil && all[0].State().Master })
		if took := time.Since(*began.Load()); took > 50*time.Millisecond {
			t.Errorf("the rollback left the group without a master for %s; want at most 50ms", took)
		}
	})
}

// The leader is lost after it has committed a rollback, but before it has promoted the old master
// again, so there is no master. The next leader reads the old master immediately, and waits neither
// for down-after nor for the regular reading every 10 s.
func TestNextLeaderFinishesInterruptedRollback(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1, "down-after-milliseconds", "30000")
		var hung, fired atomic.Bool
		var end context.CancelFunc
		end = w.lead("a", func(p procedure.Point) {
			switch {
			case p == procedure.AfterStepDown && hung.CompareAndSwap(false, true):
				all[1].Hang()
			case p == procedure.AfterRollback && fired.CompareAndSwap(false, true):
				w.depose()
				end()
			}
		})
		w.pass(6 * time.Second)
		w.mustOrder("a", addr(2))
		w.until("fired", 10*time.Second, fired.Load)
		w.pass(800 * time.Millisecond)
		w.lead("b", nil)
		w.until("a master again", time.Second, func() bool { return all[0].State().Master })
		all[1].Resume()
		w.until("converged", 60*time.Second, w.converged)
		if w.master().Address != addr(1) || masters(all) != 1 || w.begins() != 1 {
			t.Errorf("want the old master as the only master, after one failover; got\n%s", w.describe())
		}
	})
}
