package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// synchronous starts a master in synchronous mode under constant writes, and waits until both of its
// replicas are members.
func (w *harness) synchronous() []*fakeredis.Instance {
	w.t.Helper()
	all := w.redis(2, raftfsm.SyncOption, raftfsm.SyncOn, "down-after-milliseconds", "30000")
	all[0].SetWriteRate(10_000)
	w.lead("a", nil)
	w.untilMembers(20*time.Second, all[1], all[2])
	return all
}

func (w *harness) hasMembers(want ...*fakeredis.Instance) bool {
	return slices.EqualFunc(w.master().Sync.Members(), want, func(r raftfsm.SyncReplica, i *fakeredis.Instance) bool {
		return r.Addr == i.Addr()
	})
}

func (w *harness) untilMembers(limit time.Duration, want ...*fakeredis.Instance) {
	w.t.Helper()
	w.until("the in-sync set has the expected members", limit, func() bool { return w.hasMembers(want...) })
}

// openBarrier opens a barrier connection to the master with the current version of the in-sync set.
func (w *harness) openBarrier() *redisconn.Conn {
	w.t.Helper()
	m, dialer := w.master(), redisconn.Dialer{DialContext: w.net.From("proxy")}
	c, err := dialer.Dial(w.ctx, redisconn.TargetOf(m, m.Address), redisconn.BarrierName(m.Sync.Version, "p"))
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

func (w *harness) isOpen(c *redisconn.Conn) bool {
	_, err := c.Ping(w.ctx)
	return err == nil
}

func TestFailedMembersAreRemovedInTime(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.synchronous()
		all[1].Crash()
		w.untilMembers(300*time.Millisecond, all[2])
		all[2].Hang()
		w.pass(time.Second)
		if !w.hasMembers(all[2]) {
			t.Error("a member was removed within the interval of its acknowledgements")
		}
		w.untilMembers(1100 * time.Millisecond)
		all[2].Resume()
		w.untilMembers(2*time.Second, all[2])
		all[1].Restart(false)
		w.untilMembers(20*time.Second, all[1], all[2])
	})
}

// A replica must not become a member while a proxy can release replies without it.
func TestOutdatedProxiesAreLockedOut(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.synchronous()
		all[1].Crash()
		w.untilMembers(time.Second, all[2])
		frozen, current := w.openBarrier(), w.openBarrier()

		all[1].Restart(false)
		w.until("the replica is joining", 20*time.Second, func() bool { return len(w.master().Sync.Replicas) == 2 })
		if err := current.SetName(w.ctx, redisconn.BarrierName(w.master().Sync.Version, "p")); err != nil {
			t.Fatal(err)
		}
		w.pass(500 * time.Millisecond)
		if !w.hasMembers(all[2]) || !w.isOpen(frozen) {
			t.Fatal("the leader did not wait for the proxy to adopt the new set")
		}

		w.untilMembers(time.Second, all[1], all[2])
		if w.isOpen(frozen) {
			t.Error("the replica is a member, but a proxy with the old set still has its barrier connection")
		}
		if !w.isOpen(current) {
			t.Error("the barrier connection of a proxy with the new set was closed")
		}
	})
}

// Without CLIENT LIST, the leader cannot know whether a proxy still uses the old set.
func TestReplicaIsNotAdmittedIfProxyLockoutFails(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.synchronous()
		all[1].Crash()
		w.untilMembers(time.Second, all[2])
		all[0].Deny("client|list")
		all[1].Restart(false)
		w.pass(30 * time.Second)
		if r, _ := w.master().Sync.Replica(all[1].Addr()); !r.Joining {
			t.Errorf("got %+v, want a joining replica", r)
		}
	})
}

// The replies that a proxy released without a replica must reach it before it becomes a member.
func TestAJoiningReplicaCatchesUpFirst(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.synchronous()
		all[1].Crash()
		w.untilMembers(time.Second, all[2])
		all[1].Restart(false)
		all[1].SetLag(5000) // half a second of writes, so it is in sync but never at the current offset
		w.until("the replica is joining", 20*time.Second, func() bool { return len(w.master().Sync.Replicas) == 2 })
		w.pass(5 * time.Second)
		if !w.hasMembers(all[2]) {
			t.Fatal("a replica became a member before it had the master's offset")
		}
		all[1].SetLag(0)
		w.untilMembers(time.Second, all[1], all[2])
	})
}

func TestMembersStayWhileMostNodesCannotReachTheMaster(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.synchronous()
		for _, host := range []string{"b", "c", all[1].Addr().Host, all[2].Addr().Host} {
			w.net.Drop(host, all[0].Addr())
		}
		w.until("a member is promoted", time.Minute, func() bool { return w.master().Address != all[0].Addr() })
		w.until("the failover ends", time.Minute, func() bool { return w.master().Failover == nil })
		if got := w.last().Durability; got != raftfsm.DurabilityGuaranteed {
			t.Errorf("got %v, want a guarantee", got)
		}
	})
}

// The write pause of a switchover would block the barrier of a proxy that still holds replies.
func TestASwitchoverWaitsForBarriers(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.synchronous()
		barrier := w.openBarrier()
		w.mustOrder("a", all[1].Addr())
		const barrierWait = 100 * time.Millisecond
		w.pass(barrierWait / 2)
		if s := all[0].State(); s.Paused || !s.Master {
			t.Fatalf("the handover began while a barrier connection was open: %+v", s)
		}
		_ = barrier.Close()
		w.until("the other member replicates from the new master", 30*time.Millisecond, func() bool {
			return all[2].State().Follows == all[1].Addr()
		})
		w.untilMembers(5*time.Second, all[0], all[2])
	})
}

// A barrier connection must not last from one term of an instance as the master to its next.
func TestAFormerMasterJoinsWithoutItsBarriers(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.synchronous()
		frozen := w.openBarrier()
		all[0].Deny("client|kill")
		w.mustOrder("a", all[1].Addr())
		w.pass(10 * time.Second)
		if !w.isOpen(frozen) || !w.hasMembers(all[2]) {
			t.Fatalf("got %+v; want an open barrier connection that keeps the former master out", w.master().Sync)
		}
		back := w.planned(all[0].Addr(), 5*time.Second)
		back.OperationID = "back"
		if _, err := w.orders("a").Begin(w.ctx, back); err != nil {
			t.Fatal(err)
		}
		w.pass(10 * time.Second)
		if w.master().Address != all[1].Addr() {
			t.Fatal("a switchover promoted the former master with its barrier connection")
		}
		all[0].Deny()
		w.untilMembers(time.Minute, all[0], all[2])
		if w.isOpen(frozen) {
			t.Error("the former master is a member, but still has a barrier connection")
		}
	})
}
