package executor

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// diverge partitions the master, which takes significant writes, and waits until it is replaced.
func (w *harness) diverge(all []*fakeredis.Instance) (keys int64) {
	w.t.Helper()
	all[0].Drop()
	for _, r := range all[1:] {
		r.CutLink(true)
	}
	all[0].Write(50_000)
	w.until("switched", 30*time.Second, func() bool { return w.master().Address != addr(1) })
	for _, r := range all[1:] {
		r.CutLink(false)
	}
	return all[0].State().Keys
}

func (w *harness) wantIsolated(r *fakeredis.Instance, keys int64) {
	w.t.Helper()
	w.pass(30 * time.Second)
	s := r.State()
	if !w.master().Quarantined(r.Addr()) || s.Follows != raftfsm.QuarantineAddr || s.Saved != raftfsm.QuarantineAddr ||
		s.Keys != keys {
		w.t.Fatalf("want %s quarantined with %d keys:\n%s", r.Addr(), keys, w.describe())
	}
}

// The next leader isolates an instance whose quarantine the previous one only committed.
func TestNextLeaderCompletesCommittedQuarantine(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		end := w.lead("a", nil)
		keys := w.diverge(all)
		all[0].Deny("replicaof", "slaveof")
		all[0].Heal()
		w.until("committed", 5*time.Second, func() bool { return w.master().Quarantined(addr(1)) })
		end()
		all[0].Deny()
		w.lead("b", nil)
		w.wantIsolated(all[0], keys)

		all[0].ForgetConfig()
		all[0].Restart(false)
		w.wantIsolated(all[0], keys)

		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_EndQuarantine{EndQuarantine: &raftlogv1.EndQuarantine{
			Master: "m", Generation: w.master().Generation, Instance: addr(1).Proto(), Reason: raftfsm.EndDiscarded,
		}}})
		w.until("converged", 10*time.Second, w.converged)
	})
}

// An old master rejoins if keep-lost-writes has saved all of its extra writes, and only then.
func TestSavedWritesNeedNoQuarantine(t *testing.T) {
	for name, readErr := range map[string]error{
		"all are saved": nil, "some are saved": errors.New("the backlog ends"),
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2, "keep-lost-writes", "on")
				all[0].SetLinkDelay(0, 5*time.Second)
				w.lost = &lostStream{
					read: func(context.Context, redisconn.StreamPosition, io.Writer, io.Writer) (redisconn.Writes,
						error,
					) {
						return redisconn.Writes{Commands: 500}, readErr
					},
					keep: func(name string, write func(io.Writer) error) (string, error) {
						return name, write(io.Discard)
					},
				}
				w.lead("a", nil)
				keys := w.diverge(all)
				all[0].Heal()
				if readErr != nil {
					w.wantIsolated(all[0], keys)
					return
				}
				w.until("converged", 30*time.Second, w.converged)
				if n := w.count(func(c *raftlogv1.Command) bool { return c.GetQuarantine() != nil }); n != 0 {
					t.Errorf("%d quarantines were proposed; want none", n)
				}
			})
		})
	}
}

// An old master needs no quarantine when it is read, but its stream grows before the demotion. The file has those
// writes too, so its resync is not taken back.
func TestWritesJustBeforeTheDemotionCauseNoQuarantine(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1, "keep-lost-writes", "on")
		all[0].SetLinkDelay(15*time.Second, 0)
		w.lost = &lostStream{
			read: func(context.Context, redisconn.StreamPosition, io.Writer, io.Writer) (redisconn.Writes, error) {
				return redisconn.Writes{Commands: 500}, nil
			},
			keep: func(name string, write func(io.Writer) error) (string, error) { return name, write(io.Discard) },
		}
		w.lead("a", func(p procedure.Point) {
			if p == procedure.BeforeDemote {
				all[0].Write(50_000)
			}
		})
		all[0].Drop()
		w.until("switched", 30*time.Second, func() bool { return w.master().Address != addr(1) })
		all[0].Heal()
		w.until("converged", 30*time.Second, w.converged)
		if n := w.count(func(c *raftlogv1.Command) bool { return c.GetQuarantine() != nil }); n != 0 {
			t.Errorf("%d quarantines were proposed; want none", n)
		}
	})
}

// A restarted master acknowledges no write between the end of its loading and the guard's decision.
func TestWritesWaitForTheRestartGuard(t *testing.T) {
	for name, lost := range map[string]bool{"it has its data": false, "it has lost its data": true} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(1, "down-after-milliseconds", "30000")
				all[1].SetLinkDelay(time.Second, 5*time.Second)
				w.lead("a", nil)
				all[0].Restart(lost)
				all[0].SetLoading(true)
				w.pass(5 * time.Second)
				all[0].SetLoading(false)
				for range 250 {
					if all[0].State().TakesWrites {
						break
					}
					w.pass(time.Millisecond)
					if lost && all[0].State().TakesWrites {
						t.Fatal("the master accepts writes that the failover will lose")
					}
				}
				if stayed := w.master().Address == addr(1); stayed == lost || all[0].State().TakesWrites == lost {
					t.Errorf("250 ms after the loading:\n%s", w.describe())
				}
			})
		})
	}
}
