package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

// After two failed transfers to a dead node whose log is behind, the leader still accepts changes
// and can transfer leadership to another node. With hashicorp/raft's own transfer it could not
// (issue 696).
func TestTransferToADeadNodeBlocksNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		dead, other := h.others(l)[0], h.others(l)[1]
		h.isolate(dead, true)
		h.mustPropose(l, monitor("a", 100)) // the dead node misses this entry
		for i := range 2 {
			if err := l.TransferLeadership(t.Context(), string(dead.server.self)); !errors.Is(err, ErrNotTaken) &&
				!errors.Is(err, ErrNoSuccessor) {
				t.Errorf("transfer to a dead node: %v", err)
			}
			h.mustPropose(h.leader(l), monitor(fmt.Sprint("m", i), 101+i))
		}
		time.Sleep(10 * time.Second)
		err := l.TransferLeadership(t.Context(), string(dead.server.self))
		if want := "node " + dead.o.NodeID + " is unreachable: start it"; !errors.Is(err, ErrNoSuccessor) ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if err := l.TransferLeadership(t.Context(), string(other.server.self)); err != nil {
			t.Fatal(err)
		}
		h.mustPropose(h.leader(other), monitor("b", 300))
		h.isolate(dead, false)
	})
}

// A duty can transfer leadership. That cancels its context, but the transfer continues.
func TestDutyTransfersLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		next := h.others(l)[0]
		term := l.server.raft.Load().CurrentTerm()
		ctx, stop := context.WithCancel(t.Context())
		gone, ended := make(chan error, 1), make(chan struct{})
		go func() {
			defer close(ended)
			_ = l.Lead(ctx, func(ctx context.Context, _ uint64) error {
				gone <- l.TransferLeadership(ctx, string(next.server.self))
				<-ctx.Done()
				return nil
			})
		}()
		if err := <-gone; err != nil {
			t.Error(err)
		}
		if now := h.leader(); now != next || now.server.raft.Load().CurrentTerm() != term+1 {
			t.Errorf("%s leads in term %d, want %s in term %d", now.server.self, now.server.raft.Load().CurrentTerm(),
				next.server.self, term+1)
		}
		stop()
		<-ended
	})
}

// ignoredTransport loses every TimeoutNow without an error.
type ignoredTransport struct{ raftTransport }

func (ignoredTransport) TimeoutNow(
	raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse,
) error {
	return nil
}

// Until Raft has stopped, the heartbeats of a damaged leader keep the other nodes from electing another.
func TestDamagedLeaderDoesNotWaitForItsSuccessor(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.others(h.leader())[0]
		if err := l.halt(); err != nil {
			t.Fatal(err)
		}
		l.create(l.server.id, l.hooks.voters)
		l.hooks.transport = func() raftTransport { return ignoredTransport{l.transport()} }
		l.start()
		h.converge()
		if err := h.leader().TransferLeadership(t.Context(), string(l.server.self)); err != nil {
			t.Fatal(err)
		}
		h.mustPropose(h.leader(l), monitor("a", 100))

		in := l.server.integrity
		in.diverged.Store(true)
		in.changed.signal()
		time.Sleep(stepDownInterval) // The transfer is now waiting for the election.
		in.reportDamage(&checksum.DamageError{Path: "raft.db", Detail: "a page is invalid"})
		time.Sleep(stepDownInterval)
		if l.server.raft.Load() != nil {
			t.Errorf("Raft still runs %v after the damage", stepDownInterval)
		}
		_ = l.halt() // The node may have begun its repair.
	})
}

// dyingTransport isolates its node when leadership is transferred, before or after the TimeoutNow.
type dyingTransport struct {
	raftTransport
	dies func()
	late bool
}

func (t dyingTransport) TimeoutNow(
	id raft.ServerID,
	target raft.ServerAddress,
	req *raft.TimeoutNowRequest,
	resp *raft.TimeoutNowResponse,
) error {
	if !t.late {
		t.dies()
	}
	err := t.raftTransport.TimeoutNow(id, target, req, resp)
	t.dies()
	return err
}

// The target or the leader is isolated during a transfer. The next leader accepts changes, and so
// does the old one when it is elected again.
func TestInterruptedTransferBlocksNothing(t *testing.T) {
	for _, who := range []string{"target", "leader"} {
		for _, late := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s late=%v", who, late), func(t *testing.T) {
				inBubble(t, func(t *testing.T, h *harness) {
					l := h.others(h.leader())[0]
					target := h.others(l)[0]
					var armed atomic.Bool
					dies := func() {
						if armed.CompareAndSwap(true, false) {
							h.isolate(map[string]*member{"target": target, "leader": l}[who], true)
						}
					}
					if err := l.halt(); err != nil {
						t.Fatal(err)
					}
					l.create(l.server.id, l.hooks.voters)
					l.hooks.transport = func() raftTransport { return dyingTransport{l.transport(), dies, late} }
					l.start()
					h.converge()
					lead := func() {
						h.eventually("the node is the leader", func() bool {
							if l.leader.slot.get() == nil {
								// the result is checked below
								_ = h.leader().TransferLeadership(t.Context(), string(l.server.self))
							}
							return l.leader.slot.get() != nil
						})
					}
					lead()
					armed.Store(true)
					_ = l.TransferLeadership(t.Context(), string(target.server.self)) // it may succeed or not
					time.Sleep(5 * time.Second)
					h.mustPropose(h.leader(h.others(map[string]*member{"target": target, "leader": l}[who])...),
						monitor("a", 100))
					h.isolate(target, false)
					h.isolate(l, false)
					h.converge()
					lead()
					h.mustPropose(l, monitor("b", 101))
					if err := l.TransferLeadership(t.Context(), string(target.server.self)); err != nil {
						t.Error(err)
					}
				})
			})
		}
	}
}

// A transfer to a voter whose log is far behind is refused with that reason.
func TestTransferToALaggingNodeIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		behind := h.others(l)[0]
		if err := behind.halt(); err != nil {
			t.Fatal(err)
		}
		store := &fullStore{LogStore: behind.stores.logs}
		behind.stores.logs = store
		behind.restart()
		h.converge()
		store.full.Store(true)
		for i := range maxCaughtUpLag + 1 {
			h.mustPropose(l, monitor(fmt.Sprint("m", i), 100+i))
		}
		err := l.TransferLeadership(t.Context(), string(behind.server.self))
		if want := "node " + behind.o.NodeID + " has not caught up"; !errors.Is(err, ErrNoSuccessor) ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		store.full.Store(false)
	})
}

// A node that was isolated for a while gets the latest entries as soon as it is back, because the
// next failure may make it necessary for a majority.
func TestReconnectedNodeCatchesUpImmediately(t *testing.T) {
	for _, away := range []time.Duration{30 * time.Second, 10 * time.Minute} {
		t.Run(away.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, h *harness) {
				l := h.leader()
				back, next := h.others(l)[0], h.others(l)[1]
				h.isolate(back, true)
				h.mustPropose(l, monitor("a", 100))
				time.Sleep(away)
				h.isolate(back, false)
				h.eventually("the node is reachable", func() bool {
					return l.server.isReachable(back.server.self, l.server.raft.Load())
				})
				h.isolate(next, true)
				begun := time.Now()
				h.mustPropose(h.leader(l, back), monitor("b", 101))
				if took := time.Since(begun); took > time.Second {
					t.Errorf("a change took %v; want at most %v", took, time.Second)
				}
				h.isolate(next, false)
			})
		})
	}
}
