package node

import (
	"context"
	"sync"
)

// readIndexBatcher confirms leadership and the commit index once for many callers. A round serves the calls that were made before it began.
type readIndexBatcher struct {
	// fetch returns an index at or above what was committed when it began, once it is certain that no node led a later term then.
	fetch func() (uint64, error)

	mu      sync.Mutex
	next    *readIndexRound
	running bool
}

// readIndexRound is one call of ask, with its result.
type readIndexRound struct {
	done  chan struct{}
	index uint64
	err   error
}

// await waits for the next round. run starts the goroutine that carries out rounds.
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
