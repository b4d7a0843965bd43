package node

import (
	"strings"
	"testing"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A node never asks again after a response that it was removed, so one failed connection must not cause that.
func TestFormerMemberAtAnUnreachableAddressIsNotRemoved(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		l := h.leader()
		m := h.others(l)[0]
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		askFrom := func(address raftfsm.Addr) *peerv1.BeginRepairResponse {
			t.Helper()
			resp, err := l.membership.beginRepair(t.Context(), &peerv1.BeginRepairRequest{
				Member: &peerv1.Member{RaftId: m.o.NodeID + "-00000000"}, Grpc: address.Proto(), ValidateOnly: true,
			})
			if err != nil {
				t.Fatal(err)
			}
			return resp
		}
		if resp := askFrom(m.o.GRPC); resp.GetRemoved() || !strings.Contains(resp.GetObstacle(), "cannot reach") {
			t.Errorf("at the member's address: got %v; want an obstacle", resp)
		}
		if resp := askFrom(raftfsm.Addr{Host: "192.0.2.1", Port: m.o.GRPC.Port}); !resp.GetRemoved() {
			t.Errorf("at another address: got %v; want the node to be removed", resp)
		}
	})
}
