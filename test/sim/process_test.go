package sim

import (
	"context"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// process stands between one run of a node and the network. Its connections die with it, and stand still while it is paused.
type process struct {
	host  string
	links *links
	dead  chan struct{}
	mu    sync.Mutex
	open  map[net.Conn]bool
	// resumed is closed when the pause ends; nil while there is none. held counts the calls that it has held up, and put off are the writes and closes among them.
	resumed  chan struct{}
	held     int
	deferred []func()
}

func newProcess(host string, links *links) *process {
	return &process{host: host, links: links, dead: make(chan struct{}), open: map[net.Conn]bool{}}
}

// pause holds up the process's reads, dials and writes to its disk, and puts off what it sends. resume reports whether there were any.
func (p *process) pause() (resume func() bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resumed, p.held = make(chan struct{}), 0
	return func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, do := range p.deferred {
			do()
		}
		close(p.resumed)
		p.resumed, p.deferred = nil, nil
		return p.held > 0
	}
}

func (p *process) isPaused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resumed != nil
}

// waitWhilePaused returns once the process is not paused, or done is closed.
func (p *process) waitWhilePaused(done <-chan struct{}) {
	p.mu.Lock()
	resumed := p.resumed
	p.held++
	p.mu.Unlock()
	if resumed != nil {
		select {
		case <-resumed:
		case <-p.dead:
		case <-done:
		}
	}
}

// deferIfPaused reports whether the process is paused, and has do run at the end of that. A write or close must not wait: gRPC waits for them with a mutex held, and to
// wait for a mutex stops virtual time.
func (p *process) deferIfPaused(do func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed == nil || isClosed(p.dead) {
		return false
	}
	p.held++
	p.deferred = append(p.deferred, do)
	return true
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// kill closes all connections, and then lets the calls go on that a pause holds up.
func (p *process) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.open {
		_ = c.Close()
	}
	close(p.dead)
}

// track makes a connection one of the process.
func (p *process) track(c net.Conn) net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[c] = true; isClosed(p.dead) {
		_ = c.Close()
	}
	return &processConn{Conn: c, process: p, closed: make(chan struct{})}
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialer returns dial as the process uses it. The handshake takes the delay of the link.
func (p *process) dialer(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		p.waitWhilePaused(ctx.Done())
		peer, _, _ := net.SplitHostPort(address)
		if d := p.links.delay(p.host, peer) + p.links.delay(peer, p.host); d > 0 {
			select {
			case <-time.After(d):
			case <-ctx.Done():
			}
		}
		switch {
		case ctx.Err() != nil:
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
		case isClosed(p.dead):
			return nil, syscall.ENETUNREACH
		}
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return p.track(c), nil
	}
}

// listen returns the function by which the process opens ports.
func (p *process) listen(n *Network) func(ctx context.Context, network, address string) (net.Listener, error) {
	return func(ctx context.Context, network, address string) (net.Listener, error) {
		l, err := n.Listen(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return processListener{l, p}, nil
	}
}

type processListener struct {
	net.Listener
	process *process
}

func (l processListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.process.track(c), nil
}

type processConn struct {
	net.Conn
	process *process
	closed  chan struct{}
	once    sync.Once
}

func (c *processConn) Read(b []byte) (n int, err error) {
	if !isClosed(c.closed) {
		n, err = c.Conn.Read(b)
	}
	if c.process.waitWhilePaused(c.closed); isClosed(c.closed) {
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: net.ErrClosed}
	}
	return n, err
}

// Write sends after a pause whatever the deadline says by then, as a process does that is stopped just before its system call.
func (c *processConn) Write(b []byte) (int, error) {
	if isClosed(c.closed) {
		return 0, &net.OpError{Op: "write", Net: "tcp", Err: net.ErrClosed}
	}
	data := slices.Clone(b)
	if c.process.deferIfPaused(func() {
		_ = c.SetWriteDeadline(time.Time{})
		_, _ = c.Conn.Write(data)
	}) {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *processConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	if c.process.deferIfPaused(func() { _ = c.Conn.Close() }) {
		return c.SetReadDeadline(time.Now())
	}
	c.process.mu.Lock()
	delete(c.process.open, c.Conn)
	c.process.mu.Unlock()
	return c.Conn.Close()
}
