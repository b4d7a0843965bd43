package node

import (
	"errors"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// A member with a full disk serves the leader's state. It serves nothing if that state cannot be
// fetched, and its own state if there is no leader.
func TestMemberWithAFullDiskServesTheLeadersState(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		m := h.others(h.leader())[0]
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		disk := &fullStore{LogStore: m.stores.logs}
		m.stores.logs = disk
		m.restart()
		h.converge()
		disk.full.Store(true)
		m.busy.Store(true) // A log that does not advance is replaced even in a mass failure.
		l := h.leader(h.others(m)...)
		knows := func(name string) bool {
			s, _, err := m.Local()
			if err != nil {
				return false
			}
			_, ok := s.Master(name)
			return ok
		}
		h.mustPropose(l, monitor("first", 100))
		time.Sleep(3 * time.Second)
		if !knows("first") {
			t.Error("the member does not serve the leader's state")
		}
		if s := m.Status(); s.AppliedIndex <= s.CommitIndex || s.Loading {
			t.Errorf("%+v; want its log to be behind its state", s)
		}
		h.mustPropose(l, monitor("second", 101))
		time.Sleep(3 * time.Second)
		if !knows("second") {
			t.Error("the member does not keep up with the leader's state")
		}
		disk.full.Store(false)
		h.mustPropose(l, monitor("third", 102))
		h.eventually("the member's log has caught up", func() bool {
			s := m.Status()
			return s.AppliedIndex <= s.CommitIndex && s.AppliedIndex == l.State().Index()
		})
	})
}

// A member that knows that it is behind serves nothing while the leader's state cannot be fetched.
func TestLaggingMemberServesNothingWhileThereIsALeader(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		m := h.others(l)[0]
		m.reader.knownLeaderIndex.Store(l.State().Index() + 1)
		if _, _, err := m.Local(); !errors.Is(err, ErrLoading) {
			t.Errorf("got %v; want %v", err, ErrLoading)
		}
		for _, o := range h.others(m) {
			h.isolate(o, true)
		}
		h.eventually("there is no leader", func() bool { return m.Leader() == "" })
		if _, _, err := m.Local(); err != nil {
			t.Errorf("without a leader: %v; want no error", err)
		}
	})
}

// A member's log advances, but falls behind. It copies the leader's state, except in a mass failure.
func TestSlowMemberCopiesNoStateInAMassFailure(t *testing.T) {
	tier.Extended(t)
	for name, busy := range map[string]bool{"mass failure": true, "normal operation": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, h *harness) {
				m := h.others(h.leader())[0]
				if err := m.halt(); err != nil {
					t.Fatal(err)
				}
				disk := &slowStore{LogStore: m.stores.logs, write: 450 * time.Millisecond}
				m.stores.logs = disk
				m.restart()
				h.converge()
				l := h.leader(h.others(m)...)
				m.busy.Store(busy)
				disk.slow.Store(true)
				defer disk.slow.Store(false)
				for range 8 * maxAppendEntries {
					if _, err := l.Propose(t.Context(), monitor("m", 100)); err != nil {
						t.Fatal(err)
					}
				}
				refused := false
				for ; m.State().Index() < l.State().Index(); time.Sleep(10 * time.Millisecond) {
					_, _, err := m.Local()
					refused = refused || errors.Is(err, ErrLoading)
				}
				copied := l.copies.Load() > 0
				if copied == busy {
					t.Errorf("the member has copied the state: %t; want %t", copied, !busy)
				}
				if busy && !refused {
					t.Error("the member has served an outdated state")
				}
			})
		})
	}
}
