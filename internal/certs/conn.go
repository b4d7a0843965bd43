package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// handshakeTimeout is the timeout of a TLS handshake, for both clients and servers.
const handshakeTimeout = 3 * time.Second

// refusalLinger is how long a rejected plaintext client stays connected to read the error message.
const refusalLinger = 100 * time.Millisecond

// recordHandshake is the first byte of every TLS connection.
const recordHandshake = 0x16

// errPlain is the error for a rejected plaintext connection.
var errPlain = errors.New("this port accepts only TLS connections")

// Listener accepts TLS and plaintext connections on one port, and tells them apart by their first
// byte.
type Listener struct {
	net.Listener
	Config *tls.Config
	// Plain reports whether plaintext connections are currently allowed.
	Plain func() bool
	// Refusal, if not empty, is sent to a rejected plaintext client.
	Refusal string
}

// Accept implements [net.Listener]. It does not wait for the TLS handshake.
func (l *Listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &serverConn{Conn: raw, l: l}, nil
}

// serverConn detects on first use whether the client speaks TLS.
type serverConn struct {
	net.Conn
	l      *Listener
	once   sync.Once
	active net.Conn // The TLS or plaintext connection, once detected.
	err    error
}

// NetConn returns the underlying connection.
func (c *serverConn) NetConn() net.Conn { return c.Conn }

// Read implements [net.Conn]. The first Read or Write runs detectTLS, and if that fails, every call
// returns its error.
func (c *serverConn) Read(b []byte) (int, error) {
	c.once.Do(c.detectTLS)
	if c.err != nil {
		return 0, c.err
	}
	return c.active.Read(b)
}

// Write implements [net.Conn]. Like Read, it first waits for the client's first byte.
func (c *serverConn) Write(b []byte) (int, error) {
	c.once.Do(c.detectTLS)
	if c.err != nil {
		return 0, c.err
	}
	return c.active.Write(b)
}

// Certificate returns the client's verified certificate. It returns nil if the client presented
// none or has not sent anything yet.
func (c *serverConn) Certificate() *x509.Certificate {
	secure, ok := c.active.(*tls.Conn)
	if !ok || len(secure.ConnectionState().VerifiedChains) == 0 {
		return nil
	}
	return secure.ConnectionState().PeerCertificates[0]
}

// detectTLS reads the client's first byte, and then performs the TLS handshake, or accepts or
// rejects a plaintext connection. It sets c.active and c.err. Only the connection's own deadline
// limits the wait for the first byte.
func (c *serverConn) detectTLS() {
	first := make([]byte, 1)
	if _, c.err = io.ReadFull(c.Conn, first); c.err != nil {
		return
	}
	whole := prefixedConn{c.Conn, io.MultiReader(bytes.NewReader(first), c.Conn)}
	switch {
	case first[0] == recordHandshake:
		ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
		defer cancel()
		secure := tls.Server(whole, c.l.Config)
		c.active, c.err = secure, secure.HandshakeContext(ctx)
	case c.l.Plain():
		c.active = whole
	default:
		c.err = errPlain
		c.refuse()
	}
}

// refuse sends [Listener.Refusal], if there is one, to a plaintext client. It then discards input
// for up to refusalLinger, because closing a socket with unread data would reset the connection. It
// does not close the connection.
func (c *serverConn) refuse() {
	if c.l.Refusal == "" {
		return
	}
	_ = c.SetDeadline(time.Now().Add(refusalLinger))
	_, _ = io.WriteString(c.Conn, c.l.Refusal)
	_, _ = io.Copy(io.Discard, c.Conn)
}

// prefixedConn is a connection that replays the byte that was read to detect TLS.
type prefixedConn struct {
	net.Conn
	whole io.Reader
}

func (c prefixedConn) Read(b []byte) (int, error) { return c.whole.Read(b) }

// DialFunc opens a connection.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns a function that dials with TLS. If the handshake fails and plain returns true, the
// function dials again without TLS. It never falls back after a timeout, or if the server's
// certificate fails verification.
func Dialer(dial DialFunc, config func(host string) *tls.Config, plain func() bool) DialFunc {
	return DialerWithFallback(dial, config, func(err error) bool {
		_, bad := errors.AsType[*tls.CertificateVerificationError](err)
		return !bad && plain()
	})
}

// DialerWithFallback is like [Dialer], but plain decides for every handshake error except a timeout.
func DialerWithFallback(dial DialFunc, config func(host string) *tls.Config, plain func(error) bool) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		raw, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, errors.Join(err, raw.Close())
		}
		limit, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		secure := tls.Client(raw, config(host))
		err = secure.HandshakeContext(limit)
		if err == nil {
			return secure, nil
		}
		_ = raw.Close()
		if limit.Err() != nil || !plain(err) {
			return nil, err
		}
		return dial(ctx, network, address)
	}
}
