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

// sentinelEndpoint is a Sentinel protocol server and its listener. The zero value stands for a
// disabled port.
type sentinelEndpoint struct {
	listener net.Listener
	server   *resp.Server
}

// newSentinelEndpoint builds a server for l, without starting it. If that fails, it closes l.
func (d *Daemon) newSentinelEndpoint(l net.Listener) (sentinelEndpoint, error) {
	s, err := d.newSentinelServer(l)
	if err != nil {
		return sentinelEndpoint{}, errors.Join(err, l.Close())
	}
	return sentinelEndpoint{l, s}, nil
}

// sentinelPort serves the Sentinel protocol on a port that a reload can open, move or close.
type sentinelPort struct {
	changes chan endpointChange

	mu      sync.Mutex
	current sentinelEndpoint
}

// endpointChange asks [sentinelPort.run] to switch to another endpoint. done is closed when the new
// endpoint has been started and the old one has stopped.
type endpointChange struct {
	sentinelEndpoint
	done chan struct{}
}

// addr returns the listen address, or nil if the port is disabled.
func (p *sentinelPort) addr() net.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current.listener == nil {
		return nil
	}
	return p.current.listener.Addr()
}

// clientCounts returns the client statistics of the current endpoint, or false if the port is
// disabled.
func (p *sentinelPort) clientCounts() (web.Clients, bool) {
	p.mu.Lock()
	server := p.current.server
	p.mu.Unlock()
	if server == nil {
		return web.Clients{}, false
	}
	return web.Clients(server.Counts()), true
}

// connections returns the number of connections to the current endpoint, or 0 if the port is
// disabled.
func (p *sentinelPort) connections() int {
	p.mu.Lock()
	server := p.current.server
	p.mu.Unlock()
	if server == nil {
		return 0
	}
	return server.Connections()
}

// publish sends a message to this node's subscribers. It is for events that are not replicated.
func (p *sentinelPort) publish(n api.Notice) {
	p.mu.Lock()
	server := p.current.server
	p.mu.Unlock()
	if server != nil {
		server.Publish(n.Channel, n.Payload)
	}
}

// replace switches to the endpoint next, and waits until the old endpoint has stopped and
// disconnected its clients. The zero endpoint disables the port.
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

// run serves the current endpoint and applies replacements, until ctx is done or a server fails.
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
			// Start the new endpoint before stopping the old one.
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

// runningEndpoint is a handle for a started endpoint. For a disabled port it is the zero value,
// whose done channel never delivers.
type runningEndpoint struct {
	cancel context.CancelFunc
	done   chan error
}

// start runs the server in a new goroutine. For a disabled port, it returns the zero handle.
func (f sentinelEndpoint) start(ctx context.Context) runningEndpoint {
	if f.server == nil {
		return runningEndpoint{}
	}
	ctx, stop := context.WithCancel(ctx)
	s := runningEndpoint{stop, make(chan error, 1)}
	go func() { s.done <- f.server.Run(ctx) }()
	return s
}

// stopAndWait stops the server and returns its error after it has exited.
func (s runningEndpoint) stopAndWait() error {
	if s.cancel == nil {
		return nil
	}
	s.cancel()
	return <-s.done
}
