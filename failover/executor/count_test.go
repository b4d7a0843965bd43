package executor

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// quarantineOldMaster quarantines the old master all[0], with the given value of MayHaveExpired. Every key of
// that instance has a TTL, and the given number of them is live.
func (w *harness) quarantineOldMaster(all []*fakeredis.Instance, live int64, mayHaveExpired bool) {
	w.t.Helper()
	w.proposing.Store(new(func(c *raftlogv1.Command) error {
		if q := c.GetQuarantine(); q != nil {
			q.Evidence.MayHaveExpired = mayHaveExpired
			all[0].SetLiveKeys(live)
		}
		return nil
	}))
	w.diverge(all)
	all[0].Heal()
	w.until("quarantined", 5*time.Second, func() bool {
		return w.count(func(c *raftlogv1.Command) bool { return c.GetQuarantine() != nil }) > 0
	})
}

// endedByExpiry reports whether a count has ended a quarantine.
func (w *harness) endedByExpiry() bool {
	return w.count(func(c *raftlogv1.Command) bool {
		return c.GetEndQuarantine().GetReason() == raftfsm.EndKeysExpired
	}) > 0
}

// scans returns the number of SCAN commands that instances have received.
func (w *harness) scans() (n int) {
	for _, c := range w.net.Log() {
		if strings.EqualFold(c.Args[0], "scan") {
			n++
		}
	}
	return n
}

// The first count ends a quarantine if it finds no more keys than the master had, which is 11.
func TestFirstKeyCountEndsQuarantineWithoutSurplusKeys(t *testing.T) {
	for name, c := range map[string]struct {
		live                 int64
		mayHaveExpired, ends bool
	}{
		"as many keys as the master": {live: 11, mayHaveExpired: true, ends: true},
		"one key more":               {live: 12, mayHaveExpired: true},
		"other evidence":             {live: 1},
		"no live key":                {live: 0, ends: true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2)
				w.lead("a", nil)
				w.quarantineOldMaster(all, c.live, c.mayHaveExpired)
				if w.pass(time.Second); w.endedByExpiry() != c.ends {
					t.Fatalf("want the end of the quarantine to be %t:\n%s", c.ends, w.describe())
				}
				if !c.ends {
					all[0].SetLiveKeys(1)
					w.wantIsolated(all[0], all[0].State().Keys)
					if n := w.scans(); n > 4 {
						t.Errorf("got %d scans in 31 s; want one every 10 s", n)
					}
					all[0].SetLiveKeys(0)
				}
				w.until("converged", 12*time.Second, w.converged)
			})
		})
	}
}

// A temporary failure does not use up the first count, but a count that begins late is no first count.
func TestLateFirstKeyCountDoesNotEndQuarantine(t *testing.T) {
	for delay, ends := range map[time.Duration]bool{3 * time.Second: true, 11 * time.Second: false} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(2)
			w.onDial(func(context.Context, raftfsm.Addr) error {
				in, _ := w.master().Instance(addr(1))
				if in.Quarantine != nil && !all[0].State().Master &&
					time.Since(time.UnixMilli(in.Quarantine.SinceMs)) < delay {
					return errNoRoute
				}
				return nil
			})
			w.lead("a", nil)
			w.quarantineOldMaster(all, 5, true)
			if w.pass(time.Minute); w.endedByExpiry() != ends || w.scans() == 0 {
				t.Errorf("after %v, want a scan, and ended to be %t:\n%s", delay, ends, w.describe())
			}
		})
	}
}

// A failed count keeps the quarantine, and the leader reports why until a count succeeds.
func TestFailedKeyCountKeepsQuarantine(t *testing.T) {
	for want, refuse := range map[observed.CountFailure]func(r *fakeredis.Instance, on bool){
		observed.CountMasterDown: func(r *fakeredis.Instance, on bool) { r.SetServeStaleData(!on) },
		observed.CountDenied: func(r *fakeredis.Instance, on bool) {
			if r.Deny(); on {
				r.Deny("scan")
			}
		},
	} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(2)
			leader, _ := w.newLeadership("a", nil)
			refuse(all[0], true)
			w.quarantineOldMaster(all, 0, true)
			w.wantIsolated(all[0], all[0].State().Keys)
			if got := leader.e.Ready(leader.State(), w.master()).FailedCounts; len(got) != 1 || got[0].Failure != want {
				t.Errorf("got %+v; want failure %d", got, want)
			}
			refuse(all[0], false)
			w.until("converged", 12*time.Second, w.converged)
		})
	}
}

func TestKeyCountUsesRenamedCommand(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "rename-command", "SCAN ITERATE")
		all[0].Rename("scan", "iterate")
		w.lead("a", nil)
		w.quarantineOldMaster(all, 0, false)
		w.until("ended", time.Second, w.endedByExpiry)
	})
}

// A count that hangs delays no failover.
func TestKeyCountDoesNotDelayFailover(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.setDeadline(time.Minute)
		var hanging atomic.Bool
		w.onDial(func(ctx context.Context, a raftfsm.Addr) error {
			if a == addr(1) && all[0].State().Follows == raftfsm.QuarantineAddr && !hanging.Swap(true) {
				<-ctx.Done()
				hanging.Store(false)
			}
			return ctx.Err()
		})
		w.lead("a", nil)
		w.quarantineOldMaster(all, 1, false)
		w.pass(5 * time.Second)
		master := w.master().Address
		w.net.Instance(master).Crash()
		w.until("switched", 2*time.Second, func() bool { return w.master().Address != master })
		if !hanging.Load() {
			t.Error("want the count to be still running")
		}
	})
}

// A long count stops as soon as it is no longer wanted.
func TestKeyCountStopsWhenNoLongerNeeded(t *testing.T) {
	tier.Extended(t)
	for name, stop := range map[string]func(w *harness, endLeadership func()){
		"the leadership ends": func(_ *harness, endLeadership func()) { endLeadership() },
		"the group is paused": func(w *harness, _ func()) {
			w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m"}}})
		},
		"the group is removed": func(w *harness, _ func()) {
			w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
		},
		"the quarantine ends": func(w *harness, _ func()) {
			w.must(&raftlogv1.Command{Op: &raftlogv1.Command_EndQuarantine{EndQuarantine: &raftlogv1.EndQuarantine{
				Master: "m", Generation: w.master().Generation, Instance: addr(1).Proto(), Reason: raftfsm.EndDiscarded,
			}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2)
				end := w.lead("a", nil)
				all[0].Drop()
				all[0].Write(1 << 30)
				w.quarantineOldMaster(all, 0, false)
				w.until("scanning", time.Second, func() bool { return w.scans() > 10 })
				stop(w, end)
				w.pass(time.Millisecond)
				before := w.scans()
				if w.pass(time.Minute); w.scans() != before || w.endedByExpiry() {
					t.Errorf("got %d more scans; want none, and no result", w.scans()-before)
				}
			})
		})
	}
}
