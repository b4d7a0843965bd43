package node

import (
	"errors"
	"testing"
	"time"
)

// A node that starts with its site must not serve the state from before the site was lost.
func TestANodeWithAZoneCatchesUpBeforeItServes(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		leader := h.leader()
		h.converge()
		m := h.others(leader)[0]
		m.zone = "east"
		serves := func() bool {
			_, _, err := m.Local()
			return !errors.Is(err, ErrLoading)
		}
		h.isolate(m, true)
		h.mustPropose(leader, monitor("m", 100))
		m.restart()
		if time.Sleep(4 * time.Second); serves() {
			t.Error("the node served its stored state without waiting for a leader")
		}
		if time.Sleep(2 * time.Second); !serves() {
			t.Error("the partitioned node still serves nothing after 6 s")
		}

		m.restart()
		h.isolate(m, false)
		h.eventually("the node serves", serves)
		if got := m.State().MasterCount(); got != 1 {
			t.Errorf("the node serves %d masters, want 1", got)
		}
	})
}
