package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

func TestLeadRunsDutiesOnlyDuringLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		var (
			mu     sync.Mutex
			inside = map[int]int{}
			terms  []uint64
			causes []error
		)
		ctx, cancel := context.WithCancel(t.Context())
		var g sync.WaitGroup
		for _, m := range h.members {
			g.Go(func() {
				err := m.Lead(ctx, func(ctx context.Context, term uint64) error {
					mu.Lock()
					inside[m.number]++
					if inside[m.number] > 1 {
						t.Errorf("n%d: new duties began before the old had returned", m.number)
					}
					terms = append(terms, term)
					mu.Unlock()
					<-ctx.Done()
					time.Sleep(2 * time.Second) // slow to return
					mu.Lock()
					inside[m.number]--
					causes = append(causes, context.Cause(ctx))
					mu.Unlock()
					return nil
				})
				if !errors.Is(err, context.Canceled) {
					t.Errorf("Lead: %v; want %v", err, context.Canceled)
				}
			})
		}
		for range 3 {
			l := h.leader()
			h.eventually("duties run", func() bool { mu.Lock(); defer mu.Unlock(); return inside[l.number] == 1 })
			h.isolate(l, true)
			h.leader(h.others(l)...)
			h.isolate(l, false)
			time.Sleep(5 * time.Second)
		}
		mu.Lock()
		for _, c := range causes {
			if !errors.Is(c, ErrLeadershipLost) {
				t.Errorf("duties ended with cause %v; want %v", c, ErrLeadershipLost)
			}
		}
		for i := 1; i < len(terms); i++ {
			if terms[i] <= terms[i-1] {
				t.Errorf("terms %v do not rise", terms)
			}
		}
		mu.Unlock()
		cancel()
		g.Wait()
	})
}

func TestDutiesThatFailRunAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		runs := 0
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = l.Lead(ctx, func(context.Context, uint64) error {
				if runs++; runs < 3 {
					return errors.New("not yet")
				}
				return nil
			})
		}()
		time.Sleep(time.Minute)
		cancel()
		<-done
		if runs != 3 {
			t.Errorf("duties ran %d times, want 3", runs)
		}
	})
}

func TestLateTimeoutNowOfAFormerLeaderIsIgnored(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		former := h.leader()
		next := h.others(former)[0]
		if err := former.TransferLeadership(t.Context(), string(next.server.self)); err != nil {
			t.Fatal(err)
		}
		h.eventually("all nodes know the new leader", func() bool {
			return !slices.ContainsFunc(h.others(next), func(m *member) bool {
				return m.server.leaderID() != string(next.server.self)
			})
		})
		term := next.Status().Term
		for _, member := range former.server.servers() {
			if member.ID != former.server.self && former.handover.sendTimeoutNow(member) == nil {
				t.Errorf("%s has accepted the request", member.ID)
			}
		}
		time.Sleep(time.Second) // This gives an unwanted election time to occur, in virtual time.
		if got := h.leader().Status().Term; got != term {
			t.Errorf("the term went from %d to %d; want no election", term, got)
		}
	})
}

func TestTransferLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		to := h.others(l)[0]
		if err := l.TransferLeadership(t.Context(), "nobody"); err == nil {
			t.Error("leadership was transferred to a node that is not a member")
		}
		if err := l.TransferLeadership(t.Context(), string(to.server.self)); err != nil {
			t.Fatal(err)
		}
		if got := h.leader(); got != to {
			t.Errorf("n%d leads, want n%d", got.number, to.number)
		}
		if err := l.TransferLeadership(t.Context(), ""); !errors.Is(err, ErrNotLeader) {
			t.Errorf("transfer on a follower: %v; want %v", err, ErrNotLeader)
		}
		// The target is isolated, so this node remains the leader, in a new leadership.
		gone := h.others(to)[0]
		h.isolate(gone, true)
		if err := to.TransferLeadership(t.Context(), string(gone.server.self)); err == nil {
			t.Error("leadership was transferred to an isolated node")
		}
		h.mustPropose(h.leader(to, h.others(gone)[0]), monitor("m", 100))
		h.isolate(gone, false)
	})
}

// In a transfer the duties of the old leader return before those of the next one begin.
func TestTransferWaitsForDuties(t *testing.T) {
	for _, how := range []string{"transfer", "stop"} {
		t.Run(how, func(t *testing.T) {
			inBubble(t, func(t *testing.T, h *harness) {
				l := h.leader()
				ctx, cancel := context.WithCancel(t.Context())
				var (
					g      sync.WaitGroup
					inside atomic.Int32
					begun  atomic.Int32
				)
				for _, m := range h.members {
					g.Go(func() {
						_ = m.Lead(ctx, func(ctx context.Context, _ uint64) error {
							begun.Add(1)
							if inside.Add(1) > 1 {
								t.Error("duties of two leaders run at the same time")
							}
							<-ctx.Done()
							time.Sleep(dutyStopTimeout / 2)
							inside.Add(-1)
							return nil
						})
					})
				}
				h.eventually("duties run", func() bool { return inside.Load() == 1 })
				if how == "stop" {
					if err := l.halt(); err != nil {
						t.Error(err)
					}
				} else if err := l.TransferLeadership(t.Context(), ""); err != nil {
					t.Error(err)
				}
				h.eventually("the next leader's duties run", func() bool { return begun.Load() == 2 })
				cancel()
				g.Wait()
			})
		})
	}
}

// A leader that stops transfers leadership first, so that the others need not wait for an election
// timeout.
func TestStoppingTransfersLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		begun := time.Now()
		if err := l.halt(); err != nil {
			t.Errorf("Run: %v", err)
		}
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("stopping took %v; want at most %v", took, 2*time.Second)
		}
		h.leader(h.others(l)...)
		if took := time.Since(begun); took > timing.Default.Heartbeat {
			t.Errorf("another node led after %v: leadership was not transferred; want at most %v", took,
				timing.Default.Heartbeat)
		}
	})
}
