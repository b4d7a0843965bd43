package resp

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// pause is CLIENT PAUSE: while it is on, every command waits.
type pause struct {
	active  atomic.Bool
	waiting atomic.Int64

	mu      sync.Mutex
	until   time.Time
	changed chan struct{} // closed when until is another moment
}

// maxPause bounds a pause: waiting clients hold connections, and a node that answers nobody for long is of no use.
const maxPause = 5 * time.Minute

// begin pauses for at least d, up to longestPause: a longer pause that is on stays.
func (p *pause) begin(d time.Duration) {
	d = min(d, maxPause)
	p.mu.Lock()
	defer p.mu.Unlock()
	if until := time.Now().Add(d); until.After(p.until) {
		p.setDeadline(until)
	}
}

// end ends the pause.
func (p *pause) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setDeadline(time.Time{})
}

// setDeadline changes the end of the pause. The caller holds mu.
func (p *pause) setDeadline(until time.Time) {
	if p.changed != nil {
		close(p.changed)
	}
	p.until, p.changed = until, make(chan struct{})
	p.active.Store(until.After(time.Now()))
}

// wait waits for the end of the pause; false where the connection, and ctx with it, ends earlier.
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
