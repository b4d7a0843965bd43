package proxy

import (
	"maps"
	"slices"
	"time"
)

const (
	// drainTimeout limits how long a barrier stays open after a failover has started.
	drainTimeout = 250 * time.Millisecond
	// drainWriteTimeout is how long a client may take to accept a reply during a drain. The leader
	// waits for the drain, so a slow client would delay the switchover for all clients.
	drainWriteTimeout = 10 * time.Millisecond
)

// drain stops forwarding commands to the master, which then replies to the commands that it has
// received and closes the connections. The returned channel is closed when all those replies have
// been forwarded. No link can join in the meantime.
func (g *gate) drain() <-chan struct{} {
	drained := make(chan struct{})
	g.mu.Lock()
	g.drained = drained
	links := slices.Collect(maps.Keys(g.links))
	if len(links) == 0 {
		close(drained)
	}
	g.mu.Unlock()
	for _, l := range links {
		l.draining.Store(true)
		l.limitWrite()
		_ = closeWrite(underlyingConn(l.server))
	}
	return drained
}

// limitWrite gives the client drainWriteTimeout to accept the reply that is written now.
func (l *link) limitWrite() { _ = l.client.SetWriteDeadline(time.Now().Add(drainWriteTimeout)) }
