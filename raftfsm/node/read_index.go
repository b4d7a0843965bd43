package node

import (
	"context"
	"sync"
)

// readIndexBatcher lets concurrent callers share one request for the read index. Requests run in
// rounds, one at a time. A round serves only the callers that arrived before it began, so no caller
// gets an index that was determined before its call.
type readIndexBatcher struct {
	// fetch returns an index that is at least the commit index at the start of the call, after
	// confirming that no node was the leader of a later term at that time.
	fetch func() (uint64, error)

	mu      sync.Mutex
	next    *readIndexRound
	running bool
}

// readIndexRound is one call of fetch and its result.
type readIndexRound struct {
	done  chan struct{}
	index uint64
	err   error
}

// await returns the result of the next round that begins. If no round is in progress, it uses run
// to start the goroutine that runs the rounds.
func (c *readIndexBatcher) await(ctx context.Context, run func(func())) (uint64, error) {
	c.mu.Lock()
	r := c.next
	if r == nil {
		r = &readIndexRound{done: make(chan struct{})}
		c.next = r
	}
	if !c.running {
		c.running = true
		run(c.runRounds)
	}
	c.mu.Unlock()
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// runRounds runs one round after another until no caller is waiting.
func (c *readIndexBatcher) runRounds() {
	for {
		c.mu.Lock()
		r := c.next
		c.next = nil
		c.running = r != nil
		c.mu.Unlock()
		if r == nil {
			return
		}
		r.index, r.err = c.fetch()
		close(r.done)
	}
}
