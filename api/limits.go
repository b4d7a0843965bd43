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
	// overLimitGrace is how long a connection beyond the bound stays open, so that its first call gets an error that says why.
	overLimitGrace = 5 * time.Second
	// maxStreams bounds the watches and other streams of one connection, and maxCalls all its calls: further ones wait for an earlier one to end.
	maxStreams = 1000
	maxCalls   = 2 * maxStreams
	// maxMessageBytes and maxHeader bound what a call brings, in bytes. A backup comes in pieces.
	maxMessageBytes = 4 << 20
	maxHeaderBytes  = 16 << 10
)

// connLimiter enforces the connection limit of the gRPC port. Connections from other nodes are
// exempt, but a connection is known to be a node's only after its handshake.
type connLimiter struct {
	limit     *access.Places
	fromNode  func(ctx context.Context) bool
	clients   clientConns
	overLimit overLimitConns
}

// Listener wraps that of a gRPC server, which then takes as many connections of callers as there are places. Of those beyond a few are let in, which
// [Server.Credentials] tell apart: nodes stay.
func (s *Server) Listener(l net.Listener) net.Listener { return &limitedListener{l, s.conns} }

type limitedListener struct {
	net.Listener
	limiter *connLimiter
}

// Accept implements [net.Listener]. What is closed here is closed before the next connection is accepted.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		switch {
		case err != nil:
			return nil, err
		case !l.limiter.limit.Full(l.limiter.clients.count()):
			l.limiter.clients.add(conn)
			return conn, nil
		case l.limiter.overLimit.beginHandshake(conn, l.limiter.limit.Spare()):
			return conn, nil
		}
		_ = conn.Close()
	}
}

// Credentials wraps the credentials of a gRPC server whose listener is [Server.Listener].
func (s *Server) Credentials(creds transport.TransportCredentials) transport.TransportCredentials {
	return &limitedCredentials{TransportCredentials: creds, limiter: s.conns}
}

type limitedCredentials struct {
	transport.TransportCredentials
	limiter *connLimiter
}

var errConnLimit = errors.New("the port has reached its connection limit")

// ServerHandshake implements [transport.TransportCredentials].
func (d *limitedCredentials) ServerHandshake(raw net.Conn) (net.Conn, transport.AuthInfo, error) {
	limiter := d.limiter
	conn, info, err := d.TransportCredentials.ServerHandshake(raw)
	overLimit := limiter.overLimit.endHandshake(raw)
	if err != nil {
		return conn, info, err
	}
	node := limiter.fromNode != nil && limiter.fromNode(peer.NewContext(context.Background(), &peer.Peer{Addr: raw.RemoteAddr(), AuthInfo: info}))
	switch {
	case node:
		limiter.clients.remove(raw)
	case !overLimit:
	case limiter.overLimit.keepForRejection(raw, limiter.limit.Spare()):
		return conn, overLimitInfo{info, limiter.limit.Most()}, nil
	default:
		return nil, nil, errConnLimit
	}
	return conn, info, nil
}

// overLimitConns are the connections without a place.
type overLimitConns struct {
	mu sync.Mutex
	// handshaking have not shown yet whether they are a node's.
	handshaking map[net.Conn]struct{}
	// rejecting counts those of callers who are told that there is no place.
	rejecting int
}

// beginHandshake lets a connection in until met is called, unless there are most already.
func (c *overLimitConns) beginHandshake(conn net.Conn, limit int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.handshaking) >= limit {
		return false
	}
	if c.handshaking == nil {
		c.handshaking = map[net.Conn]struct{}{}
	}
	c.handshaking[underlyingConn(conn)] = struct{}{}
	return true
}

// endHandshake reports whether a connection that has shown whose it is has no place.
func (c *overLimitConns) endHandshake(conn net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, overLimit := c.handshaking[underlyingConn(conn)]
	delete(c.handshaking, underlyingConn(conn))
	return overLimit
}

// keepForRejection keeps a connection open for [overLimitGrace], unless most are already.
func (c *overLimitConns) keepForRejection(conn net.Conn, limit int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rejecting >= limit {
		return false
	}
	c.rejecting++
	time.AfterFunc(overLimitGrace, func() {
		_ = conn.Close()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.rejecting--
	})
	return true
}

// overLimitInfo marks a connection beyond the bound, which it has.
type overLimitInfo struct {
	transport.AuthInfo
	limit int
}

// rejectIfOverLimit refuses the calls of a connection beyond the bound.
func rejectIfOverLimit(p *peer.Peer) error {
	over, overLimit := p.AuthInfo.(overLimitInfo)
	if !overLimit {
		return nil
	}
	return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_TOO_MANY,
		"this node has reached its limit of %d connections; nothing was changed. Try another node", over.limit)
}

// Connections counts those of callers, as of a second ago at most.
func (s *Server) Connections() int { return s.conns.clients.count() }

// clientConns counts the connections of callers. It does not wrap them, because gRPC saves the buffers of an idle connection only where
// that is a bare socket. So it does not learn when one ends, and looks for ended ones once a second.
type clientConns struct {
	mu       sync.Mutex
	open     []net.Conn
	prunedAt time.Time
}

func (c *clientConns) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.Sub(c.prunedAt) >= time.Second {
		c.prunedAt = now
		c.open = slices.DeleteFunc(c.open, func(old net.Conn) bool { return old.SetWriteDeadline(time.Time{}) != nil })
	}
	return len(c.open)
}

func (c *clientConns) add(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = append(c.open, underlyingConn(conn))
}

func (c *clientConns) remove(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.open, underlyingConn(conn)); i >= 0 {
		c.open = slices.Delete(c.open, i, i+1)
	}
}

// underlyingConn is the connection beneath TLS, which holds no buffers once it has ended.
func underlyingConn(conn net.Conn) net.Conn {
	if secure, is := conn.(interface{ NetConn() net.Conn }); is {
		return secure.NetConn()
	}
	return conn
}

// streamCounter counts the streams of each connection, by the address that it comes from.
type streamCounter struct {
	mu     sync.Mutex
	byAddr map[string]int
}

// acquire counts one more stream until leave is called, or refuses it.
func (s *streamCounter) acquire(from string) (leave func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byAddr[from] >= maxStreams {
		return nil, apierror.New(codes.ResourceExhausted, sentinelv1.ErrorReason_ERROR_REASON_TOO_MANY,
			"this connection has reached its limit of %d watches and other streams; open another connection", maxStreams)
	}
	s.byAddr[from]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.byAddr[from]--; s.byAddr[from] == 0 {
			delete(s.byAddr, from)
		}
	}, nil
}
