// Package link connects the nodes of a cluster, for Raft and for gRPC. Both ends of a connection prove that they know the cluster
// secret before either takes anything from the other.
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

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// maxPendingHandshakes bounds the inbound connections that are not authenticated yet. Beyond it the oldest is closed. A node needs only two
	// round trips, so that connections which never authenticate keep no node out.
	maxPendingHandshakes = 128
	// maxInboundPerNode bounds the connections of one other node, which needs eight at most. Where this node's log store hangs,
	// hashicorp/raft keeps each call, its connection and 256 KB until the store returns, and the caller connects again each time.
	maxInboundPerNode = 32
)

var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

// DialFunc opens a connection, as [net.Dialer.DialContext] does.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// ErrNoState refuses Raft's calls to a node that was admitted and has not opened its log yet.
var ErrNoState error = refusal{frozen.NoState}

// ErrNotANode is returned if the other side does not speak the handshake of nodes.
var ErrNotANode = errors.New("it did not respond like a sentineld node")

// Link is the raft.StreamLayer. Run must run from before the transport is made until after it is closed. Until Open, every
// inbound connection is refused with a reason, because a node without state must answer no Raft call.
type Link struct {
	listener  net.Listener
	auth      currentAuth
	advertise raftfsm.Addr
	log       *sparselog.Logger
	dialer    DialFunc

	accepted chan net.Conn
	// closing ends with the link, and every wait with it.
	closing context.Context
	cancel  context.CancelFunc

	mu        sync.Mutex
	clusterID string // "" until Open
	live      map[*trackedConn]struct{}
	pending   []*trackedConn // inbound and not authenticated yet, oldest first
}

// New takes over the listener and starts nothing. advertise is what Addr returns. dial reaches other nodes; nil dials TCP.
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

// Run accepts and authenticates connections until ctx ends or Close is called. It returns after its last goroutine has ended.
func (l *Link) Run(ctx context.Context) error {
	defer func() { _ = l.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = l.Close() })
	defer stop()
	var wg sync.WaitGroup
	defer wg.Wait()
	pause := 5 * time.Millisecond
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
			case <-time.After(pause):
			case <-l.closing.Done():
			}
			pause = min(2*pause, time.Second)
			continue
		}
		pause = 5 * time.Millisecond
		wg.Go(func() { l.authenticateInbound(conn) })
	}
}

// authenticateInbound hands a connection to Accept once its other end has proven to be a node of this cluster that is looking for this node.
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

// addPending notes a connection that is to authenticate, and closes the oldest of too many.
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
		l.log.Warn("full", "raft connection dropped: too many others have not authenticated", "remote", oldest.RemoteAddr().String())
		_ = oldest.Close()
	}
}

// removePending is called when a connection has authenticated, or failed to.
func (l *Link) removePending(conn *trackedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = slices.DeleteFunc(l.pending, func(c *trackedConn) bool { return c == conn })
}

// checkTarget refuses a node that is looking for another one, or that has too many connections open.
func (l *Link) checkTarget(conn *trackedConn, h helloMsg) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := 0
	for c := range l.live {
		if c.from == h.From {
			held++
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
	case held >= maxInboundPerNode:
		return refusal{fmt.Sprintf("%d connections from node %s are still waiting for a response: the log store may be stalled", held, h.From)}
	}
	conn.from = h.From
	return nil
}

// Open allows connections from and to the members of a cluster.
func (l *Link) Open(clusterID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clusterID = clusterID
}

func (l *Link) cluster() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clusterID
}

// Accept implements net.Listener.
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

// Rekey has the connections that are opened from now on authenticate with a cluster secret, and reports whether it is another than
// before. Open connections stay.
func (l *Link) Rekey(secret raftfsm.Secret) (changed bool) { return l.auth.rekey(secret) }

// Close closes the link and every connection over it, also those that Raft holds: hashicorp/raft closes none of the inbound
// ones.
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

// Dial implements raft.StreamLayer. The address is ID@HOST:PORT, see [Transport]; the timeout covers the handshake.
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

// trackedConn is a connection that its link closes at its end.
type trackedConn struct {
	net.Conn
	link *Link
	from raft.ServerID // of an inbound connection that has authenticated; guarded by link.mu
}

// track adds a connection to those that Close closes. After Close it closes the connection at once.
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

func (c *trackedConn) Close() error {
	c.link.mu.Lock()
	delete(c.link.live, c)
	c.link.mu.Unlock()
	return c.Conn.Close()
}

type announcedAddr string

func (announcedAddr) Network() string  { return "tcp" }
func (a announcedAddr) String() string { return string(a) }
