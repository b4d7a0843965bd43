// Package link connects the nodes of a cluster, for Raft and for gRPC. Both ends of a connection
// prove that they know the cluster secret before either accepts data from the other.
package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// maxPendingHandshakes limits the inbound connections that have not authenticated yet. Beyond
	// the limit, the oldest is closed. A real node needs only two round trips, so connections that
	// never authenticate cannot lock it out.
	maxPendingHandshakes = 128
	// maxInboundPerNode limits the connections from one other node, which normally needs at most
	// eight. While this node's log store is stalled, hashicorp/raft retains each request with its
	// connection and 256 KB of memory, and the caller reconnects for every retry.
	maxInboundPerNode = 32
)

var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

// DialFunc opens a connection, as [net.Dialer.DialContext] does.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// ErrNoState is the reason for refusing Raft connections to a node that has not opened its log yet,
// such as one that was just admitted.
var ErrNoState error = refusal{frozen.NoState}

// ErrNotANode means that the other side does not speak the node handshake.
var ErrNotANode = errors.New("it did not respond like a sentineld node")

// Link implements raft.StreamLayer with authenticated connections. Run must be running from before
// the transport is created until after it is closed. Until Open is called, every inbound connection
// is refused with a reason, because a node without state must not respond to Raft requests.
type Link struct {
	listener  net.Listener
	auth      currentAuth
	advertise raftfsm.Addr
	log       *sparselog.Logger
	dialer    DialFunc

	accepted chan net.Conn
	// closing is canceled when the link is closed, which ends every wait.
	closing context.Context
	cancel  context.CancelFunc

	mu        sync.Mutex
	clusterID string // empty until Open
	live      map[*trackedConn]struct{}
	pending   []*trackedConn // inbound and not yet authenticated, oldest first
}

// New returns a Link that owns the listener. It starts no goroutines. advertise is the address that
// Addr returns. dial opens connections to other nodes, and nil means plain TCP.
func New(l net.Listener, auth Auth, advertise raftfsm.Addr, dial DialFunc, log *slog.Logger) *Link {
	if dial == nil {
		dial = (&net.Dialer{KeepAliveConfig: keepAlive}).DialContext
	}
	link := &Link{
		listener: l, advertise: advertise, log: sparselog.New(log), dialer: dial,
		accepted: make(chan net.Conn), live: map[*trackedConn]struct{}{},
	}
	link.auth.Store(&auth)
	link.closing, link.cancel = context.WithCancel(context.Background())
	return link
}

// Run accepts and authenticates connections until ctx is done or Close is called. It returns after
// all of its goroutines have exited, and always leaves the link closed.
func (l *Link) Run(ctx context.Context) error {
	defer func() { _ = l.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = l.Close() })
	defer stop()
	var wg sync.WaitGroup
	defer wg.Wait()
	delays := backoff.Policy{First: 5 * time.Millisecond, Max: time.Second}.Start()
	for {
		conn, err := l.listener.Accept()
		switch {
		case l.closing.Err() != nil:
			if err == nil {
				_ = conn.Close()
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept raft connections: %w", err)
		case err != nil:
			l.log.Warn(err.Error(), "raft connection not accepted", "error", err)
			select {
			case <-time.After(delays.Next()):
			case <-l.closing.Done():
			}
			continue
		}
		delays.Reset()
		wg.Go(func() { l.authenticateInbound(conn) })
	}
}

// authenticateInbound performs the handshake on an inbound connection. It passes the connection to
// Accept if the dialer is a node of this cluster and meant to reach this node, and closes it
// otherwise.
func (l *Link) authenticateInbound(raw net.Conn) {
	if tcp, ok := raw.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(keepAlive)
	}
	conn, ok := l.track(raw)
	if !ok {
		return
	}
	l.addPending(conn)
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	hello, err := l.auth.Load().accept(conn, purposeRaft, func(h helloMsg) error { return l.checkTarget(conn, h) })
	l.removePending(conn)
	if err != nil {
		if l.closing.Err() == nil && !errors.Is(err, io.EOF) {
			level := slog.LevelWarn
			if errors.Is(err, ErrNoState) {
				level = slog.LevelDebug
			}
			l.log.Log(level, refusalKey(conn, err), "raft connection refused",
				"remote", conn.RemoteAddr().String(), "from", sparselog.Quote(string(hello.From)), "error", err)
		}
		_ = conn.Close()
		return
	}
	_ = conn.SetDeadline(time.Time{})
	waited := time.NewTimer(handshakeTimeout)
	defer waited.Stop()
	select {
	case l.accepted <- conn:
	case <-waited.C:
		_ = conn.Close()
	case <-l.closing.Done():
		_ = conn.Close()
	}
}

// addPending registers a connection that has not authenticated yet. If there are too many, it
// closes the oldest.
func (l *Link) addPending(conn *trackedConn) {
	l.mu.Lock()
	l.pending = append(l.pending, conn)
	var oldest *trackedConn
	if len(l.pending) > maxPendingHandshakes {
		oldest = l.pending[0]
		l.pending = slices.Delete(l.pending, 0, 1)
	}
	l.mu.Unlock()
	if oldest != nil {
		l.log.Warn("full", "raft connection dropped: too many others have not authenticated", "remote",
			oldest.RemoteAddr().String())
		_ = oldest.Close()
	}
}

// removePending unregisters a connection whose handshake has succeeded or failed.
func (l *Link) removePending(conn *trackedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = slices.DeleteFunc(l.pending, func(c *trackedConn) bool { return c == conn })
}

// checkTarget refuses an authenticated dialer if the link is not open yet, if the dialer meant to
// reach another node or cluster, or if it has too many connections. Otherwise it sets conn.from. It
// does not check that the dialer is a member.
func (l *Link) checkTarget(conn *trackedConn, h helloMsg) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	open := 0
	for c := range l.live {
		if c.from == h.From {
			open++
		}
	}
	own := l.clusterID
	switch {
	case own == "":
		return ErrNoState
	case h.ClusterID != own:
		return refusal{fmt.Sprintf("this node belongs to cluster %s, not to %s", own, sparselog.Quote(h.ClusterID))}
	case h.To != l.auth.Load().RaftID:
		return refusal{fmt.Sprintf("this is node %s, not %s", l.auth.Load().RaftID, sparselog.Quote(string(h.To)))}
	case open >= maxInboundPerNode:
		return refusal{
			fmt.Sprintf("%d connections from node %s are still waiting for a response: the log store may be stalled",
				open, h.From),
		}
	}
	conn.from = h.From
	return nil
}

// Open starts allowing connections from and to the members of the given cluster.
func (l *Link) Open(clusterID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clusterID = clusterID
}

// cluster returns the cluster ID that was passed to Open, or "" before that.
func (l *Link) cluster() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clusterID
}

// Accept implements net.Listener. It returns only connections that Run has authenticated.
func (l *Link) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.closing.Done():
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener. It returns the address that other nodes dial.
func (l *Link) Addr() net.Addr { return announcedAddr(l.advertise.String()) }

// Rekey sets the cluster secret and the secondary secret for new connections, and reports whether
// either has changed. Open connections are not affected.
func (l *Link) Rekey(secret, secondary raftfsm.Secret) (changed bool) {
	return l.auth.rekey(secret, secondary)
}

// Close closes the listener and every connection, including those that Raft holds. hashicorp/raft
// does not close inbound connections itself.
func (l *Link) Close() error {
	l.mu.Lock()
	l.cancel()
	live := l.live
	l.live = nil
	l.mu.Unlock()
	err := l.listener.Close()
	for conn := range live {
		_ = conn.Conn.Close()
	}
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Dial implements raft.StreamLayer. The address has the form ID@HOST:PORT (see [Transport]). The
// timeout includes the handshake. Dial fails until Open has been called.
func (l *Link) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, target, ok := cutTarget(address)
	if !ok {
		return nil, fmt.Errorf("raft address %q: expected ID@HOST:PORT", address)
	}
	cluster := l.cluster()
	if cluster == "" {
		return nil, fmt.Errorf("dial node %s: %s", id, frozen.NoState)
	}
	ctx, cancel := context.WithTimeout(l.closing, timeout)
	defer cancel()
	raw, err := l.dialer(ctx, "tcp", target)
	if err != nil {
		return nil, err
	}
	conn, ok := l.track(raw)
	if !ok {
		return nil, net.ErrClosed
	}
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	if err := l.auth.Load().dial(conn, helloMsg{Purpose: purposeRaft, To: id, ClusterID: cluster}); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("node %s at %s: %w", id, target, err)
	}
	_ = conn.SetDeadline(time.Time{})
	return conn, nil
}

// trackedConn is a connection that is closed when its Link is closed.
type trackedConn struct {
	net.Conn
	link *Link
	from raft.ServerID // the dialer of an authenticated inbound connection; guarded by link.mu
}

// track registers a connection to be closed by Close. If the link is already closed, it closes the
// connection and returns false.
func (l *Link) track(raw net.Conn) (*trackedConn, bool) {
	conn := &trackedConn{Conn: raw, link: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing.Err() != nil {
		_ = raw.Close()
		return nil, false
	}
	l.live[conn] = struct{}{}
	return conn, true
}

// Close closes the connection and removes it from its Link.
func (c *trackedConn) Close() error {
	c.link.mu.Lock()
	delete(c.link.live, c)
	c.link.mu.Unlock()
	return c.Conn.Close()
}

type announcedAddr string

func (announcedAddr) Network() string  { return "tcp" }
func (a announcedAddr) String() string { return string(a) }
