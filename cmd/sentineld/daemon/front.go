package daemon

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/resp"
	"github.com/raftsentinel/raftsentinel/api/web"
)

// sentinelEndpoint is a server of the Sentinel protocol on its listener; the zero value serves nothing.
type sentinelEndpoint struct {
	listener net.Listener
	server   *resp.Server
}

// newSentinelEndpoint makes a server on a listener, which is closed where that fails.
func (d *Daemon) newSentinelEndpoint(l net.Listener) (sentinelEndpoint, error) {
	s, err := d.newSentinelServer(l)
	if err != nil {
		return sentinelEndpoint{}, errors.Join(err, l.Close())
	}
	return sentinelEndpoint{l, s}, nil
}

// sentinelPort serves the Sentinel protocol on a port that a reload may open, move and close.
type sentinelPort struct {
	changes chan endpointChange

	mu      sync.Mutex
	current sentinelEndpoint
}

// endpointChange carries the next front; done is closed once it serves.
type endpointChange struct {
	sentinelEndpoint
	done chan struct{}
}

// addr is where it listens; nil for nowhere.
func (p *sentinelPort) addr() net.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current.listener == nil {
		return nil
	}
	return p.current.listener.Addr()
}

// clientCounts are the clients of the present port; false while it is off.
func (p *sentinelPort) clientCounts() (web.Clients, bool) {
	p.mu.Lock()
	server := p.current.server
	p.mu.Unlock()
	if server == nil {
		return web.Clients{}, false
	}
	return web.Clients(server.Counts()), true
}

// connections counts those of the present port.
func (p *sentinelPort) connections() int {
	p.mu.Lock()
	server := p.current.server
	p.mu.Unlock()
	if server == nil {
		return 0
	}
	return server.Connections()
}

// publish sends subscribers a message about something that only this node knows.
func (p *sentinelPort) publish(n api.Notice) {
	p.mu.Lock()
	server := p.current.server
	p.mu.Unlock()
	if server != nil {
		server.Publish(n.Channel, n.Payload)
	}
}

// replace replaces the present front, whose clients are disconnected; the zero front serves nothing.
func (p *sentinelPort) replace(ctx context.Context, next sentinelEndpoint) error {
	m := endpointChange{next, make(chan struct{})}
	select {
	case p.changes <- m:
		<-m.done
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run serves until ctx ends, or a server fails.
func (p *sentinelPort) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	now := p.current.start(ctx)
	for {
		select {
		case <-ctx.Done():
			return now.stopAndWait()
		case err := <-now.done:
			return err
		case next := <-p.changes:
			// The new port answers before the old one is closed.
			before := now
			now = next.start(ctx)
			p.mu.Lock()
			p.current = next.sentinelEndpoint
			p.mu.Unlock()
			err := before.stopAndWait()
			close(next.done)
			if err != nil {
				return errors.Join(err, now.stopAndWait())
			}
		}
	}
}

// runningEndpoint is a front that runs. A front that serves nothing never ends by itself.
type runningEndpoint struct {
	cancel context.CancelFunc
	done   chan error
}

func (f sentinelEndpoint) start(ctx context.Context) runningEndpoint {
	if f.server == nil {
		return runningEndpoint{}
	}
	ctx, stop := context.WithCancel(ctx)
	s := runningEndpoint{stop, make(chan error, 1)}
	go func() { s.done <- f.server.Run(ctx) }()
	return s
}

// stopAndWait stops it and waits for its last goroutine.
func (s runningEndpoint) stopAndWait() error {
	if s.cancel == nil {
		return nil
	}
	s.cancel()
	return <-s.done
}
