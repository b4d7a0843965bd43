package executor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// A master without persistence restarts empty within down-after, and its replicas are about to
// resync from it. One of them replaces it first, although the master responds.
func TestEmptyRestartOfMasterLosesNoData(t *testing.T) {
	for _, c := range []struct {
		name    string
		away    time.Duration
		options []string
		before  func(w *harness, all []*fakeredis.Instance)
		saved   bool
	}{
		{name: "immediate restart", away: 10 * time.Millisecond, saved: true},
		{
			name: "keep-lost-writes is on, and none are lost", away: 10 * time.Millisecond,
			options: []string{"keep-lost-writes", "on"}, saved: true,
		},
		{name: "within down-after", away: 800 * time.Millisecond, saved: true},
		{
			name: "during the failover cooldown", away: 10 * time.Millisecond, saved: true,
			before: func(w *harness, all []*fakeredis.Instance) {
				for range 2 {
					old := w.master().Address
					at(all, old).Crash()
					w.until("switched", 10*time.Second, func() bool { return w.master().Address != old })
					at(all, old).Restart(false)
					w.until("converged", 10*time.Second, w.converged)
				}
			},
		},
		{name: "guard disabled", away: 10 * time.Millisecond, options: []string{"restart-guard", "no"}},
		{name: "paused", away: 10 * time.Millisecond, before: func(w *harness, _ []*fakeredis.Instance) {
			w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "test"}}})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2, c.options...)
				for _, i := range all { // the delay counts from when the link broke
					i.SetLinkDelay(10*time.Millisecond, c.away+50*time.Millisecond)
				}
				w.lead("a", nil)
				w.pass(12 * time.Second)
				if c.before != nil {
					c.before(w, all)
				}
				old := w.master().Address
				at(all, old).Crash()
				w.pass(c.away)
				at(all, old).Restart(true)
				w.pass(20 * time.Second)
				if now := w.master().Address; c.saved == (now == old) || c.saved == at(all, now).State().Empty {
					t.Fatalf("master %s, before %s; the data should be saved: %t\n%s", now, old, c.saved, w.describe())
				}
				if !c.saved {
					return
				}
				if f := w.last(); !strings.Contains(f.Reason, "came back with 0 keys") || f.LostRunID == "" ||
					f.Kind != raftfsm.KindAutomatic || f.Kept != "" {
					t.Errorf(
						"got %+v; want an automatic failover for an empty restart, with its run ID and no saved writes",
						f,
					)
				}
			})
		})
	}
}

func at(all []*fakeredis.Instance, a raftfsm.Addr) *fakeredis.Instance {
	return all[slices.IndexFunc(all, func(i *fakeredis.Instance) bool { return i.Addr() == a })]
}

// A disk-based resync erases the replicas' data within a fraction of a probe period. The failover
// therefore does not wait for the next regular probe, even if the master was read or queried just
// before the leader needs a new INFO. It does not wait for an unresponsive replica either.
func TestEmptyRestartFailsOverBeforeTheNextProbe(t *testing.T) {
	for _, c := range []struct {
		name  string
		late  time.Duration             // the delay between the probes' observation and the leader's evaluation
		fault func(*fakeredis.Instance) // of the replica with the better priority
	}{
		{name: "the leader evaluates immediately"},
		{name: "the leader evaluates later", late: 5 * time.Millisecond},
		{name: "the first candidate refuses", late: 5 * time.Millisecond, fault: func(i *fakeredis.Instance) {
			i.Deny("replicaof", "slaveof")
		}},
		{name: "a replica has died with the master", fault: (*fakeredis.Instance).Crash},
		{name: "a replica hangs", fault: (*fakeredis.Instance).Hang},
	} {
		t.Run(c.name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(2, "down-after-milliseconds", "30000")
				for _, i := range all { // the delay counts from when the link broke
					i.SetLinkDelay(10*time.Millisecond, 150*time.Millisecond)
				}
				all[1].SetPriority(1)
				w.lead("a", func(p procedure.Point) {
					if p == procedure.AfterBegin {
						time.Sleep(c.late)
					}
				})
				w.pass(12 * time.Second)
				want := all[1]
				if c.fault != nil {
					c.fault(all[1])
					want = all[2]
				}
				all[0].Crash()
				w.pass(10 * time.Millisecond)
				all[0].Restart(true)
				w.pass(20 * time.Second)
				if now := w.master().Address; now != want.Addr() || want.State().Empty {
					t.Errorf("the master is %s; want %s, with the data\n%s", now, want.Addr(), w.describe())
				}
			})
		})
	}
}
