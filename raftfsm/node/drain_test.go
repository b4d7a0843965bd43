package node

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

func drain(m *member, end bool) *raftlogv1.Command {
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_DrainNode{DrainNode: &raftlogv1.DrainNode{Node: string(m.server.self), End: end}},
	}
}

// drained drains a member once the feature level allows it.
func (h *harness) drained(m *member) {
	h.t.Helper()
	h.eventually("level 4", func() bool { return h.leader().State().FeatureLevel() >= 4 })
	h.mustPropose(h.leader(), drain(m, false))
}

// A drained leader transfers leadership, without an election timeout, and does not lead again until
// it is undrained.
func TestDrainedNodeDoesNotLead(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		m := h.leader()
		h.drained(m)
		begun := time.Now()
		rest := h.others(m)
		l := h.leader(rest...)
		if took := time.Since(begun); took > 500*time.Millisecond {
			t.Errorf("another node leads after %v: there was an election timeout; want at most %v", took,
				500*time.Millisecond)
		}
		for range 3 {
			if err := l.TransferLeadership(t.Context(), string(m.server.self)); !errors.Is(err, ErrNoSuccessor) {
				t.Errorf("transfer to the drained node: %v; want %v", err, ErrNoSuccessor)
			}
			if h.leader(l) != l {
				t.Fatal("a refused transfer has ended the leadership")
			}
			// An election, and a transfer without a target.
			h.isolate(l, true)
			next := h.leader(h.others(l)...)
			h.isolate(l, false)
			if next == m {
				t.Fatal("a drained node was elected")
			}
			h.converge()
			if err := next.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			if l = h.leader(rest...); l == next {
				t.Error("leadership was not transferred")
			}
			m.restart()
			h.converge()
		}
		if err := l.halt(); err != nil {
			t.Fatal(err)
		}
		other := h.others(m)[0]
		if other == l {
			other = h.others(m)[1]
		}
		if h.leader(other, m) != other {
			t.Fatal("a leader that stopped transferred leadership to a drained node")
		}
		l.restart()
		h.converge()
		h.mustPropose(m, drain(m, true))
		if err := other.TransferLeadership(t.Context(), string(m.server.self)); err != nil {
			t.Fatal(err)
		}
		h.leader(m)
	})
}

// A stopping leader waits briefly for the only possible successor, which is not reachable yet.
func TestStoppingLeaderWaitsForItsSuccessor(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		drained, next := h.others(l)[0], h.others(l)[1]
		h.drained(drained)
		h.converge()
		h.isolate(next, true)
		h.eventually("the successor is unreachable", func() bool {
			_, err := l.handover.bestSuccessor(l.server.raft.Load())
			return err != nil
		})
		time.AfterFunc(100*time.Millisecond, func() { h.isolate(next, false) })
		if err := l.halt(); err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		if h.leader(next, drained) != next {
			t.Fatal("leadership was transferred to a drained node")
		}
		if took := time.Since(begun); took > 400*time.Millisecond {
			t.Errorf("another node leads after %v: there was an election timeout; want at most %v", took,
				400*time.Millisecond)
		}
		l.restart()
	})
}

// If only drained nodes are running, one of them eventually becomes the leader. It transfers
// leadership as soon as another node can take over.
func TestDrainedNodeLeadsIfNoOtherIsRunning(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		m := h.leader()
		h.drained(m)
		other := h.leader(h.others(m)...)
		third := h.others(m)[0]
		if third == other {
			third = h.others(m)[1]
		}
		h.mustPropose(m, drain(other, false))
		if h.leader(third) != third {
			t.Fatal("the only undrained node does not lead")
		}
		h.converge()
		if err := third.TransferLeadership(t.Context(), ""); !errors.Is(err, ErrNoSuccessor) {
			t.Errorf("transfer without a possible successor: %v; want %v", err, ErrNoSuccessor)
		}
		if err := third.halt(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(abstainTimeouts*timing.Default.Election - time.Second)
		for _, d := range []*member{m, other} {
			if d.leader.slot.get() != nil {
				t.Fatalf("drained n%d became the leader before its delay expired", d.number)
			}
		}
		l := h.leader(m, other)
		h.mustPropose(l, monitor("m", 100))
		time.Sleep(time.Minute)
		if l.leader.slot.get() == nil {
			t.Error("the drained leader stepped down without a successor")
		}
		third.restart()
		h.eventually("the undrained node is the leader", func() bool { return third.leader.slot.get() != nil })
		h.mustPropose(m, drain(m, true))
	})
}

// An undrained voter whose log is behind cannot be elected. The drained node remains the leader
// until that voter has caught up.
func TestDrainedNodeLeadsUntilOthersCatchUp(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		m := h.leader()
		rest := h.others(m)
		behind := rest[0]
		h.eventually("level 4", func() bool { return m.State().FeatureLevel() >= 4 })
		h.converge()
		if err := behind.halt(); err != nil {
			t.Fatal(err)
		}
		h.mustPropose(m, drain(m, false))
		l := h.leader(rest[1])
		h.mustPropose(l, monitor("m", 100))
		h.converge()
		if err := l.halt(); err != nil {
			t.Fatal(err)
		}
		behind.restart()
		h.eventually("the lagging node is the leader", func() bool { return behind.leader.slot.get() != nil })
		if _, ok := behind.State().Master("m"); !ok {
			t.Error("a committed entry is lost")
		}
		l.restart()
	})
}

// A drained node that was isolated does not disturb the leader when it is back.
func TestDrainedNodeReturnsWithoutElection(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		m := h.others(l)[0]
		h.drained(m)
		h.converge()
		term := l.leader.slot.get().term
		h.isolate(m, true)
		time.Sleep(time.Minute)
		h.isolate(m, false)
		time.Sleep(time.Minute)
		h.converge()
		if now := l.leader.slot.get(); now == nil || now.term != term {
			t.Error("the leader was disturbed")
		}
	})
}

// silentTransport drops TimeoutNow requests, which transfer leadership, while silent is set.
type silentTransport struct {
	raftTransport
	silent *atomic.Bool
}

func (t silentTransport) TimeoutNow(
	id raft.ServerID,
	target raft.ServerAddress,
	req *raft.TimeoutNowRequest,
	resp *raft.TimeoutNowResponse,
) error {
	if t.silent.Load() {
		return errors.New("lost")
	}
	return t.raftTransport.TimeoutNow(id, target, req, resp)
}

// A drained leader backs off after failed transfers, so that its duties can run.
func TestDrainedLeaderBacksOffAfterFailedTransfers(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.eventually("level 4", func() bool { return h.leader().State().FeatureLevel() >= 4 })
		h.converge()
		var silent atomic.Bool
		for _, m := range h.members {
			if err := m.halt(); err != nil {
				t.Fatal(err)
			}
			m.create(m.server.id, m.hooks.voters)
			m.hooks.transport = func() raftTransport { return silentTransport{m.transport(), &silent} }
			m.start()
			h.converge()
		}
		l := h.leader()
		silent.Store(true)
		h.mustPropose(l, drain(l, false))
		before := strings.Count(l.log.String(), "msg=leading ")
		time.Sleep(10 * time.Minute)
		if begun := strings.Count(l.log.String(), "msg=leading ") - before; begun < 5 || begun > 20 {
			t.Errorf("leadership began %d times in ten minutes; want 5 to 20 times", begun)
		}
		silent.Store(false)
		time.Sleep(2 * drainRetryMaxDelay)
		if h.leader() == l {
			t.Error("the drained node is still the leader")
		}
	})
}
