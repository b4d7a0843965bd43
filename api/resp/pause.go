package resp

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// pause implements CLIENT PAUSE. While it is active, commands wait.
type pause struct {
	active  atomic.Bool
	waiting atomic.Int64

	mu      sync.Mutex
	until   time.Time
	changed chan struct{} // Closed whenever until is set.
}

// maxPause limits a pause, because waiting clients hold connections and a paused node serves no
// lookups.
const maxPause = 5 * time.Minute

// begin pauses commands for d, but at most for maxPause. It never shortens an active pause.
func (p *pause) begin(d time.Duration) {
	d = min(d, maxPause)
	p.mu.Lock()
	defer p.mu.Unlock()
	if until := time.Now().Add(d); until.After(p.until) {
		p.setDeadline(until)
	}
}

// end releases all waiting commands.
func (p *pause) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setDeadline(time.Time{})
}

// setDeadline changes when the pause expires, and wakes the waiters. The caller must hold mu.
func (p *pause) setDeadline(until time.Time) {
	if p.changed != nil {
		close(p.changed)
	}
	p.until, p.changed = until, make(chan struct{})
	p.active.Store(until.After(time.Now()))
}

// wait blocks until the pause is over. It returns false if ctx is done first.
func (p *pause) wait(ctx context.Context) bool {
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	for {
		p.mu.Lock()
		left, ended := time.Until(p.until), p.changed
		if left <= 0 {
			p.active.Store(false)
			p.mu.Unlock()
			return true
		}
		p.mu.Unlock()
		over := time.NewTimer(left)
		select {
		case <-ended:
		case <-over.C:
		case <-ctx.Done():
		}
		over.Stop()
		if ctx.Err() != nil {
			return false
		}
	}
}
