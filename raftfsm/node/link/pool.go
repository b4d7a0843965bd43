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
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// poolIdleTimeout is how long a connection is kept after its last call. A follower calls the leader
// at least every five seconds.
const poolIdleTimeout = 15 * time.Second

// idleRecheckInterval is the shortest time between two checks of a connection. gRPC counts the idle time from the end
// of a call, so a connection is usually not idle yet at the first check.
const idleRecheckInterval = time.Second

var errClosed = errors.New("the node is stopping")

// Pool holds one gRPC connection to each recently called node.
type Pool struct {
	creds  credentials.TransportCredentials
	dialer DialFunc
	// connectTimeout limits one attempt to connect.
	connectTimeout time.Duration

	mu     sync.Mutex
	open   map[string]*pooledConn
	closed bool
}

// pooledConn is a connection in a Pool. Its fields are guarded by Pool.mu.
type pooledConn struct {
	*grpc.ClientConn
	faults    *faultRecorder
	lastUsed  time.Time   // when Conn last returned it
	idleTimer *time.Timer // calls closeIdle
}

// NewPool returns an empty Pool. dialer opens connections to other nodes, and nil means plain TCP.
func NewPool(creds credentials.TransportCredentials, dialer DialFunc, profile timing.Profile) *Pool {
	if dialer == nil {
		dialer = new(net.Dialer).DialContext
	}
	return &Pool{creds: creds, dialer: dialer, connectTimeout: profile.Connect(), open: map[string]*pooledConn{}}
}

// newConn creates a gRPC client for an address. It does not connect yet.
func (p *Pool) newConn(address string) (*pooledConn, error) {
	faults := &faultRecorder{TransportCredentials: p.creds, dialer: p.dialer}
	// With the passthrough scheme, the dialer resolves the name again for each attempt. Proxy
	// settings from the environment do not apply between nodes.
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(faults), grpc.WithContextDialer(faults.dial), grpc.WithNoProxy(),
		grpc.WithIdleTimeout(poolIdleTimeout),
		// After a partition has healed, calls must not be stuck on a connection that TCP has not
		// given up yet.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			// The backoff is short because it cannot be reset safely:
			// ClientConn.ResetConnectBackoff reads a map that the connection's own goroutine writes
			// (grpc-go 1.85). A node is dialed only when it is called.
			Backoff: backoff.Config{
				BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 100 * time.Millisecond,
			},
			MinConnectTimeout: p.connectTimeout,
		}),
	}
	cc, err := grpc.NewClient("passthrough:///"+address, options...)
	if err != nil {
		return nil, fmt.Errorf("connect to node %s: %w", address, err)
	}
	return &pooledConn{ClientConn: cc, faults: faults}, nil
}

// Conn returns the pooled connection to the node at an address, creating it if necessary. It does
// not connect or wait. The Pool owns the connection and closes it when it is idle, so call Conn
// again for each request.
func (p *Pool) Conn(address string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClosed
	}
	c := p.open[address]
	if c == nil {
		var err error
		if c, err = p.newConn(address); err != nil {
			return nil, err
		}
		c.idleTimer = time.AfterFunc(poolIdleTimeout, func() { p.closeIdle(address, c) })
		p.open[address] = c
	}
	c.lastUsed = time.Now()
	return c.ClientConn, nil
}

// Fault returns a [connfault.Fault] if calls to an address currently fail, because the node there could not be
// dialed or authenticated. Otherwise it returns nil.
func (p *Pool) Fault(address string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.open[address]; c != nil && c.GetState() == connectivity.TransientFailure {
		return c.faults.err()
	}
	return nil
}

// closeIdle closes a connection if it is idle and was not recently handed out. Otherwise it
// schedules another check.
func (p *Pool) closeIdle(address string, c *pooledConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
	case c.GetState() != connectivity.Idle || time.Since(c.lastUsed) < poolIdleTimeout:
		c.idleTimer.Reset(max(poolIdleTimeout-time.Since(c.lastUsed), idleRecheckInterval))
	default:
		delete(p.open, address)
		_ = c.Close() // fails only if it is already closed
	}
}

// Warm starts connecting to an address in the background.
func (p *Pool) Warm(address string) {
	if cc, err := p.Conn(address); err == nil {
		cc.Connect()
	}
}

// Client returns a peer service client that uses the connection of [Pool.ReadyConn].
func (p *Pool) Client(ctx context.Context, address string) (peerv1.PeerServiceClient, error) {
	cc, err := p.ReadyConn(ctx, address)
	if err != nil {
		return nil, err
	}
	return peerv1.NewPeerServiceClient(cc), nil
}

// ReadyConn returns the pooled connection to the node at an address once it is ready, waiting for at
// most one attempt to connect. An error means that nothing was sent.
func (p *Pool) ReadyConn(ctx context.Context, address string) (*grpc.ClientConn, error) {
	cc, err := p.Conn(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.connectTimeout)
	defer cancel()
	cc.Connect()
	for {
		s := cc.GetState()
		switch s {
		case connectivity.Ready:
			return cc, nil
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

// Dial returns a client with its own connection outside the pool. The client connects at its first
// call, and the caller must close it. If it cannot connect, a call returns a [connfault.Fault].
func (p *Pool) Dial(address string) (peerv1.PeerServiceClient, io.Closer, error) {
	cc, err := p.newConn(address)
	if err != nil {
		return nil, nil, err
	}
	return peerv1.NewPeerServiceClient(typedConn{cc}), cc, nil
}

// Close closes every pooled connection. Calls in progress fail, and so do later calls of Conn and
// Client.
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
