package sim

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Network is an in-memory TCP network. A host is an IP address, and an address has the form
// IP:port. One mutex guards all state. Nothing blocks while holding it, and every wait is on a
// channel or a timer.
type Network struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener
	conns     map[*conn]struct{}
	cuts      map[direction]bool
	down      map[string]bool
	healed    chan struct{} // healed is closed and replaced when a cut ends.
	latency   time.Duration
	delay     func(from, to string) time.Duration
	byteTime  time.Duration // byteTime is how long a connection takes to send one byte.
	ports     uint16
}

// direction is one direction of the link between two hosts.
type direction struct{ from, to string }

// NewNetwork returns an empty network that delivers each write after the given latency.
func NewNetwork(latency time.Duration) *Network {
	return &Network{
		listeners: map[netip.AddrPort]*listener{}, conns: map[*conn]struct{}{}, cuts: map[direction]bool{},
		down:   map[string]bool{},
		healed: make(chan struct{}), latency: latency, ports: 40000,
	}
}

// SetDelay adds the result of delay to the latency of each write. Writes stay in order. delay must
// not call methods of the Network.
func (n *Network) SetDelay(delay func(from, to string) time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = delay
}

// SetBandwidth limits each direction of each connection to the given bits per second.
func (n *Network) SetBandwidth(bits int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.byteTime = 8 * time.Second / time.Duration(bits)
}

// Listen opens a listener at address, which must have the form IP:port.
func (n *Network) Listen(_ context.Context, network, address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[at] != nil {
		return nil, &net.OpError{
			Op: "listen", Net: network, Addr: net.TCPAddrFromAddrPort(at),
			Err: os.NewSyscallError("bind", syscall.EADDRINUSE),
		}
	}
	l := &listener{net: n, at: at, backlog: make(chan *conn, 128), closed: make(chan struct{})}
	n.listeners[at] = l
	return l, nil
}

// Listening returns the sorted ports on which a host is listening.
func (n *Network) Listening(host string) []int {
	n.mu.Lock()
	defer n.mu.Unlock()
	var ports []int
	for at := range n.listeners {
		if at.Addr().String() == host {
			ports = append(ports, int(at.Port()))
		}
	}
	slices.Sort(ports)
	return ports
}

// From returns a dial function for connections that originate at host.
func (n *Network) From(host string) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return nil, err
		}
		for {
			c, wait, err := n.tryDial(host, to)
			if c != nil {
				return c, nil
			}
			if err == nil {
				select {
				case <-wait:
					continue
				case <-ctx.Done():
					err = ctx.Err()
				}
			}
			return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(to), Err: err}
		}
	}
}

// tryDial returns a connection or an error. If the link is cut, it instead returns a channel that
// is closed when the dial should be retried.
func (n *Network) tryDial(host string, to netip.AddrPort) (net.Conn, <-chan struct{}, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	peer := to.Addr().String()
	switch {
	case n.down[host]:
		return nil, nil, os.NewSyscallError("connect", syscall.ENETUNREACH)
	case n.cuts[direction{host, peer}] || n.cuts[direction{peer, host}]:
		return nil, n.healed, nil
	case n.listeners[to] == nil || n.down[peer]:
		return nil, nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	n.ports = max(40000, n.ports+1)
	from := netip.AddrPortFrom(netip.MustParseAddr(host), n.ports)
	there, back := newStream(direction{host, peer}), newStream(direction{peer, host})
	client := &conn{net: n, local: from, remote: to, out: there, in: back}
	server := &conn{net: n, local: to, remote: from, out: back, in: there}
	select {
	case n.listeners[to].backlog <- server:
	default:
		return nil, nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	n.conns[client], n.conns[server] = struct{}{}, struct{}{}
	return client, nil, nil
}

// Cut silently drops all packets from one host to another until Heal is called. Dials hang, and
// written data is held back.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[direction{from, to}] = true
	n.wakeAll()
}

// Heal ends a Cut. Data written during the cut arrives with the next TCP retransmission. The
// retransmission intervals start at the first loss, and double from 200 ms up to two minutes.
func (n *Network) Heal(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := direction{from, to}
	if !n.cuts[w] {
		return
	}
	delete(n.cuts, w)
	now := time.Now()
	for c := range n.conns {
		if s := c.out; s.direction == w && !s.lost.IsZero() {
			s.stall, s.lost = nextRetry(s.lost, now), time.Time{}
		}
	}
	n.wakeAll()
}

// nextRetry returns the first time, at or after now, at which TCP retransmits data that it first
// sent at lost.
func nextRetry(lost, now time.Time) time.Time {
	at, wait := lost.Add(200*time.Millisecond), 400*time.Millisecond
	for at.Before(now) {
		at, wait = at.Add(wait), min(2*wait, 2*time.Minute)
	}
	return at
}

// Crash resets a host's connections as if its process had died, and refuses new connections until
// Revive is called.
func (n *Network) Crash(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down[host] = true
	for c := range n.conns {
		if c.local.Addr().String() == host {
			c.out.reset, c.closed = true, true
			delete(n.conns, c)
			c.in.wake()
			c.out.wake()
		}
	}
	n.wakeAll()
}

// Revive allows connections to and from a crashed host again.
func (n *Network) Revive(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.down, host)
}

// Conns returns the number of open connection endpoints.
func (n *Network) Conns() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.conns)
}

// wakeAll wakes all blocked reads and dials. The caller must hold n.mu.
func (n *Network) wakeAll() {
	for c := range n.conns {
		c.in.wake()
		c.out.wake()
	}
	close(n.healed)
	n.healed = make(chan struct{})
}

type listener struct {
	net     *Network
	at      netip.AddrPort
	backlog chan *conn
	closed  chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.net.mu.Lock()
	if l.net.listeners[l.at] != l {
		l.net.mu.Unlock()
		return net.ErrClosed
	}
	delete(l.net.listeners, l.at)
	close(l.closed)
	l.net.mu.Unlock()
	for {
		select {
		case c := <-l.backlog:
			_ = c.Close()
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

// stream is one direction of a connection.
type stream struct {
	direction direction
	chunks    []chunk
	eof       bool
	reset     bool
	// lost is when the first data held back by a cut was written. stall is when that data is
	// retransmitted.
	lost, stall time.Time
	changed     chan struct{}
}

type chunk struct {
	at   time.Time
	data []byte
}

func newStream(w direction) *stream { return &stream{direction: w, changed: make(chan struct{})} }

func (s *stream) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

type conn struct {
	net                         *Network
	local, remote               netip.AddrPort
	in, out                     *stream
	closed                      bool
	readDeadline, writeDeadline time.Time
}

func (c *conn) Read(b []byte) (int, error) {
	for {
		c.net.mu.Lock()
		n, until, err := c.tryRead(b)
		changed := c.in.changed
		c.net.mu.Unlock()
		if n > 0 || err != nil {
			return n, err
		}
		if until.IsZero() {
			<-changed
			continue
		}
		timer := time.NewTimer(time.Until(until))
		select {
		case <-changed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// tryRead returns data or an error without blocking. If there is neither, it returns the time at
// which to try again. The zero time means that the caller must wait until the stream changes.
func (c *conn) tryRead(b []byte) (n int, until time.Time, err error) {
	now := time.Now()
	in := c.in
	switch {
	case c.closed:
		return 0, until, c.opError("read", net.ErrClosed)
	case !c.readDeadline.IsZero() && !now.Before(c.readDeadline):
		return 0, until, c.opError("read", os.ErrDeadlineExceeded)
	case c.net.cuts[in.direction]:
		until = c.readDeadline
	case now.Before(in.stall):
		until = capAtDeadline(in.stall, c.readDeadline)
	case len(in.chunks) > 0 && now.Before(in.chunks[0].at):
		until = capAtDeadline(in.chunks[0].at, c.readDeadline)
	case len(in.chunks) > 0:
		n = copy(b, in.chunks[0].data)
		if in.chunks[0].data = in.chunks[0].data[n:]; len(in.chunks[0].data) == 0 {
			in.chunks = in.chunks[1:]
		}
		return n, until, nil
	case in.reset:
		return 0, until, c.opError("read", os.NewSyscallError("read", syscall.ECONNRESET))
	case in.eof:
		return 0, until, io.EOF
	default:
		until = c.readDeadline
	}
	return 0, until, nil
}

// capAtDeadline returns the earlier of a and the deadline b. A zero b means no deadline.
func capAtDeadline(a, b time.Time) time.Time {
	if b.IsZero() || a.Before(b) {
		return a
	}
	return b
}

func (c *conn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	now := time.Now()
	cut := c.net.cuts[c.out.direction]
	gone := (c.in.eof || c.in.reset) && c.allDataArrived(now)
	switch {
	case c.closed:
		return 0, c.opError("write", net.ErrClosed)
	case !c.writeDeadline.IsZero() && !now.Before(c.writeDeadline):
		return 0, c.opError("write", os.ErrDeadlineExceeded)
	case gone:
		return 0, c.opError("write", os.NewSyscallError("write", syscall.EPIPE))
	case len(b) == 0:
		return 0, nil
	}
	if cut && c.out.lost.IsZero() {
		c.out.lost = now
	}
	at := now.Add(c.net.latency)
	if c.net.delay != nil {
		at = at.Add(c.net.delay(c.out.direction.from, c.out.direction.to))
	}
	if before := c.out.chunks; len(before) > 0 && at.Before(before[len(before)-1].at) {
		at = before[len(before)-1].at
	}
	at = at.Add(time.Duration(len(b)) * c.net.byteTime)
	c.out.chunks = append(c.out.chunks, chunk{at, slices.Clone(b)})
	c.out.wake()
	return len(b), nil
}

// allDataArrived reports whether everything that the peer sent has arrived, including its close.
// Until then, a write must not reveal that the peer is gone. Otherwise gRPC would keep retrying on
// this connection, which never ends in virtual time.
func (c *conn) allDataArrived(now time.Time) bool {
	in := c.in
	return !c.net.cuts[in.direction] && !now.Before(in.stall) &&
		(len(in.chunks) == 0 || !now.Before(in.chunks[len(in.chunks)-1].at))
}

func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.closed, c.out.eof = true, true
	delete(c.net.conns, c)
	c.in.wake()
	c.out.wake()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	return c.updateDeadlines(func() { c.readDeadline, c.writeDeadline = t, t })
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.updateDeadlines(func() { c.readDeadline = t })
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.updateDeadlines(func() { c.writeDeadline = t })
}

// updateDeadlines calls set under the lock, and wakes a blocked Read so that it sees the new
// deadline.
func (c *conn) updateDeadlines(set func()) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("set", net.ErrClosed)
	}
	set()
	c.in.wake()
	return nil
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}
