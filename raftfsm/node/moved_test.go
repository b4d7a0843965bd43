package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A member that restarts at another address is reached there, and its address is committed.
func TestMemberRestartedAtAnotherAddressIsReached(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		m := h.others(l)[0]
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		m.moved = 100
		m.restart()
		h.eventually("the cluster knows the new address", func() bool {
			for _, s := range l.State().Servers() {
				if s.ID == string(m.server.self) {
					return s.Address == m.o.Raft.String()
				}
			}
			return false
		})
		h.converge()
		h.eventually("the member has registered the new address", func() bool {
			n, _ := l.State().Node(string(m.server.self))
			return n.Raft == addr(m.number, 26679) && n.GRPC == addr(m.number, 26579)
		})
		h.converge()
		h.mustPropose(m, monitor("m", 100))
		// The others reach it there when it leads.
		if err := l.TransferLeadership(t.Context(), string(m.server.self)); err != nil {
			t.Fatal(err)
		}
		h.mustPropose(h.others(h.leader(m))[0], monitor("n", 101))
	})
}

// A node restarts at the address of a dead member and leads. Its address cannot be committed before
// that member is removed. Its other duties run meanwhile, so that the member can be removed.
func TestLeaderAtADeadMembersAddressCanRemoveIt(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		l := h.leader()
		m, dead := h.others(l)[0], h.others(l)[1]
		for _, o := range []*member{m, dead} {
			if err := o.halt(); err != nil {
				t.Fatal(err)
			}
		}
		h.drop(dead)
		m.host = dead.number
		m.restart()
		h.eventually("the node is reachable at its new address", func() bool {
			return l.leader.slot.get() != nil && slices.Contains(l.Heard(), string(m.server.self))
		})
		h.eventually("the node is the leader", func() bool {
			if m.leader.slot.get() == nil {
				_ = l.TransferLeadership(t.Context(), string(m.server.self)) // the result is checked below
			}
			return m.leader.slot.get() != nil
		})
		time.Sleep(time.Minute)
		lead := m.leader.slot.get()
		if lead == nil || lead.absences.duration(dead.server.self) < 30*time.Second {
			t.Fatalf("the dead member was unreachable for %v; want at least 30s",
				lead.absences.duration(dead.server.self))
		}
		if err := m.RemoveNode(t.Context(), string(dead.server.self), nil); err != nil {
			t.Fatal(err)
		}
		h.eventually("its address is committed", func() bool {
			return slices.ContainsFunc(m.State().Servers(), func(v raftfsm.Server) bool {
				return v.ID == string(m.server.self) && v.Address == m.o.Raft.String()
			})
		})
	})
}

// A node that runs with a copy of a running member's dir is refused, because each of the two could
// vote in one term.
func TestNodeWithACopiedDataDirectoryIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		m := h.others(l)[0]
		h.converge()
		here := m.o.Raft.String()
		node := m.registrar.registration()
		node.Raft, node.Grpc = addr(77, 26579).Proto(), addr(77, 26479).Proto()
		c := memClient{memPeers{h, m.number}, l.o.GRPC.String()}
		resp, err := c.Join(t.Context(),
			&peerv1.JoinRequest{Node: node, ClusterName: "test", ClusterId: l.State().Cluster().ID})
		if err != nil || resp.GetAdmitted() || !strings.Contains(resp.GetReason(), "its data directory was copied") {
			t.Errorf("got %v, %+v; want it refused because its data directory was copied", err, resp)
		}
		if s := l.State().Servers(); !slices.ContainsFunc(s, func(v raftfsm.Server) bool {
			return v.ID == string(m.server.self) && v.Address == here
		}) {
			t.Errorf("members %v; want %s at %s among them", s, m.server.self, here)
		}
		if at := l.membership.overrides.resolve(m.server.self, raft.ServerAddress(here)); string(at) != here {
			t.Errorf("the leader sends to %s; want %v", at, here)
		}
		// A member that has changed only its Raft port is not a copy.
		node.Grpc = m.o.GRPC.Proto()
		resp, err = c.Join(t.Context(), &peerv1.JoinRequest{
			Node: node, ClusterName: "test", ClusterId: l.State().Cluster().ID, ProcessId: m.server.processID,
		})
		if err != nil || !resp.GetAdmitted() {
			t.Errorf("got %v, %+v; want it admitted", err, resp)
		}
	})
}

// All members restart at other addresses, so that no leader can be elected at the old ones.
func TestClusterRecoversAfterAllAddressesChange(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		h.mustPropose(h.leader(), monitor("m", 100))
		h.converge()
		var peers []string
		for _, m := range h.members {
			if err := m.halt(); err != nil {
				t.Fatal(err)
			}
			peers = append(peers, addr(m.number, 26579).String())
		}
		for _, m := range h.members {
			m.moved, m.peers = 100, peers
			m.restart()
		}
		l := h.leader()
		h.eventually("all new addresses are committed", func() bool {
			for _, m := range h.members {
				for _, v := range l.State().Servers() {
					if v.ID == string(m.server.self) && v.Address != m.o.Raft.String() {
						return false
					}
				}
				if n, ok := l.State().Node(string(m.server.self)); !ok || n.GRPC != m.o.GRPC {
					return false
				}
			}
			return true
		})
		h.converge()
		for _, m := range h.members {
			if _, ok := m.State().Master("m"); !ok {
				t.Errorf("n%d has forgotten the master", m.number)
			}
		}
		if err := l.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		h.mustPropose(h.leader(h.others(l)...), monitor("n", 101))
	})
}

// A node at the address of a member is refused. The reason names the member and what to do.
func TestJoinAtAMembersAddressIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		l := h.leader()
		old := h.others(l)[0]
		if err := old.halt(); err != nil {
			t.Fatal(err)
		}
		m := h.add(9)
		h.drop(m)
		req := &peerv1.JoinRequest{Node: m.registrar.registration(), ClusterName: "test"}
		req.Node.Raft = old.o.Raft.Proto()
		resp, err := l.admission.join(t.Context(), req)
		want := fmt.Sprintf(
			"belongs to the member %s (%s): if %[1]s is permanently gone, run: sentinelctl node remove %[1]s",
			old.o.NodeID, old.server.self,
		)
		if err != nil || resp.GetAdmitted() || !strings.Contains(resp.GetReason(), want) {
			t.Errorf("%v, %q, want %q", err, resp.GetReason(), want)
		}
		old.restart()
	})
}

// All members restart at each other's addresses, as containers do if addresses are assigned in
// start order.
func TestClusterRecoversAfterMembersSwapAddresses(t *testing.T) {
	for _, hosts := range [][]int{{2, 1, 3}, {2, 3, 1}} {
		t.Run(fmt.Sprint(hosts), func(t *testing.T) {
			inBubble(t, func(t *testing.T, h *harness) {
				h.converge()
				var peers []string
				for _, m := range h.members {
					if err := m.halt(); err != nil {
						t.Fatal(err)
					}
					peers = append(peers, m.o.GRPC.String())
				}
				for i, m := range h.members {
					m.host, m.peers = hosts[i], peers
					m.trans = nil // or a member that starts early may be connected to this one at its former address
					m.create(m.server.id, m.hooks.voters)
				}
				for _, m := range h.members {
					m.start()
				}
				h.eventually("all new addresses are committed", func() bool {
					for _, m := range h.members {
						for _, v := range h.members[0].State().Servers() {
							if v.ID == string(m.server.self) && v.Address != m.o.Raft.String() {
								return false
							}
						}
					}
					return true
				})
				h.converge()
				h.mustPropose(h.leader(), monitor("m", 100))
			})
		})
	}
}

// A member that claims the address at which another one runs does not get it.
func TestMemberCannotClaimAnAddressInUse(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		m := h.others(l)[0]
		join := func(at *member) *peerv1.JoinResponse {
			t.Helper()
			node := m.registrar.registration()
			node.Raft = at.o.Raft.Proto()
			c := memClient{memPeers{h, m.number}, l.o.GRPC.String()}
			resp, err := c.Join(t.Context(), &peerv1.JoinRequest{
				Node: node, ClusterName: "test", ClusterId: l.State().Cluster().ID, ProcessId: m.server.processID,
			})
			if err != nil {
				t.Fatal(err)
			}
			return resp
		}
		before := l.State().Servers()
		for _, at := range h.others(m) {
			if resp := join(at); resp.GetAdmitted() || !strings.Contains(resp.GetReason(), "belongs to the member") {
				t.Errorf("at the address of n%d: got %v; want a refusal that names the member", at.number, resp)
			}
		}
		if !join(m).GetAdmitted() || !slices.Equal(l.State().Servers(), before) {
			t.Errorf("members %v; want %v", l.State().Servers(), before)
		}
	})
}
