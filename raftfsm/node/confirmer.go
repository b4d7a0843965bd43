package node

import (
	"context"
	"sync"
)

// confirmer confirms leadership and the commit index once for many callers. A round serves the calls that were made before it began.
type confirmer struct {
	// ask returns an index at or above what was committed when it began, once it is certain that no node led a later term then.
	ask func() (uint64, error)

	mu      sync.Mutex
	next    *round
	running bool
}

// round is one call of ask, with its result.
type round struct {
	done  chan struct{}
	index uint64
	err   error
}

// confirm waits for the next round. run starts the goroutine that carries out rounds.
func (c *confirmer) confirm(ctx context.Context, run func(func())) (uint64, error) {
	c.mu.Lock()
	r := c.next
	if r == nil {
		r = &round{done: make(chan struct{})}
		c.next = r
	}
	if !c.running {
		c.running = true
		run(c.rounds)
	}
	c.mu.Unlock()
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

func (c *confirmer) rounds() {
	for {
		c.mu.Lock()
		r := c.next
		c.next = nil
		c.running = r != nil
		c.mu.Unlock()
		if r == nil {
			return
		}
		r.index, r.err = c.ask()
		close(r.done)
	}
}
