package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
)

// ConnectLimit is how long connecting to another node may take before a call is given up, unsent.
const ConnectLimit = 500 * time.Millisecond

// poolIdleTimeout is how long a connection is kept after the last call on it. A follower calls the leader every 5 s.
const poolIdleTimeout = 15 * time.Second

var errClosed = errors.New("the node is stopping")

// Pool holds one gRPC connection to each node that was called lately.
type Pool struct {
	creds  credentials.TransportCredentials
	dialer DialFunc // nil: TCP

	mu     sync.Mutex
	open   map[string]*pooledConn
	closed bool
}

// pooledConn is a connection of a Pool, which guards it.
type pooledConn struct {
	*grpc.ClientConn
	lastUsed  time.Time   // when a caller got it last
	idleTimer *time.Timer // closes it once it is idle
}

// NewPool connects to nothing. dialer reaches other nodes; nil dials TCP.
func NewPool(creds credentials.TransportCredentials, dialer DialFunc) *Pool {
	return &Pool{creds: creds, dialer: dialer, open: map[string]*pooledConn{}}
}

func (p *Pool) newConn(address string) (*grpc.ClientConn, error) {
	// passthrough: the dialer resolves again at each attempt. Proxies of the environment are not used between nodes.
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(p.creds), grpc.WithNoProxy(), grpc.WithIdleTimeout(poolIdleTimeout),
		// After a partition has healed, a connection that TCP still waits for must not hold up calls.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			// Short, because it cannot be reset: ClientConn.ResetConnectBackoff reads a map that the connection's own goroutine
			// writes (grpc-go 1.85). No node is dialled unless it is called.
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 100 * time.Millisecond},
			MinConnectTimeout: ConnectLimit,
		}),
	}
	if p.dialer != nil {
		options = append(options, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return p.dialer(ctx, "tcp", address)
		}))
	}
	cc, err := grpc.NewClient("passthrough:///"+address, options...)
	if err != nil {
		return nil, fmt.Errorf("connect to node %s: %w", address, err)
	}
	return cc, nil
}

// Conn returns the connection to the node at an address, whatever its state. The Pool owns it, and closes it a while after the last call on
// it: take it anew for each call.
func (p *Pool) Conn(address string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClosed
	}
	c := p.open[address]
	if c == nil {
		cc, err := p.newConn(address)
		if err != nil {
			return nil, err
		}
		c = &pooledConn{ClientConn: cc}
		c.idleTimer = time.AfterFunc(poolIdleTimeout, func() { p.closeIdle(address, c) })
		p.open[address] = c
	}
	c.lastUsed = time.Now()
	return c.ClientConn, nil
}

// closeIdle closes a connection that no call is using, and looks again later at one that is in use.
func (p *Pool) closeIdle(address string, c *pooledConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
	case c.GetState() != connectivity.Idle || time.Since(c.lastUsed) < poolIdleTimeout:
		c.idleTimer.Reset(poolIdleTimeout)
	default:
		delete(p.open, address)
		_ = c.Close() // it fails only where it is closed already
	}
}

// Warm begins to connect.
func (p *Pool) Warm(address string) {
	if cc, err := p.Conn(address); err == nil {
		cc.Connect()
	}
}

// Client connects, for calls to the node at an address. Its error means that nothing was sent.
func (p *Pool) Client(ctx context.Context, address string) (peerv1.PeerServiceClient, error) {
	cc, err := p.Conn(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, ConnectLimit)
	defer cancel()
	cc.Connect()
	for {
		s := cc.GetState()
		switch s {
		case connectivity.Ready:
			return peerv1.NewPeerServiceClient(cc), nil
		case connectivity.Shutdown:
			return nil, errClosed
		case connectivity.TransientFailure:
			return nil, fmt.Errorf("node %s cannot be reached", address)
		case connectivity.Idle, connectivity.Connecting:
		}
		if !cc.WaitForStateChange(ctx, s) {
			return nil, fmt.Errorf("node %s cannot be reached: %w", address, context.Cause(ctx))
		}
	}
}

// Dial opens a connection of the caller's own.
func (p *Pool) Dial(address string) (peerv1.PeerServiceClient, io.Closer, error) {
	cc, err := p.newConn(address)
	if err != nil {
		return nil, nil, err
	}
	return peerv1.NewPeerServiceClient(cc), cc, nil
}

// Close ends every connection; calls under way fail.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	var errs []error
	for _, c := range p.open {
		c.idleTimer.Stop()
		errs = append(errs, c.Close())
	}
	p.open = nil
	return errors.Join(errs...)
}
