package node

import (
	"context"
	"sync"
	"time"
)

// broadcast is a reusable signal that wakes all waiting goroutines. The zero value is ready for
// use.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

// next returns a channel that is closed by the next signal. To avoid missing a change, call next
// before reading the value that the signal is about.
func (b *broadcast) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

// signal wakes all goroutines that wait on a channel from next.
func (b *broadcast) signal() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// runEvery calls do once per interval until ctx is done. The first call happens after one interval.
func runEvery(ctx context.Context, pause time.Duration, do func()) {
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			do()
		}
	}
}

// sleep waits for the given time. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// pendingCounter counts operations in progress. Unlike with sync.WaitGroup, add may be called at
// any time during wait, and wait can be canceled.
type pendingCounter struct {
	mu   sync.Mutex
	n    int
	idle chan struct{} // closed when n drops to 0; nil if no goroutine has waited since
}

// add records the start of an operation. The caller must call done when the operation finishes.
func (t *pendingCounter) add() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n++
}

// done records the end of an operation, and wakes the callers of wait if it was the last one.
func (t *pendingCounter) done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n--
	if t.n == 0 && t.idle != nil {
		close(t.idle)
		t.idle = nil
	}
}

// busy reports whether any operation is in progress.
func (t *pendingCounter) busy() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.n > 0
}

// wait blocks until no operation is in progress. It returns ctx's error if ctx is done first.
func (t *pendingCounter) wait(ctx context.Context) error {
	t.mu.Lock()
	if t.n == 0 {
		t.mu.Unlock()
		return nil
	}
	if t.idle == nil {
		t.idle = make(chan struct{})
	}
	none := t.idle
	t.mu.Unlock()
	select {
	case <-none:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
