package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// Credentials authenticates gRPC connections between nodes before HTTP/2 begins. A server accepts
// all other clients as anonymous, and its interceptors decide what they may do.
type Credentials struct {
	auth currentAuth
	log  *sparselog.Logger
}

// NewCredentials returns gRPC transport credentials that authenticate nodes to each other with
// auth. They work for both the client and the server side of a connection.
func NewCredentials(auth Auth, log *slog.Logger) *Credentials {
	c := &Credentials{log: sparselog.New(log)}
	c.auth.Store(&auth)
	return c
}

// Rekey sets the cluster secret and the secondary secret for new connections, and reports whether
// either has changed. Open connections are not affected.
func (c *Credentials) Rekey(secret, secondary raftfsm.Secret) (changed bool) {
	return c.auth.rekey(secret, secondary)
}

// Check performs a handshake on conn only to test whether the other node accepts it. If the
// handshake is refused, Check returns the reason. It returns nil if the handshake succeeds or no
// node responds. The caller must set conn's deadline and close conn.
func (c *Credentials) Check(conn net.Conn) error {
	if r, refused := errors.AsType[refusal](c.auth.Load().dial(conn, helloMsg{Purpose: purposeGRPC})); refused {
		return r
	}
	return nil
}

// ClientHandshake implements credentials.TransportCredentials. It gives up after handshakeTimeout
// or when ctx is done.
func (c *Credentials) ClientHandshake(
	ctx context.Context,
	_ string,
	conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	limit := time.Now().Add(handshakeTimeout)
	if d, ok := ctx.Deadline(); ok && d.Before(limit) {
		limit = d
	}
	if err := conn.SetDeadline(limit); err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	err := c.auth.Load().dial(conn, helloMsg{Purpose: purposeGRPC})
	if !stop() {
		err = errors.Join(ctx.Err(), err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("node at %s: %w", conn.RemoteAddr(), err)
	}
	return conn, newAuthInfo(""), conn.SetDeadline(time.Time{})
}

// ServerHandshake implements credentials.TransportCredentials. It authenticates a client that
// starts with the node preamble, and accepts any other as anonymous. The deadline that it sets
// applies until gRPC has read the client's first frame.
func (c *Credentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, nil, err
	}
	first, whole, err := firstByte(conn)
	if err != nil {
		return nil, nil, err
	}
	if first != preamble[0] {
		return whole, newAuthInfo(""), nil
	}
	hello, err := c.auth.Load().accept(whole, purposeGRPC, func(helloMsg) error { return nil })
	if err != nil {
		c.log.Warn(refusalKey(conn, err), "connection from another node refused",
			"remote", conn.RemoteAddr().String(), "from", sparselog.Quote(string(hello.From)), "error", err)
		return nil, nil, err
	}
	return conn, newAuthInfo(hello.From), nil
}

// Info implements credentials.TransportCredentials.
func (c *Credentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "sentineld-link"}
}

// Clone implements credentials.TransportCredentials. All connections of a node share the secrets.
func (c *Credentials) Clone() credentials.TransportCredentials { return c }

// OverrideServerName implements credentials.TransportCredentials; there is no server name to
// override.
func (c *Credentials) OverrideServerName(string) error { return nil }

// authInfo identifies the node, if any, that opened a connection.
type authInfo struct {
	credentials.CommonAuthInfo
	from raft.ServerID // empty if the client is not a node
}

func newAuthInfo(from raft.ServerID) authInfo {
	return authInfo{credentials.CommonAuthInfo{SecurityLevel: credentials.NoSecurity}, from}
}

// AuthType implements credentials.AuthInfo. It returns "node" if the peer's Raft ID is known, and
// "anonymous" otherwise.
func (i authInfo) AuthType() string {
	if i.from == "" {
		return "anonymous"
	}
	return "node"
}

// ValidateAuthority implements credentials.AuthorityValidator. It accepts every authority, because
// the handshake verifies no host names.
func (authInfo) ValidateAuthority(string) error { return nil }

// Caller returns the Raft ID of the node that made the call in ctx. It returns false if the client
// is not a node.
func Caller(ctx context.Context) (raft.ServerID, bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return "", false
	}
	info, ok := p.AuthInfo.(authInfo)
	return info.from, ok && info.from != ""
}

// firstByte waits for the first byte on conn. It also returns a connection, whole, from which that
// byte can still be read. If the byte can be peeked, whole is conn itself, because gRPC keeps no
// buffer for an idle, unwrapped TCP connection.
func firstByte(conn net.Conn) (first byte, whole net.Conn, err error) {
	if tcp, ok := conn.(*net.TCPConn); ok && canPeek {
		first, err = peek(tcp)
		return first, conn, err
	}
	b := make([]byte, 1)
	if _, err := io.ReadFull(conn, b); err != nil {
		return 0, nil, err
	}
	return b[0], &replayConn{Conn: conn, r: io.MultiReader(bytes.NewReader(b), conn)}, nil
}

// replayConn is a connection that returns an already consumed first byte again.
type replayConn struct {
	net.Conn
	r io.Reader
}

func (c *replayConn) Read(b []byte) (int, error) { return c.r.Read(b) }
