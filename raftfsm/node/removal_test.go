package node

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestRemovedNodeRefusesRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		m := h.others(l)[0]
		if err := m.RemoveNode(t.Context(), string(l.server.self), nil); !errors.Is(err, ErrNotLeader) {
			t.Errorf("removal by a follower: %v; want %v", err, ErrNotLeader)
		}
		if err := l.RemoveNode(t.Context(), string(m.server.self), nil); err != nil {
			t.Fatal(err)
		}
		refuses := func() {
			t.Helper()
			h.eventually("the node reports the role removed", func() bool { return m.Status().Role == "removed" })
			_, _, local := m.Local()
			_, read := m.Read(t.Context())
			_, propose := m.Propose(t.Context(), monitor("m", 100))
			for _, err := range []error{local, read, propose} {
				if !errors.Is(err, ErrRemoved) {
					t.Errorf("a removed node: got %v; want %v", err, ErrRemoved)
				}
			}
		}
		refuses()
		m.restart()
		refuses()
		h.mustPropose(l, monitor("m", 100))
	})
}

// A node that was isolated when it was removed learns it from the others.
func TestPartitionedNodeLearnsOfItsRemoval(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		m := h.others(l)[0]
		h.isolate(m, true)
		time.Sleep(2 * time.Second)
		if err := l.RemoveNode(t.Context(), string(m.server.self), nil); err != nil {
			t.Fatal(err)
		}
		h.isolate(m, false)
		h.eventually("the node reports the role removed", func() bool { return m.Status().Role == "removed" })
		if term := l.leader.slot.get().term; h.leader(l).leader.slot.get().term != term {
			t.Error("the removed node has disturbed the leader")
		}
	})
}

func TestLeaderRemovesItself(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		_ = l.RemoveNode(t.Context(), string(l.server.self), nil)
		h.eventually("the old leader reports the role removed", func() bool { return l.Status().Role == "removed" })
		next := h.leader(h.others(l)...)
		h.mustPropose(next, monitor("m", 100))
		if isMember(next.State(), l.server.self) {
			t.Error("still a member")
		}
	})
}

func TestRemovalThatBreaksTheMajorityIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		away, here := h.others(l)[0], h.others(l)[1]
		h.isolate(away, true)
		time.Sleep(2 * time.Second)
		if err := l.RemoveNode(t.Context(), string(here.server.self), nil); !errors.Is(err, ErrQuorum) {
			t.Errorf("removal of the last reachable follower: %v; want %v", err, ErrQuorum)
		}
		if err := l.RemoveNode(t.Context(), string(away.server.self), nil); err != nil {
			t.Errorf("removal of the unreachable voter: %v", err)
		}
		if err := l.RemoveNode(t.Context(), "nobody", nil); err != nil {
			t.Errorf("removal of a node that is not a member: %v", err)
		}
		h.isolate(away, false)
	})
}

// haltingTransport holds back entries that change the members. The removed member must not get them
// either: it still counts until Raft uses the new configuration, a moment after it has sent the
// entry.
type haltingTransport struct {
	raftTransport
	on *atomic.Bool
}

func (t haltingTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if t.on.Load() && slices.ContainsFunc(req.Entries, func(l *raft.Log) bool {
		return l.Type == raft.LogConfiguration
	}) {
		return errors.New("its disk hangs")
	}
	return t.raftTransport.AppendEntries(id, target, req, resp)
}

// A member learns of its removal only after the removal is committed. The member never undoes it,
// but an uncommitted removal could still fail.
func TestRemovalIsReportedOnlyAfterItIsCommitted(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		sick := h.members[0]
		var on atomic.Bool
		for _, m := range h.members[1:] {
			if err := m.halt(); err != nil {
				t.Fatal(err)
			}
			m.create(m.server.id, m.hooks.voters)
			m.hooks.transport = func() raftTransport { return haltingTransport{m.transport(), &on} }
			m.start()
			h.converge()
		}
		if h.leader() == sick {
			h.eventually("another node is the leader", func() bool {
				return sick.TransferLeadership(t.Context(), "") == nil
			})
		}
		l := h.leader(h.members[1:]...)
		m := h.members[1]
		if m == l {
			m = h.members[2]
		}
		h.converge()
		on.Store(true)
		removed := make(chan error, 1)
		go func() { removed <- l.RemoveNode(t.Context(), string(m.server.self), nil) }()
		time.Sleep(100 * time.Millisecond)
		ask := func() *peerv1.JoinResponse {
			c := memClient{memPeers{h, m.number}, l.o.GRPC.String()}
			resp, err := c.Join(t.Context(),
				&peerv1.JoinRequest{
					Node: m.registrar.registration(), ClusterName: "test", ClusterId: l.State().Cluster().ID,
				})
			if err != nil {
				t.Fatal(err)
			}
			return resp
		}
		if resp := ask(); resp.GetRemoved() || !strings.Contains(resp.GetReason(), "not committed yet") {
			t.Errorf("got %+v; want it not removed yet, as that is not committed", resp)
		}
		on.Store(false)
		if err := <-removed; err != nil {
			t.Fatal(err)
		}
		if resp := ask(); !resp.GetRemoved() {
			t.Errorf("got %+v; want it removed", resp)
		}
	})
}

// A node that was admitted and never ran is removed after ten minutes. One that has registered
// stays.
func TestAdmittedNodeThatNeverRunsIsRemoved(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		lost, watching := h.add(4), h.add(5)
		watching.watches, watching.peers = true, []string{l.o.GRPC.String()}
		watching.create(watching.server.id, nil)
		h.admit(watching)
		h.converge()
		if err := watching.halt(); err != nil {
			t.Fatal(err)
		}
		if resp := h.apply(lost); !resp.GetAdmitted() {
			t.Fatalf("got %v; want it admitted", resp.GetReason())
		}
		member := func(m *member) bool { return isMember(l.State(), m.server.self) }
		time.Sleep(9 * time.Minute)
		if !member(lost) {
			t.Error("removed too early")
		}
		time.Sleep(2 * time.Minute)
		h.eventually("the node that never ran is removed", func() bool { return !member(lost) })
		if !member(watching) {
			t.Error("a registered observer that does not run was removed")
		}
		h.drop(lost)
	})
}

// A removal emits an event with the time of the removal, not that of the command before it, and the
// same on all nodes.
func TestRemovalEventHasTheTimeOfTheRemoval(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		l := h.leader()
		gone := h.others(l)[0]
		time.Sleep(tier.Pick(time.Minute, time.Hour))
		at := time.Now()
		if err := l.RemoveNode(t.Context(), string(gone.server.self), nil); err != nil {
			t.Fatal(err)
		}
		h.eventually("all nodes have applied the removal", func() bool {
			return !isMember(h.others(gone)[0].State(), gone.server.self) &&
				!isMember(h.others(gone)[1].State(), gone.server.self)
		})
		for _, m := range h.others(gone) {
			found := false
			events, _ := m.State().EventsSince(raftfsm.Cursor{})
			for e := range events {
				if e.Kind == raftfsm.EventNodeGone && e.Node == string(gone.server.self) {
					found = true
					if late := e.AtMs - at.UnixMilli(); late < 0 || late > 1000 {
						t.Errorf("n%d: the event is %d ms after the removal", m.number, late)
					}
				}
			}
			if !found {
				t.Errorf("n%d: no event", m.number)
			}
		}
	})
}
