package executor

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// corrections returns the kind, instance and reason of each correction event, in order.
func (w *harness) corrections() (out []string) {
	w.t.Helper()
	events, _ := w.nodes["a"].State().EventsSince(raftfsm.Cursor{})
	for e := range events {
		if e.Kind == raftfsm.EventConvert || e.Kind == raftfsm.EventFix {
			out = append(out, strings.Join([]string{e.Kind, e.Instance.Host, e.Detail}, " "))
		}
	}
	return out
}

func isCorrect(c *raftlogv1.Command) bool { return c.GetCorrect() != nil }

// expectCorrections checks that the corrections begin with the given texts.
func (w *harness) expectCorrections(want ...string) {
	w.t.Helper()
	got := w.corrections()
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		w.t.Errorf("corrections\n got %q\nwant %q", got, want)
	}
}

// Each correction outside a failover is reported once.
func TestCorrectionsAreReported(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		other := w.net.Add("10.0.9.9:6379")
		other.Write(5)
		w.lead("a", nil)
		w.pass(20 * time.Second)
		w.expectCorrections()
		w.replicaOfManually(all[1], "NO", "ONE")
		w.until("demoted", 30*time.Second, w.converged)
		w.pass(time.Minute)
		demoted := "+convert-to-slave 10.0.0.2 it reported that it was a master"
		w.expectCorrections(demoted)
		w.replicaOfManually(all[2], "10.0.9.9", "6379")
		w.until("replicating from the other master", time.Second, func() bool { return all[2].State().LinkUp })
		w.until("repointed", 30*time.Second, w.converged)
		w.pass(time.Minute)
		repointed := "+fix-slave-config 10.0.0.3 it was replicating from 10.0.9.9:6379"
		w.expectCorrections(demoted, repointed)
		w.replicaOfManually(all[1], "NO", "ONE")
		w.until("demoted again", 30*time.Second, w.converged)
		w.pass(time.Minute)
		w.expectCorrections(demoted, repointed, demoted)
	})
}

// An old master returns after its failover has ended. The possible loss is recorded.
func TestReturnOfAnOldMasterIsReported(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		all[0].Crash()
		w.until("converged", 10*time.Second, w.converged)
		w.pass(30 * time.Second)
		all[0].Restart(true)
		w.until("demoted", 5*time.Second, func() bool { return !all[0].State().Master })
		w.pass(30 * time.Second)
		w.expectCorrections("+convert-to-slave 10.0.0.1 it reported that it was a master; lost ")
	})
}

// During a failover, its own record is enough. Repointing its replicas is not a correction, and the
// old master's return is reported once.
func TestRepointsDuringAFailoverAreNotCorrections(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(3)
		w.lead("a", nil)
		w.pass(6 * time.Second)
		for _, r := range all[1:] {
			r.SetLinkDelay(0, 4*time.Second) // keeps the failover open until the old master is back
		}
		all[0].Drop()
		w.until("switched", 5*time.Second, func() bool { return w.master().Address != addr(1) })
		all[0].Heal()
		w.until("converged", 30*time.Second, w.converged)
		w.pass(30 * time.Second)
		w.expectCorrections("+convert-to-slave 10.0.0.1")
		if got := w.count(isCorrect); got != 0 {
			t.Errorf("got %d corrections in addition to the failover; want 0", got)
		}
	})
}

// A failed command is not a correction. A command that is repeated, because the instance never
// starts to replicate, is reported once.
func TestRetriedCorrectionIsReportedOnce(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		w.lead("a", nil)
		w.pass(20 * time.Second)
		w.replicaOfManually(all[1], "NO", "ONE")
		all[1].Deny("replicaof", "slaveof")
		all[1].CutLink(true)
		w.pass(30 * time.Second)
		w.expectCorrections()
		all[1].Deny()
		for range 3 {
			w.until("demoted", 30*time.Second, func() bool { return !all[1].State().Master })
			w.replicaOfManually(all[1], "NO", "ONE")
		}
		all[1].CutLink(false)
		w.until("repointed", 30*time.Second, w.converged)
		repoints := 0
		for _, c := range w.commands() {
			if strings.HasPrefix(c, "sentineld-control") && strings.HasSuffix(c, " "+addr(1).Host+" 6379") {
				repoints++
			}
		}
		if repoints < 4 {
			t.Errorf("REPLICAOF was sent %d times: %q; want at least 4", repoints, w.commands())
		}
		w.expectCorrections("+convert-to-slave 10.0.0.2")
	})
}

// If an old master's process has survived, its offset gives the exact loss even after the failover
// has ended, and the record is corrected. A restarted process proves nothing.
func TestRecordedLossIsUpdatedWhenOldMasterReturns(t *testing.T) {
	for _, c := range []struct {
		name  string
		away  func(*fakeredis.Instance)
		back  func(*fakeredis.Instance)
		loss  raftlogv1.LossKind
		bytes int64
	}{
		{
			"survived", (*fakeredis.Instance).Drop,
			func(r *fakeredis.Instance) { r.Write(77); r.Heal() }, raftfsm.LossExact, 77,
		},
		{
			"restarted", (*fakeredis.Instance).Crash,
			func(r *fakeredis.Instance) { r.Restart(true) }, raftfsm.LossLowerBound, 0,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2, "keep-lost-writes", "off")
				w.lead("a", nil)
				w.pass(6 * time.Second)
				c.away(all[0])
				w.until("ended", 30*time.Second, func() bool { return len(w.master().History) == 1 })
				if f := w.master().History[0]; !f.Switched || f.Loss.Kind == raftfsm.LossExact {
					t.Fatalf("got %+v; want it switched, with a loss that is not exact", f)
				}
				w.pass(30 * time.Second)
				c.back(all[0])
				w.until("converged", 10*time.Second, w.converged)
				w.pass(30 * time.Second)
				if got := w.master().History[0].Loss; got.Kind != c.loss || got.Bytes != c.bytes {
					t.Errorf("lost %v %d, want %v %d", got.Kind, got.Bytes, c.loss, c.bytes)
				}
			})
		})
	}
}

// The second demotion must be recorded even if the old master has not replicated since the first.
func TestDemotionIsRecordedAgainAfterRestart(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		all[0].FailRewrite("ERR Rewriting config file: Permission denied")
		w.lead("a", nil)
		w.pass(6 * time.Second)
		all[0].Drop()
		w.until("ended", 30*time.Second, func() bool { return len(w.master().History) == 1 })
		all[0].CutLink(true)
		all[0].Heal()
		w.until("demoted", 10*time.Second, func() bool { return w.last().Loss.Kind == raftfsm.LossExact })
		all[0].Restart(false)
		w.pass(30 * time.Second)
		w.expectCorrections("+convert-to-slave 10.0.0.1", "+convert-to-slave 10.0.0.1")
	})
}

// A switchover's exact loss of 0 is withdrawn if the old master, which was never seen to replicate
// from the new one, comes back as a master. It may have accepted writes.
func TestZeroLossIsWithdrawnIfOldMasterReturnsAsMaster(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		// it will come back as a master
		all[0].FailRewrite("ERR Rewriting config file: Permission denied")
		var once sync.Once
		w.lead("a", func(p procedure.Point) {
			if p == procedure.AfterSwitch {
				once.Do(all[0].Crash)
			}
		})
		w.pass(6 * time.Second)
		w.mustOrder("a", addr(3))
		w.until("ended", 30*time.Second, func() bool { return len(w.master().History) == 1 })
		if f := w.last(); !f.Switched || f.Loss != (raftfsm.Loss{Kind: raftfsm.LossExact}) {
			t.Fatalf("got %+v; want it switched, with an exact loss of 0", f)
		}
		w.pass(30 * time.Second)
		all[0].Restart(false)
		if !all[0].State().Master {
			t.Fatal("it did not come back as a master")
		}
		w.until("converged", 20*time.Second, w.converged)
		w.pass(time.Second)
		if got := w.last().Loss; got.Kind == raftfsm.LossExact {
			t.Errorf("got %+v; want a loss that is not exact", got)
		}
	})
}
