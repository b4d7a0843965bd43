package sim

import (
	"context"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// process simulates the OS process of one run of a node. Its connections close when it is killed,
// and stall while it is paused.
type process struct {
	host  string
	links *links
	dead  chan struct{}
	mu    sync.Mutex
	open  map[net.Conn]bool
	// resumed is closed when the pause ends, and is nil if the process is not paused. held counts
	// the calls that the pause has delayed. deferred holds the writes and closes to run when it
	// ends.
	resumed  chan struct{}
	held     int
	deferred []func()
	// pausedAt is the start of the current pause, and pausedFor is the length of all earlier ones.
	pausedAt  time.Time
	pausedFor time.Duration
	killedAt  time.Time
}

func newProcess(host string, links *links) *process {
	return &process{host: host, links: links, dead: make(chan struct{}), open: map[net.Conn]bool{}}
}

// pause blocks the process's reads, dials and disk writes, and defers its network writes. The
// returned function ends the pause and reports whether any call was delayed.
func (p *process) pause() (resume func() bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resumed, p.held, p.pausedAt = make(chan struct{}), 0, time.Now()
	return func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, do := range p.deferred {
			do()
		}
		close(p.resumed)
		p.resumed, p.deferred = nil, nil
		p.pausedFor += time.Since(p.pausedAt)
		return p.held > 0
	}
}

// timePaused returns the length of all pauses so far. A real process measures that with its timers.
func (p *process) timePaused() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed != nil {
		return p.pausedFor + time.Since(p.pausedAt)
	}
	return p.pausedFor
}

func (p *process) isPaused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resumed != nil
}

// waitWhilePaused blocks until the process is resumed or killed, or done is closed.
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

// deferIfPaused reports whether the process is paused and, if so, schedules do for the end of the
// pause. Writes and closes must not block: gRPC waits for them while holding a mutex, and waiting
// for a mutex stops virtual time.
func (p *process) deferIfPaused(do func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed == nil || p.isKilled() {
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

// kill closes all connections, and then releases the calls that a pause is blocking. It does
// nothing if the process has already been killed.
func (p *process) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isKilled() {
		return
	}
	for c := range p.open {
		_ = c.Close()
	}
	p.killedAt = time.Now()
	close(p.dead)
}

func (p *process) isKilled() bool { return isClosed(p.dead) }

// killTime returns when the process was killed. If it exited cleanly, the result is the current time.
func (p *process) killTime() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isKilled() {
		return time.Now()
	}
	return p.killedAt
}

// track wraps a connection so that pausing or killing the process affects it.
func (p *process) track(c net.Conn) net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[c] = true; p.isKilled() {
		_ = c.Close()
	}
	return &processConn{Conn: c, process: p, closed: make(chan struct{})}
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialer wraps dial for use by the process. The handshake incurs the link's delay in both
// directions.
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
		case p.isKilled():
			return nil, syscall.ENETUNREACH
		}
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return p.track(c), nil
	}
}

// listen returns the function with which the process opens listeners.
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

// Write defers the data while the process is paused. It then sends the data even if the deadline
// has passed, like a process that was stopped just before the system call.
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
