package executor

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// An operator promotes a replica while the master is away for less than down-after, and clients
// write to it. Then the master comes back.
func TestManuallyPromotedReplicaKeepsItsWrites(t *testing.T) {
	for _, c := range []struct {
		name string
		// unseen is the writes that the master accepted and the replica never received.
		unseen int64
		back   func(*fakeredis.Instance)
		held   bool
	}{
		{"the master lost its data", 0, func(r *fakeredis.Instance) { r.Restart(true) }, false},
		{"the master has no unreplicated writes", 0, func(r *fakeredis.Instance) { r.Restart(false) }, false},
		{"the master has unreplicated writes", 70, func(r *fakeredis.Instance) { r.Restart(false) }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2, "down-after-milliseconds", "30000")
				w.lead("a", nil)
				w.pass(20 * time.Second)
				all[1].CutLink(true)
				all[2].CutLink(true)
				all[0].Write(c.unseen)
				w.pass(11 * time.Second) // it is read
				all[0].Crash()
				all[1].CutLink(false)
				all[2].CutLink(false)
				w.replicaOfManually(all[1], "NO", "ONE")
				all[1].Write(5000)
				w.pass(5 * time.Second)
				written := all[1].State()
				c.back(all[0])
				if c.held {
					w.until("held", 30*time.Second, func() bool { return w.master().Hold != nil })
					w.pass(time.Minute)
					if r := w.master().Hold.Reason; !strings.Contains(r, "both accept writes") ||
						!all[0].State().Master {
						t.Errorf("got %q; want a hold for split-brain, and the old master not demoted\n%s",
							r, w.describe())
					}
				} else {
					w.until("adopted", 30*time.Second, func() bool { return w.master().Address == addr(2) })
					w.until("converged", 30*time.Second, w.converged)
				}
				if now := all[1].State(); !now.Master || now.ReplID != written.ReplID || now.Offset < written.Offset {
					t.Errorf("got %+v, before %+v; want a master with all data from before", now, written)
				}
			})
		})
	}
}

// The nodes reach no instance for less than down-after, so no probe announces a change. Meanwhile, an
// operator promotes the replica. The master is the first to respond again.
func TestReplicaPromotedDuringShortPartitionKeepsItsWrites(t *testing.T) {
	// The start times cover a whole cycle of the scans of a settled group.
	for start := 20 * time.Second; start < 80*time.Second; start += 15 * time.Second {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(1, "down-after-milliseconds", "30000")
			master, replica := all[0], all[1]
			w.lead("a", nil)
			w.pass(start)
			master.Drop()
			replica.Drop()
			replica.Promote()
			replica.Write(5000)
			written := replica.State()
			w.pass(22 * time.Second)
			master.Heal()
			w.pass(3 * time.Second)
			replica.Heal()
			w.pass(time.Minute)
			if now := replica.State(); !now.Master || now.ReplID != written.ReplID {
				t.Errorf("partition after %v: got %+v, before %+v; want a master with all its data\n%s", start, now,
					written, w.describe())
			}
		})
	}
}

// The leader dies right after it has adopted another master. The next leader demotes the former
// master, which came back without any trace of the group.
func TestAnAdoptionIsFinishedByTheNextLeader(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1, "down-after-milliseconds", "30000")
		var end context.CancelFunc
		end = w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterAdopt {
				w.depose()
				end()
			}
		})
		w.pass(20 * time.Second)
		all[0].Crash()
		w.replicaOfManually(all[1], "NO", "ONE")
		all[1].Write(5000)
		w.pass(5 * time.Second)
		all[0].Restart(true)
		w.until("adopted", 30*time.Second, func() bool { return w.master().Address == addr(2) })
		w.lead("b", nil)
		w.until("converged", 30*time.Second, w.converged)
		if w.master().Hold != nil {
			t.Errorf("got %+v; want no hold", w.master().Hold)
		}
	})
}

// The master comes back without its data between the promotion of a replica and the switch, and a
// client immediately writes to it. The promoted replica has the only copy, and keeps it.
func TestFailoverKeepsDataIfMasterReturnsEmptyBeforeSwitch(t *testing.T) {
	for _, pause := range []time.Duration{0, 300 * time.Millisecond, 2 * time.Second} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(1)
			all[0].Write(5000)
			var once atomic.Bool
			w.lead("a", func(p procedure.Point) {
				if p == procedure.AfterPromote && once.CompareAndSwap(false, true) {
					all[0].Restart(true)
					all[0].Write(50)
					<-time.After(pause)
				}
			})
			w.pass(20 * time.Second)
			all[0].Crash()
			w.until("promoted", 10*time.Second, func() bool { return all[1].State().Master })
			had := all[1].State()
			w.until("switched", 30*time.Second, func() bool { return w.master().Address == addr(2) })
			w.until("converged", 30*time.Second, w.converged)
			w.pass(time.Minute)
			if now := all[1].State(); !now.Master || now.ReplID != had.ReplID || now.Offset < had.Offset {
				t.Errorf("back for %v: %+v, before %+v; want a master with all data from before", pause, now, had)
			}
		})
	}
}

// Containers keep no configuration, so after a restart from their AOFs all instances report the
// master role. The former replicas become replicas again, whatever their Redis version reports
// about the file.
func TestReplicasAreRepointedAfterAllRestartAsMasters(t *testing.T) {
	for _, c := range []struct {
		version string
		written int64 // to a former replica, right after the restart
	}{{"6.2.14", 0}, {"6.2.14", 50}, {"7.0.15", 0}} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(2)
			for _, i := range all {
				i.SetVersion(c.version)
				i.SetAOF(true)
			}
			w.lead("a", nil)
			w.pass(20 * time.Second)
			all[0].Write(500)
			for _, i := range all {
				i.Crash()
			}
			w.pass(100 * time.Millisecond)
			for _, i := range all {
				i.ForgetConfig()
				i.Restart(false)
			}
			if c.written > 0 {
				all[2].Write(c.written)
			}
			w.until("settled", 30*time.Second, func() bool { return w.master().Hold != nil || w.converged() })
			if held := w.master().Hold != nil; held != (c.written > 0) || held != all[2].State().Master {
				t.Errorf("%+v: held %t; want a hold only if a former replica accepted writes\n%s", c,
					held, w.describe())
			}
		})
	}
}

// After a power failure, the replicas come back from their AOFs, which keep no history, and the
// master's host stays down. The state records that their data is the group's.
func TestReplicaIsPromotedAfterPowerLossOnlyWithAOF(t *testing.T) {
	for _, aof := range []bool{true, false} {
		play(t, func(t *testing.T, w *harness) {
			all := w.redis(2)
			for _, i := range all {
				i.SetAOF(aof)
			}
			w.lead("a", nil)
			w.pass(20 * time.Second)
			for _, i := range all {
				i.Crash()
			}
			w.pass(500 * time.Millisecond)
			for _, i := range all[1:] {
				i.Restart(!aof)
			}
			w.pass(20 * time.Second)
			if switched := w.master().Address != addr(1); switched != aof ||
				aof && w.last().Loss.Kind != raftfsm.LossUnknown {
				t.Errorf("append-only files %t: %s; want a switch with append-only files, and only then",
					aof, w.describe())
			}
		})
	}
}

// An old master that returns is demoted before anything else, because it may refuse to let the
// fence read its settings.
func TestAReturnedMasterIsDemotedBeforeItIsRead(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "fence", "on")
		all[0].Deny("config")
		w.lead("a", nil)
		w.partition(all)
		w.until("demoted", 15*time.Second, func() bool { return !all[0].State().Master })
	})
}
