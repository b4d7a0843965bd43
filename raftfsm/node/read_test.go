package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Calls during a round share the next round. A call whose context is done returns immediately.
func TestReadIndexBatcherSharesRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var round uint64
		broken := errors.New("no majority")
		c := readIndexBatcher{fetch: func() (uint64, error) {
			time.Sleep(time.Second)
			round++
			if round == 3 {
				return 0, broken
			}
			return round, nil
		}}
		run := func(f func()) { go f() }
		expect := func(name string, index uint64, want error, after time.Duration) func() {
			begun := time.Now()
			return func() {
				got, err := c.await(t.Context(), run)
				if got != index || !errors.Is(err, want) || time.Since(begun) != after {
					t.Errorf("%s: %d, %v after %v; want %d, %v after %v", name, got, err, time.Since(begun),
						index, want, after)
				}
			}
		}
		var wg sync.WaitGroup
		wg.Go(expect("the first", 1, nil, time.Second))
		synctest.Wait()
		for range 50 {
			wg.Go(expect("during the first round", 2, nil, 2*time.Second))
		}
		leaves, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := c.await(leaves, run); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a call whose context has ended: %v; want %v", err, context.DeadlineExceeded)
		}
		time.Sleep(1500 * time.Millisecond)
		for range 50 {
			wg.Go(expect("in a round that fails", 0, broken, 1499*time.Millisecond))
		}
		wg.Wait()
		expect("after the failed round", 4, nil, time.Second)()
	})
}

// Reads on a follower during a call to the leader share the next call, and each returns what was
// committed before it began.
func TestReadsOfAFollowerShareCalls(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		l := h.leader()
		f := h.others(l)[0]
		index := h.mustPropose(l, monitor("m", 100)).Index
		var wg sync.WaitGroup
		read := func() {
			wg.Go(func() {
				s, err := f.Read(t.Context())
				if err != nil || s.Index() < index {
					t.Errorf("read: %v; want no error and index at least %v", err, index)
				}
			})
			synctest.Wait()
		}
		before := l.asked.Load()
		l.hangs.Store(true)
		read() // times out after confirmTimeout, and is retried
		for range 64 {
			read()
		}
		l.hangs.Store(false)
		wg.Wait()
		if asked := l.asked.Load() - before; asked != 3 {
			t.Errorf("the leader was asked %d times; want 3", asked)
		}
	})
}

// slowStore takes the given time for each write while slow is set.
type slowStore struct {
	raft.LogStore
	write time.Duration
	slow  atomic.Bool
}

func (s *slowStore) StoreLogs(logs []*raft.Log) error {
	if s.slow.Load() {
		time.Sleep(s.write)
	}
	return s.LogStore.StoreLogs(logs)
}

// Quorum checks must not pile up behind slow writes. They would fill Raft's queue, and block its heartbeats.
func TestLeaderWithASlowDiskKeepsServingReads(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		disks := map[*member]*slowStore{}
		for _, m := range h.members {
			if err := m.halt(); err != nil {
				t.Fatal(err)
			}
			disks[m] = &slowStore{LogStore: m.stores.logs, write: 900 * time.Millisecond} // Almost the stall limit.
			m.stores.logs = disks[m]
			m.restart()
		}
		h.converge()
		l := h.leader()
		disks[l].slow.Store(true)
		defer disks[l].slow.Store(false)
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		writers.Go(func() { // A command is waiting whenever a write ends.
			for sleep(ctx, 100*time.Millisecond) {
				writers.Go(func() { _, _ = l.Propose(ctx, monitor("m", 100)) })
			}
		})
		for term := l.Status().Term; sleep(ctx, time.Millisecond); {
			if err := l.Verify(t.Context(), term); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestReadFailsIfTheNodeDivergesMeanwhile(t *testing.T) {
	inBubble(t, func(t *testing.T, h *harness) {
		h.converge()
		m := h.others(h.leader())[0]
		h.isolate(m, true)
		result := make(chan error, 1)
		go func() {
			_, err := m.Read(t.Context())
			result <- err
		}()
		synctest.Wait()
		m.server.integrity.diverged.Store(true)
		h.isolate(m, false)
		if err := <-result; !errors.Is(err, ErrUntrusted) {
			t.Errorf("got %v; want %v", err, ErrUntrusted)
		}
	})
}
