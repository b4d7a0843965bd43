package executor

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// pairs adds masters from 10.1.0.0, with one replica each from 10.2.0.0, and waits until they are
// discovered.
func (w *harness) pairs(n int) (masters, replicas []*fakeredis.Instance) {
	w.t.Helper()
	for i := range n {
		at := raftfsm.Addr{Host: fmt.Sprintf("10.1.%d.%d", i/200, i%200+1), Port: 6379}
		master := w.net.Add(at.String())
		master.Write(1000)
		replica := w.net.Add(fmt.Sprintf("10.2.%d.%d:6379", i/200, i%200+1))
		replica.Replicate(at)
		masters, replicas = append(masters, master), append(replicas, replica)
		w.must(&raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
			Name: fmt.Sprintf("n%03d", i), Address: at.Proto(),
			Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}},
		}}})
	}
	w.mu.Lock()
	w.leader = "c" // it accepts the facts, and does nothing else
	w.mu.Unlock()
	w.pass(30 * time.Second)
	return masters, replicas
}

// More groups have replicas to repoint than there are workers, and each attempt hangs until its
// deadline. A master that goes down in the meantime is replaced before the next attempt starts.
func TestFailoverHasPriorityOverQueuedRepoints(t *testing.T) {
	tier.Extended(t)
	play(t, func(t *testing.T, w *harness) {
		w.parallel = 2
		_, replicas := w.pairs(40)
		all := w.redis(1)
		hung := map[raftfsm.Addr]bool{}
		for _, r := range replicas {
			hung[r.Addr()] = true
		}
		var tried atomic.Int32
		w.onDial(func(ctx context.Context, a raftfsm.Addr) error {
			if hung[a] {
				tried.Add(1)
				<-ctx.Done()
			}
			return ctx.Err()
		})
		o, _ := w.newLeadership("a", nil)
		w.pass(6 * time.Second)
		for _, r := range replicas {
			w.replicaOfManually(r, addr(9).Host, "6379")
		}
		w.until("busy", 2*time.Minute, func() bool { return tried.Load() > 10 })
		all[0].Crash()
		w.until("switched", 30*time.Second, func() bool { return w.master().Address == addr(2) })
		f := w.master().Failover
		if took := f.SwitchedAtMs - f.ODownAtMs; took > o.e.o.Deadline.Milliseconds()+50 {
			t.Errorf("from objectively down to the switch: %d ms; want at most %v", took,
				o.e.o.Deadline.Milliseconds()+50)
		}
	})
}

// Far more masters than workers (200 with TEST_LONG) die at the same moment. Each is replaced once,
// and each failover completes.
func TestManySimultaneousFailoversComplete(t *testing.T) {
	tier.Extended(t)
	play(t, func(t *testing.T, w *harness) {
		n := tier.Pick(50, 200)
		w.parallel = 20
		masters, replicas := w.pairs(n)
		o, _ := w.newLeadership("a", nil)
		w.pass(6 * time.Second)
		for _, m := range masters {
			m.Crash()
		}
		ended := func() bool {
			for m := range o.State().Masters() {
				if len(m.History) == 0 {
					return false
				}
			}
			return true
		}
		wait.Poller{
			Limit: time.Minute, Interval: 50 * time.Millisecond,
		}.True(t, "every master has a finished failover", ended)
		for i, r := range replicas {
			m, _ := o.State().Master(fmt.Sprintf("n%03d", i))
			if m.Address != r.Addr() || len(m.History) != 1 || m.History[0].Outcome != raftfsm.OutcomeCompleted {
				t.Fatalf("%s: master %s, failover %+v, history %+v; want master %v, one past failover and outcome %v",
					m.Name, m.Address, m.Failover, m.History, r.Addr(), raftfsm.OutcomeCompleted)
			}
			if took := m.History[0].SwitchedAtMs - m.History[0].ODownAtMs; took > 1000 {
				t.Errorf("%s: from objectively down to the switch: %d ms; want at most 1000", m.Name, took)
			}
		}
	})
}
