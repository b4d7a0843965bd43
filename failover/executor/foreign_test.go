package executor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// details returns the details of the events of a kind, in order.
func (w *harness) details(kind string) (out []string) {
	w.t.Helper()
	events, _ := w.nodes["a"].State().EventsSince(raftfsm.Cursor{})
	for e := range events {
		if e.Kind == kind {
			out = append(out, e.Detail)
		}
	}
	return out
}

// A replica announces an address at which an unrelated Redis runs. That server gets no command
// although the master lists it, and the group works without it.
func TestForeignInstanceIsNotReconfigured(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		other := w.net.Add("10.0.9.9:6379")
		other.Write(500)
		was := other.State()
		all := w.redis(2)
		all[2].Announce(other.Addr())
		w.lead("a", nil)
		w.until("listed", 30*time.Second, func() bool {
			_, known := w.master().Instance(other.Addr())
			return known
		})
		w.pass(time.Minute)
		if got := w.details(raftfsm.EventMaintenance); len(got) != 1 ||
			!strings.Contains(got[0], "a different Redis server may be running") {
			t.Errorf("events %q; want one that reports a different Redis server", got)
		}
		all[0].Crash()
		w.until("failed over", 10*time.Second, func() bool {
			return w.master().Address != addr(1) && w.master().Failover == nil
		})
		all[0].Restart(false)
		w.until("the old master replicates", 30*time.Second, func() bool { return all[0].State().LinkUp })
		w.pass(time.Minute)
		if now := other.State(); !now.Master || now.ReplID != was.ReplID || now.Offset != was.Offset {
			t.Errorf("%+v, before %+v; want the same master, untouched", now, was)
		}
		if i := slices.IndexFunc(w.commands(), func(c string) bool {
			return strings.Contains(c, other.Addr().String())
		}); i >= 0 {
			t.Errorf("got %s; want no such command", w.commands()[i])
		}
	})
}

// Another cluster repoints a replica to its own master every 10 s. This cluster gives the replica
// up the second time, and takes it back once the other cluster gives it up.
func TestTwoClustersDoNotFightOverAReplica(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		other := w.net.Add("10.0.9.9:6379")
		other.Write(5)
		w.lead("a", nil)
		w.pass(20 * time.Second)
		for range tier.Pick(9, 30) {
			if all[2].State().Follows != other.Addr() {
				w.replicaOfManually(all[2], "10.0.9.9", "6379")
			}
			w.pass(20 * time.Second)
		}
		if got := w.details(raftfsm.EventFix); len(got) != 1 {
			t.Errorf("the replica was repointed %d times: %q; want once", len(got), got)
		}
		if got := w.details(raftfsm.EventMaintenance); len(got) != 1 ||
			!strings.Contains(got[0], "another cluster is also reconfiguring it") {
			t.Errorf("events %q; want one that reports that another cluster is also reconfiguring it", got)
		}
		w.replicaOfManually(all[2], addr(1).Host, "6379")
		w.until("the maintenance has ended", 30*time.Second, func() bool { return !w.master().InMaintenance(addr(3)) })
		w.until("converged", 10*time.Second, w.converged)
	})
}
