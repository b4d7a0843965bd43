package executor

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// limits returns an instance's min-replicas-to-write and min-replicas-max-lag.
func limits(i *fakeredis.Instance) string {
	return i.Config("min-replicas-to-write") + " " + i.Config("min-replicas-max-lag")
}

func (w *harness) set(kv ...string) {
	w.t.Helper()
	c := &raftlogv1.Set{Name: "m"}
	for i := 0; i < len(kv); i += 2 {
		c.Options = append(c.Options, raftfsm.OptionValue(kv[i], kv[i+1]))
	}
	w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Set{Set: c}})
}

// The writes of a fenced master depend on every in-sync replica. A lost replica is dropped from the
// fence, and is not a candidate until it is in sync again.
func TestFenceTracksInSyncReplicas(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "fence", "on", "down-after-milliseconds", "10000")
		w.lead("a", nil)
		w.until("fence of two", 20*time.Second, func() bool { return limits(all[0]) == "2 8" && len(w.fence()) == 2 })

		all[1].Crash()
		w.until("fence of one", 50*time.Millisecond, func() bool {
			return limits(all[0]) == "1 8" && len(w.fence()) == 1
		})
		all[1].Restart(false)
		w.until("fence of two again", 20*time.Second, func() bool {
			return limits(all[0]) == "2 8" && len(w.fence()) == 2
		})

		all[2].Hang()
		for range 200 {
			w.pass(100 * time.Millisecond)
			if !all[0].State().TakesWrites {
				t.Fatalf("the master refuses writes for a replica that hangs: %s", limits(all[0]))
			}
		}
		if f := w.fence(); len(f) != 1 || f[0] != all[1].Addr() {
			t.Errorf("the fence has %v; want only %s", f, all[1].Addr())
		}
		all[0].Crash()
		w.until("switched", 30*time.Second, func() bool { return w.master().Address == all[1].Addr() })
		if !all[1].State().TakesWrites {
			t.Errorf("the new master refuses writes: %s", limits(all[1]))
		}
		all[2].Resume()
		all[0].Restart(false)
		w.until("fence of two on the new master", 60*time.Second, func() bool {
			return limits(all[1]) == "2 8" && len(w.fence()) == 2
		})
		if got := limits(all[0]); got != "0 10" {
			t.Errorf("the old master has %s; want its own settings again", got)
		}
	})
}

// A new master's writes depend on a replica as soon as one is in sync. Until then, its replicas may
// be promoted, and it accepts writes without them.
func TestNewMasterIsFencedOnceAReplicaIsInSync(t *testing.T) {
	tier.Extended(t)
	for delay := time.Duration(0); delay < time.Second; delay += 100 * time.Millisecond {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(2, "fence", "on")
			w.lead("a", nil)
			w.until("fence of two", 20*time.Second, func() bool {
				return limits(all[0]) == "2 4" && len(w.fence()) == 2
			})
			for _, i := range all {
				i.SetLinkDelay(delay, 0)
			}
			all[0].Crash()
			w.until("switched", 30*time.Second, func() bool { return w.master().Address != all[0].Addr() })
			to, other := all[1], all[2]
			if w.master().Address == other.Addr() {
				to, other = other, to
			}
			w.until("the other replica is in sync", 5*time.Second, func() bool {
				return other.State().Follows == to.Addr() && other.State().LinkUp
			})
			w.until("fence of one", 100*time.Millisecond, func() bool {
				return limits(to) == "1 4" && len(w.fence()) == 1
			})
		})
	}
}

// A replica that was dropped from the fence is not promoted, however healthy it looks, because the
// master may have accepted writes without it.
func TestReplicaDroppedFromFenceIsNotPromoted(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1, "fence", "on")
		w.lead("a", nil)
		w.until("fence of one", 20*time.Second, func() bool { return len(w.fence()) == 1 })
		all[1].CutLink(true)
		w.until("the replica is dropped from the fence", time.Second, func() bool {
			return w.master().Fence != nil && len(w.fence()) == 0 && limits(all[0]) == "0 4"
		})
		all[0].Crash()
		w.pass(30 * time.Second)
		if now := w.master().Address; now != all[0].Addr() {
			t.Fatalf("%s was promoted, although it may be missing acknowledged writes", now)
		}
		all[0].Restart(false)
		all[1].CutLink(false)
		w.until("fence of one again", 30*time.Second, func() bool { return len(w.fence()) == 1 })
		all[0].Crash()
		w.until("switched", 30*time.Second, func() bool { return w.master().Address == all[1].Addr() })
	})
}

// The original settings are restored, even on an instance that is down when the option is turned
// off.
func TestDisablingFenceRestoresOriginalSettings(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		for _, i := range all {
			i.Configure("min-replicas-to-write", "1")
		}
		w.lead("a", nil)
		w.pass(12 * time.Second)
		w.set("fence", "on")
		w.until("fence of two", 20*time.Second, func() bool { return limits(all[0]) == "2 4" && len(w.fence()) == 2 })
		all[0].Crash()
		w.until("switched", 30*time.Second, func() bool { return w.master().Address != all[0].Addr() })
		w.set("fence", "off")
		w.pass(5 * time.Second)
		for _, i := range all[1:] {
			if got := limits(i); got != "1 10" {
				t.Errorf("%s has %s; want its own settings", i.Addr(), got)
			}
		}
		all[0].Restart(false)
		w.until("the old master has its own settings", 30*time.Second, func() bool { return limits(all[0]) == "1 10" })
		w.pass(5 * time.Second)
		if m := w.master(); len(m.OwnLimits) > 0 || m.Fence != nil {
			t.Errorf("got the original limits %v and the fence %v; want neither", m.OwnLimits, m.Fence)
		}
	})
}

func (w *harness) fence() []raftfsm.Addr {
	if f := w.master().Fence; f != nil {
		return f.Replicas
	}
	return nil
}

// Replicas that refuse CONFIG are promoted as quickly as any others, although the fence cannot
// work.
func TestDeniedConfigDoesNotDelayFencedFailover(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "fence", "on")
		for _, i := range all {
			i.Deny("config")
		}
		w.lead("a", nil)
		w.pass(12 * time.Second)
		all[0].Crash()
		w.until("switched", 1200*time.Millisecond, func() bool { return w.master().Address != all[0].Addr() })
	})
}

// A replica that freezes while its settings are read does not delay a failover. If the exchange has
// no deadline, the step's deadline applies.
func TestReplicaHangingInConfigGetDoesNotDelayFailover(t *testing.T) {
	for _, c := range []struct{ deadline, within time.Duration }{
		{0, 3 * time.Second}, {time.Hour, procedure.StepTimeout + 3*time.Second},
	} {
		play(t, func(t *testing.T, w *harness) {
			w.setDeadline(c.deadline)
			all := w.redis(2, "fence", "on")
			all[2].HangAt("config")
			w.lead("a", nil)
			w.until("the other replica's limits are read", c.within, func() bool {
				_, recorded := w.master().OriginalLimits(addr(2))
				return recorded
			})
			all[0].Crash()
			w.until("switched", 3*time.Second, func() bool { return w.master().Address == all[1].Addr() })
		})
	}
}

// A master that an operator adopts accepts writes immediately, whatever settings it had when it was
// last the master.
func TestAdoptedMasterAcceptsWritesDespiteOldFence(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "fence", "on")
		w.lead("a", nil)
		w.until("fence of two", 20*time.Second, func() bool { return limits(all[0]) == "2 4" && len(w.fence()) == 2 })
		all[0].Hang()
		w.until("switched", 30*time.Second, func() bool { return w.master().Address != all[0].Addr() })
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "test"}}})
		all[0].Resume()
		for _, i := range all[1:] {
			i.Crash()
		}
		w.pass(5 * time.Second)
		w.must(&raftlogv1.Command{
			Op: &raftlogv1.Command_Resume{
				Resume: &raftlogv1.Resume{Name: "m", Adopt: all[0].Addr().Proto(), Enforce: true},
			},
		})
		w.until("it accepts writes", 2*time.Second, func() bool { return all[0].State().TakesWrites })
	})
}

// An operator's original setting still applies with the fence, and a later change on the master is
// reverted.
func TestFenceKeepsOriginalMinReplicasAndRevertsChanges(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "fence", "on")
		all[0].Configure("min-replicas-to-write", "1")
		w.lead("a", nil)
		w.until("fence of two", 20*time.Second, func() bool { return limits(all[0]) == "2 4" && len(w.fence()) == 2 })
		all[0].Configure("min-replicas-to-write", "0")
		w.until("it is changed back", 5*time.Second, func() bool { return limits(all[0]) == "2 4" })
		all[0].Configure("min-replicas-to-write", "1")
		w.until("it is changed back again", 70*time.Second, func() bool { return limits(all[0]) == "2 4" })
		for _, i := range all[1:] {
			i.Crash()
		}
		w.until("empty fence", 5*time.Second, func() bool { return w.master().Fence != nil && len(w.fence()) == 0 })
		w.pass(time.Second)
		if got := limits(all[0]); got != "1 4" {
			t.Errorf("got %s; want the operator's own 1", got)
		}
	})
}

// An adopted master is new too, as after a data restore. Once a replica has been in sync, the operator's minimum
// stays, also if that replica cannot be promoted.
func TestAdoptionSuspendsOriginalMinReplicasOnce(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1, "fence", "on")
		all[0].Configure("min-replicas-to-write", "1")
		w.lead("a", nil)
		w.until("fence of one", 20*time.Second, func() bool { return len(w.fence()) == 1 })
		all[0].Hang()
		w.until("switched", 30*time.Second, func() bool { return w.master().Address != all[0].Addr() })
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "test"}}})
		all[0].Resume()
		all[1].Crash()
		w.pass(5 * time.Second)
		w.must(&raftlogv1.Command{
			Op: &raftlogv1.Command_Resume{
				Resume: &raftlogv1.Resume{Name: "m", Adopt: all[0].Addr().Proto(), Enforce: true},
			},
		})
		w.until("the minimum is suspended", 2*time.Second, func() bool { return limits(all[0]) == "0 4" })
		all[1].Restart(false)
		all[1].SetPriority(0)
		w.until("the minimum applies", 30*time.Second, func() bool { return limits(all[0]) == "1 4" })
		all[1].Crash()
		w.pass(70 * time.Second)
		if got := limits(all[0]); got != "1 4" || w.master().Fence != nil {
			t.Errorf("got %s and the fence %v; want the operator's own 1 and no fence", got, w.master().Fence)
		}
	})
}
