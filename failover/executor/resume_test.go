package executor

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// failoverPoints are the points of a crash failover whose old master returns while the failover is
// open.
var failoverPoints = []procedure.Point{
	procedure.BeforeBegin,
	procedure.AfterBegin,
	procedure.BeforeFence,
	procedure.AfterFence,
	procedure.BeforePromote,
	procedure.AfterPromote,
	procedure.BeforeSwitch,
	procedure.AfterSwitch,
	procedure.BeforeSave,
	procedure.AfterSave,
	procedure.BeforeRepoint,
	procedure.AfterRepoint,
	procedure.BeforeDemote,
	procedure.AfterDemote,
	procedure.BeforeRecord,
	procedure.AfterRecord,
	procedure.BeforeEnd,
	procedure.AfterEnd,
}

// crash causes a crash failover, after which the old master comes back as a master.
func (w *harness) crash(t *testing.T) {
	t.Helper()
	old := w.net.Instance(addr(1))
	for n := 2; n <= 3; n++ {
		w.net.Instance(addr(n)).SetLinkDelay(500*time.Millisecond, 0)
	}
	old.Crash()
	w.until("begun", 10*time.Second, func() bool { return w.begins() > 0 || w.leaderless() })
	w.pass(300 * time.Millisecond)
	if w.master().IsODown() {
		w.pass(3 * time.Second) // a restart now would abort the failover
	}
	old.Restart(false)
}

func (w *harness) leaderless() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leader == ""
}

// The leader dies at each point of a failover, and another continues from the replicated state
// alone.
func TestNewLeaderResumesFailoverAtEveryFailpoint(t *testing.T) {
	for _, target := range failoverPoints {
		t.Run(string(target), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				w.redis(2)
				var end context.CancelFunc
				died := make(chan struct{})
				var fired atomic.Bool
				end = w.lead("a", func(p procedure.Point) {
					if p != target || !fired.CompareAndSwap(false, true) {
						return
					}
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
					<-time.After(800 * time.Millisecond) // the election
					w.lead("b", nil)
				})
				w.crash(t)
				w.until("converged", 60*time.Second, func() bool {
					return fired.Load() && w.master().Address != addr(1) && w.converged()
				})
				if !fired.Load() {
					t.Fatal("the failpoint was never reached")
				}
				if m := w.master(); m.Hold != nil || m.Epoch == 0 {
					t.Errorf("hold %+v epoch %d; want no hold, and an epoch", m.Hold, m.Epoch)
				}
				w.checkEpochs(t)
			})
		})
	}
}

// The leader is frozen at each point, partitioned, replaced, and resumed after the failover.
// Nothing that it sends takes effect. It does not notice that its deadlines have passed, like a
// process that is stopped in the middle of a system call.
func TestStaleLeaderHarmsNothing(t *testing.T) {
	for _, target := range failoverPoints {
		t.Run(string(target), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				w.redis(2)
				w.freezeAt(t, target)
			})
		})
	}
}

// variantPoints returns the points for the variants of TestStaleLeaderHarmsNothing. By default
// these are the points just before an action, because a leader that is frozen there acts first when
// it resumes.
func variantPoints() []procedure.Point {
	return tier.Pick([]procedure.Point{
		procedure.BeforeBegin,
		procedure.BeforeFence,
		procedure.BeforePromote,
		procedure.BeforeSwitch,
		procedure.BeforeSave,
		procedure.BeforeRepoint,
		procedure.BeforeDemote,
		procedure.BeforeRecord,
		procedure.BeforeEnd,
	}, failoverPoints)
}

// The same test if no control connection can be opened, so that all commands use the probes'
// connections.
func TestStaleLeaderOnBorrowedConnectionsHarmsNothing(t *testing.T) {
	tier.Extended(t)
	for _, target := range variantPoints() {
		t.Run(string(target), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				w.redis(2)
				w.onDial(func(context.Context, raftfsm.Addr) error { return errNoRoute })
				w.freezeAt(t, target)
			})
		})
	}
}

// The same test if the connections of earlier leaders cannot be listed.
func TestStaleLeaderWithSentinelACLHarmsNothing(t *testing.T) {
	tier.Extended(t)
	for _, target := range variantPoints() {
		t.Run(string(target), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				w.restrict(w.redis(2), "sentinel", documented...)
				w.freezeAt(t, target)
			})
		})
	}
}

func (w *harness) freezeAt(t *testing.T, target procedure.Point) {
	t.Helper()
	frozen, thaw := make(chan struct{}), make(chan struct{})
	var fired atomic.Bool
	w.setDeadline(time.Hour)
	var o *leadership
	o, end := w.newLeadership("a", func(p procedure.Point) {
		if p != target || !fired.CompareAndSwap(false, true) {
			return
		}
		o.loseQuorum()
		close(frozen)
		select {
		case <-thaw:
		case <-w.ctx.Done():
		}
	})
	defer end()
	w.pass(6 * time.Second)
	w.running.Go(func() {
		select {
		case <-frozen:
		case <-w.ctx.Done():
			return
		}
		<-time.After(800 * time.Millisecond)
		w.setDeadline(0)
		w.lead("b", nil)
	})
	w.crash(t)
	w.until("converged", 60*time.Second, func() bool {
		return fired.Load() && w.master().Address != addr(1) && w.converged()
	})
	before, entries := len(w.commands()), w.decidedBy("a")
	address, epoch := w.master().Address, w.master().Epoch
	close(thaw)
	w.pass(10 * time.Second)
	for _, c := range w.commands()[before:] {
		t.Errorf("a command took effect after the leader was deposed: %s", c)
	}
	if n := w.decidedBy("a") - entries; n != 0 {
		t.Errorf("%d decisions were committed after the leader was deposed", n)
	}
	if m := w.master(); m.Address != address || m.Epoch != epoch || !w.converged() {
		t.Errorf("now %s epoch %d\n%s", m.Address, m.Epoch, w.describe())
	}
	w.checkEpochs(t)
}

// Every node is killed just after the votes, or just after the failover. The master recovers, and
// the nodes return an hour later and at first renew their old votes. Nothing is promoted.
func TestNoFailoverIfMasterRecoversWhileAllNodesAreDown(t *testing.T) {
	for _, target := range []procedure.Point{procedure.BeforeBegin, procedure.AfterBegin, procedure.BeforePromote} {
		t.Run(string(target), func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2)
				var fired atomic.Bool
				var end context.CancelFunc
				end = w.lead("a", func(p procedure.Point) {
					if p == target && fired.CompareAndSwap(false, true) {
						w.depose()
						end()
						for _, id := range []string{"a", "b", "c"} {
							w.kill(id)
						}
					}
				})
				w.pass(6 * time.Second)
				all[0].Hang()
				w.until("killed", 5*time.Second, fired.Load)
				all[0].Resume()
				w.pass(time.Hour)
				for _, id := range []string{"a", "b", "c"} {
					w.start(id)
				}
				w.lead("b", nil)
				w.pass(time.Minute)
				if got := w.commands(); len(got) != 0 || w.master().Address != addr(1) {
					t.Errorf("promoted on votes of an hour ago: %v; want no command, and %s still the master", got,
						addr(1))
				}
				if !w.converged() {
					t.Errorf("want every instance to match the state; got\n%s", w.describe())
				}
			})
		})
	}
}

// A leader with an open failover is partitioned just before it confirms its leadership. Meanwhile
// its candidate dies, another is promoted, and the first comes back as a replica. Only the quorum
// check keeps the partitioned leader from promoting it.
func TestPartitionedLeaderCannotPromoteWithoutQuorum(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		all[2].SetPriority(200)
		w.pass(11 * time.Second)
		frozen, thaw := make(chan struct{}), make(chan struct{})
		var fired atomic.Bool
		var o *leadership
		o, end := w.newLeadership("a", func(p procedure.Point) {
			if p != procedure.BeforeFence || !fired.CompareAndSwap(false, true) {
				return
			}
			o.loseQuorum()
			close(frozen)
			select {
			case <-thaw:
			case <-w.ctx.Done():
			}
		})
		defer end()
		w.pass(6 * time.Second)
		all[0].Crash()
		w.until("frozen", 5*time.Second, fired.Load)
		all[1].Crash()
		w.lead("b", nil)
		w.until("the other is promoted", 20*time.Second, func() bool { return w.master().Address == addr(3) })
		all[1].Restart(false)
		w.until("converged", 20*time.Second, w.converged)
		before := len(w.commands())
		close(thaw)
		w.pass(10 * time.Second)
		if got := w.commands()[before:]; len(got) != 0 {
			t.Errorf("without a quorum: %v; want none", got)
		}
	})
}

// checkEpochs checks that each epoch has one candidate and at most one switch, that epochs
// increase, and that no command from an earlier term took effect after a switch.
func (w *harness) checkEpochs(t *testing.T) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	var last uint64
	switched := map[uint64]bool{}
	for _, c := range w.entries {
		s := c.GetSwitchMaster()
		if s == nil {
			continue
		}
		if switched[s.GetEpoch()] || s.GetEpoch() <= last {
			t.Errorf("epoch %d switches after %d; want each epoch to switch once, in order", s.GetEpoch(), last)
		}
		switched[s.GetEpoch()], last = true, s.GetEpoch()
	}
	var term string
	for _, c := range w.net.Log() {
		if name := strings.ToLower(c.Args[0]); name != "replicaof" && name != "slaveof" || c.Err != "" ||
			!strings.HasPrefix(c.Client, controlPrefix) {
			continue
		}
		now := strings.Split(c.Client, ":")[2]
		if now < term {
			t.Errorf("a command of term %s took effect after one of term %s: %v; want at least %v", now, term, c, term)
		}
		term = now
	}
}

// decidedBy counts the entries that a node has committed as the leader, without those that any node
// may propose.
func (w *harness) decidedBy(id string) int {
	return w.count(func(c *raftlogv1.Command) bool {
		return c.GetHeader().GetProposer() == id && c.GetReport() == nil && c.GetStateFacts() == nil
	})
}

// An instance hangs as the leader dies. The next leader waits for it only until the deadlines of
// its control connections, and not for down-after.
func TestNewLeaderDoesNotWaitForAHungInstance(t *testing.T) {
	const old, candidate, other = 0, 1, 2
	for _, c := range []struct {
		name        string
		planned     bool
		dies        procedure.Point
		hangs, want int
	}{
		{"another replica, in a failover", false, procedure.AfterBegin, other, candidate},
		{"the candidate, after the master has stepped down", true, procedure.AfterStepDown, candidate, old},
		{"the old master, after the promotion", true, procedure.AfterPromote, old, candidate},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2, "down-after-milliseconds", "30000")
				all[candidate].SetPriority(1)
				var fired atomic.Bool
				var end context.CancelFunc
				end = w.lead("a", func(p procedure.Point) {
					if p == c.dies && fired.CompareAndSwap(false, true) {
						w.depose()
						end()
					}
				})
				w.pass(12 * time.Second)
				if c.planned {
					w.mustOrder("a", all[candidate].Addr())
				} else {
					all[old].Crash()
				}
				w.until("fired", time.Minute, fired.Load)
				all[c.hangs].Hang()
				w.pass(800 * time.Millisecond) // the election
				w.lead("b", nil)
				want := all[c.want]
				w.until("a master", 5*time.Second, func() bool {
					return w.master().Address == want.Addr() && want.State().Master
				})
				all[c.hangs].Resume()
				w.until("converged", time.Minute, w.converged)
				if w.master().Address != want.Addr() || masters(all) != 1 || w.master().Hold != nil {
					t.Errorf("want %s as the only master, and no hold; got\n%s", want.Addr(), w.describe())
				}
				w.checkEpochs(t)
			})
		})
	}
}

// On a busy node, every pass of an ended leadership takes long, and delays the next leadership.
func TestEndedLeadershipStartsNoStep(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		instances := w.redis(1)
		var points atomic.Int32
		o, end := w.newLeadership("a", func(procedure.Point) { points.Add(1) })
		w.pass(3 * time.Second)
		end()
		w.pass(0)
		instances[0].Crash()
		w.until("the master is down", 10*time.Second, func() bool { return w.master().IsODown() })
		points.Store(0)
		ended, cancel := context.WithCancel(w.ctx)
		cancel()
		_ = o.e.Duties(ended, o.term)
		if n := points.Load(); n != 0 {
			t.Errorf("the ended leadership passed %d points of a step; want none", n)
		}
	})
}
