package node

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestEntriesOfALaterTermThanTheirSenderAreRejected(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		m := h.others(h.leader())[0]
		st := m.Status()
		boundary := &snapshotBoundary{stores: m.stores, logs: m.stores.logs}
		for term, want := range map[uint64]error{st.Term: nil, st.Term + 1: ErrNotLeader} {
			req := &raft.AppendEntriesRequest{Term: st.Term, Entries: []*raft.Log{{Index: 1000, Term: term}}}
			if got := m.server.screen(boundary, req); !errors.Is(got, want) {
				t.Errorf("an entry of term %d in term %d: got %v; want %v", term, st.Term, got, want)
			}
		}
	})
}
