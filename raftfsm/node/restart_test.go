package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestStateSurvivesRestartOfAnyNumberOfNodes(t *testing.T) {
	for _, down := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(down), func(t *testing.T) {
			inBubble(t, func(t *testing.T, h *harness) {
				h.mustPropose(h.leader(), monitor("m", 100))
				h.converge()
				index := h.members[0].State().Index()
				for _, m := range h.members[:down] {
					if err := m.halt(); err != nil {
						t.Error(err)
					}
				}
				for _, m := range h.members[:down] {
					m.restart()
				}
				h.leader()
				h.converge()
				for _, m := range h.members {
					s, _, err := m.Local()
					if err != nil || s.MasterCount() != 1 || s.Index() < index {
						t.Errorf(
							"n%d after the restart: %v; want 1 master and an index of at least %v",
							m.number,
							err,
							index,
						)
					}
				}
				h.mustPropose(h.members[0], monitor("n", 101))
			})
		})
	}
}

// A restarted node publishes the state from its own log, although no entry comes for hours.
func TestRestartPublishesTheState(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.mustPropose(h.leader(), monitor("m", 100))
		h.converge()
		m := h.others(h.leader())[0]
		if err := m.halt(); err != nil {
			t.Fatal(err)
		}
		m.create(m.server.id, m.hooks.voters)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		woken := make(chan error, 1)
		go func() {
			for {
				changed := m.Changed()
				_, _, err := m.Local()
				if err == nil {
					woken <- nil
					return
				}
				select {
				case <-changed:
				case <-ctx.Done():
					woken <- err
					return
				}
			}
		}()
		synctest.Wait()
		begun := time.Now()
		m.start()
		if err := <-woken; err != nil || time.Since(begun) > time.Second {
			t.Errorf("the state was published after %v: %v; want no error and at most %v", time.Since(begun),
				err, time.Second)
		}
	})
}

// Every node replaces old entries by a snapshot.
func TestLogIsCompacted(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		h.mustPropose(l, monitor("m", 100))
		for i := range trailingLogs + snapshotThreshold {
			h.mustPropose(l, option("m", "down-after-milliseconds", fmt.Sprint(1000+i)))
		}
		h.converge()
		time.Sleep(2*snapshotInterval + time.Second)
		for _, m := range h.members {
			metas, err := m.stores.snaps.List()
			if err != nil || len(metas) != 1 || metas[0].Index < snapshotThreshold {
				t.Errorf("n%d: snapshots %v, %v; want one at index %d or above, and no error", m.number, metas, err,
					snapshotThreshold)
			}
			first, err := m.stores.logs.FirstIndex()
			if err != nil || first <= 1 {
				t.Errorf("n%d: its log still begins at %d, %v; want no error and more than 1", m.number, first, err)
			}
		}
	})
}

// A node that restarts alone serves the state from its own log, and applies no entry twice when the
// others return.
func TestRestartedNodeServesLocalReadsWithoutALeader(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		for i := range 20 {
			h.mustPropose(h.leader(), monitor(fmt.Sprintf("m%d", i), 100+i))
		}
		h.converge()
		m := h.members[0]
		// half of the masters are in a snapshot, half in the log
		if err := m.server.raft.Load().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			h.mustPropose(h.leader(), monitor(fmt.Sprintf("n%d", i), 200+i))
		}
		h.converge()
		before, _, err := m.Local()
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range h.members {
			if err := o.halt(); err != nil {
				t.Error(err)
			}
		}
		m.restart()
		time.Sleep(10 * time.Second)
		s, age, err := m.Local()
		if err != nil || s.Index() < before.Index() || s.MasterCount() != 40 || age != -1 {
			t.Fatalf("alone after the restart: %v, age %v; want all 40 masters of unknown age, and no error", err, age)
		}
		if _, err := m.Read(t.Context()); !errors.Is(err, ErrNoLeader) {
			t.Errorf("linearizable read without a leader: %v; want %v", err, ErrNoLeader)
		}
		begun := time.Now()
		if _, err := m.Propose(t.Context(), monitor("o", 300)); !errors.Is(err, ErrNoLeader) ||
			time.Since(begun) > 1500*time.Millisecond {
			t.Errorf("proposal without a leader: %v after %v; want %v and after at most %v", err, time.Since(begun),
				ErrNoLeader, 1500*time.Millisecond)
		}
		for _, o := range h.others(m) {
			o.restart()
		}
		h.leader()
		h.converge()
		var want strings.Builder
		_ = raftfsm.WriteSnapshot(&want, h.members[1].State())
		var got strings.Builder
		_ = raftfsm.WriteSnapshot(&got, m.State())
		if want.String() != got.String() {
			t.Error("the node that replayed its own log differs from one that did not")
		}
	})
}

// If the applied index is lost, any log entry may have been published, so the node waits for a
// leader.
func TestNodeWithoutAnAppliedIndexWaitsForALeader(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.mustPropose(h.leader(), monitor("m", 100))
		h.converge()
		m := h.members[0]
		for _, o := range h.members {
			if err := o.halt(); err != nil {
				t.Error(err)
			}
		}
		m.stores.applied = lostApplied{&appliedMemory{}}
		m.restart()
		time.Sleep(5 * time.Second)
		if _, _, err := m.Local(); !errors.Is(err, ErrLoading) || !m.Status().Loading {
			t.Errorf("without the applied index: %v", err)
		}
		h.members[1].restart()
		h.eventually("the node serves reads once there is a leader", func() bool {
			_, _, err := m.Local()
			return err == nil
		})
	})
}

type lostApplied struct{ *appliedMemory }

func (lostApplied) load() progress { return progress{published: indexUnknown} }
