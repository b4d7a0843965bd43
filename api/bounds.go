package api

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	transport "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/apierror"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Bounds of the gRPC port; docs/guides/security.md states them.
const (
	// surplusLimit is how long a connection beyond the bound stays open, so that its first call gets an error that says why.
	surplusLimit = 5 * time.Second
	// maxStreams bounds the watches and other streams of one connection, and maxCalls all its calls: further ones wait for an earlier one to end.
	maxStreams = 1000
	maxCalls   = 2 * maxStreams
	// maxMessage and maxHeader bound what a call brings, in bytes. A backup comes in pieces.
	maxMessage = 4 << 20
	maxHeader  = 16 << 10
)

// connLimiter enforces the connection limit of the gRPC port. Connections from other nodes are
// exempt, but a connection is known to be a node's only after its handshake.
type connLimiter struct {
	places      *access.Places
	fromNode    func(ctx context.Context) bool
	callerConns callerConns
	extra       extraConns
}

// Listener wraps that of a gRPC server, which then takes as many connections of callers as there are places. Of those beyond a few are let in, which
// [Server.Credentials] tell apart: nodes stay.
func (s *Server) Listener(l net.Listener) net.Listener { return &callerListener{l, s.conns} }

type callerListener struct {
	net.Listener
	limiter *connLimiter
}

// Accept implements [net.Listener]. What is closed here is closed before the next connection is accepted.
func (l *callerListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		switch {
		case err != nil:
			return nil, err
		case !l.limiter.places.Full(l.limiter.callerConns.count()):
			l.limiter.callerConns.add(conn)
			return conn, nil
		case l.limiter.extra.greet(conn, l.limiter.places.Spare()):
			return conn, nil
		}
		_ = conn.Close()
	}
}

// Credentials wraps the credentials of a gRPC server whose listener is [Server.Listener].
func (s *Server) Credentials(of transport.TransportCredentials) transport.TransportCredentials {
	return &callerCredentials{TransportCredentials: of, limiter: s.conns}
}

type callerCredentials struct {
	transport.TransportCredentials
	limiter *connLimiter
}

var errFull = errors.New("the port has reached its connection limit")

// ServerHandshake implements [transport.TransportCredentials].
func (d *callerCredentials) ServerHandshake(raw net.Conn) (net.Conn, transport.AuthInfo, error) {
	limiter := d.limiter
	conn, info, err := d.TransportCredentials.ServerHandshake(raw)
	beyond := limiter.extra.met(raw)
	if err != nil {
		return conn, info, err
	}
	node := limiter.fromNode != nil && limiter.fromNode(peer.NewContext(context.Background(), &peer.Peer{Addr: raw.RemoteAddr(), AuthInfo: info}))
	switch {
	case node:
		limiter.callerConns.remove(raw)
	case !beyond:
	case limiter.extra.tell(raw, limiter.places.Spare()):
		return conn, surplus{info, limiter.places.Most()}, nil
	default:
		return nil, nil, errFull
	}
	return conn, info, nil
}

// extraConns are the connections without a place.
type extraConns struct {
	mu sync.Mutex
	// greeting have not shown yet whether they are a node's.
	greeting map[net.Conn]struct{}
	// told counts those of callers who are told that there is no place.
	told int
}

// greet lets a connection in until met is called, unless there are most already.
func (c *extraConns) greet(conn net.Conn, most int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.greeting) >= most {
		return false
	}
	if c.greeting == nil {
		c.greeting = map[net.Conn]struct{}{}
	}
	c.greeting[bare(conn)] = struct{}{}
	return true
}

// met reports whether a connection that has shown whose it is has no place.
func (c *extraConns) met(conn net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, beyond := c.greeting[bare(conn)]
	delete(c.greeting, bare(conn))
	return beyond
}

// tell keeps a connection open for [surplusLimit], unless most are already.
func (c *extraConns) tell(conn net.Conn, most int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.told >= most {
		return false
	}
	c.told++
	time.AfterFunc(surplusLimit, func() {
		_ = conn.Close()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.told--
	})
	return true
}

// surplus marks a connection beyond the bound, which it has.
type surplus struct {
	transport.AuthInfo
	most int
}

// refuseSurplus refuses the calls of a connection beyond the bound.
func refuseSurplus(p *peer.Peer) error {
	over, beyond := p.AuthInfo.(surplus)
	if !beyond {
		return nil
	}
	return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_TOO_MANY,
		"this node has reached its limit of %d connections; nothing was changed. Try another node", over.most)
}

// Connections counts those of callers, as of a second ago at most.
func (s *Server) Connections() int { return s.conns.callerConns.count() }

// callerConns counts the connections of callers. It does not wrap them, because gRPC saves the buffers of an idle connection only where
// that is a bare socket. So it does not learn when one ends, and looks for ended ones once a second.
type callerConns struct {
	mu     sync.Mutex
	open   []net.Conn
	looked time.Time
}

func (c *callerConns) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.Sub(c.looked) >= time.Second {
		c.looked = now
		c.open = slices.DeleteFunc(c.open, func(old net.Conn) bool { return old.SetWriteDeadline(time.Time{}) != nil })
	}
	return len(c.open)
}

func (c *callerConns) add(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = append(c.open, bare(conn))
}

func (c *callerConns) remove(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.open, bare(conn)); i >= 0 {
		c.open = slices.Delete(c.open, i, i+1)
	}
}

// bare is the connection beneath TLS, which holds no buffers once it has ended.
func bare(conn net.Conn) net.Conn {
	if secure, is := conn.(interface{ NetConn() net.Conn }); is {
		return secure.NetConn()
	}
	return conn
}

// streams counts the streams of each connection, by the address that it comes from.
type streams struct {
	mu sync.Mutex
	of map[string]int
}

// enter counts one more stream until leave is called, or refuses it.
func (s *streams) enter(from string) (leave func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of[from] >= maxStreams {
		return nil, apierror.New(codes.ResourceExhausted, sentinelv1.ErrorReason_ERROR_REASON_TOO_MANY,
			"this connection has reached its limit of %d watches and other streams; open another connection", maxStreams)
	}
	s.of[from]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.of[from]--; s.of[from] == 0 {
			delete(s.of, from)
		}
	}, nil
}
