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

// handshakeLimit bounds a TLS handshake, on both sides.
const handshakeLimit = 3 * time.Second

// refusalLimit is how long a client without TLS stays connected to read its refusal.
const refusalLimit = 100 * time.Millisecond

// recordHandshake is the first byte of every TLS connection.
const recordHandshake = 0x16

// errPlain refuses a connection without TLS.
var errPlain = errors.New("this port accepts only TLS connections")

// Listener serves by TLS whoever begins so. Others are served as they come, or refused.
type Listener struct {
	net.Listener
	Config *tls.Config
	// Plain reports whether connections without TLS are served now.
	Plain func() bool
	// Refusal is sent to a client without TLS that is not served; "" for nothing.
	Refusal string
}

// Accept implements net.Listener. It waits for nobody's handshake.
func (l *Listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &serverConn{Conn: raw, l: l}, nil
}

// serverConn finds out with its first read what it is.
type serverConn struct {
	net.Conn
	l    *Listener
	once sync.Once
	real net.Conn // by which it reads and writes from then on
	err  error
}

// NetConn is the connection beneath.
func (c *serverConn) NetConn() net.Conn { return c.Conn }

func (c *serverConn) Read(b []byte) (int, error) {
	c.once.Do(c.meet)
	if c.err != nil {
		return 0, c.err
	}
	return c.real.Read(b)
}

// Write sends. A server that speaks first speaks plainly.
func (c *serverConn) Write(b []byte) (int, error) {
	c.once.Do(c.meet)
	if c.err != nil {
		return 0, c.err
	}
	return c.real.Write(b)
}

// Certificate is the client's, which was checked; nil where it has presented none, or has not sent anything yet.
func (c *serverConn) Certificate() *x509.Certificate {
	secure, ok := c.real.(*tls.Conn)
	if !ok || len(secure.ConnectionState().VerifiedChains) == 0 {
		return nil
	}
	return secure.ConnectionState().PeerCertificates[0]
}

func (c *serverConn) meet() {
	first := make([]byte, 1)
	if _, c.err = io.ReadFull(c.Conn, first); c.err != nil {
		return
	}
	whole := begun{c.Conn, io.MultiReader(bytes.NewReader(first), c.Conn)}
	switch {
	case first[0] == recordHandshake:
		ctx, cancel := context.WithTimeout(context.Background(), handshakeLimit)
		defer cancel()
		secure := tls.Server(whole, c.l.Config)
		c.real, c.err = secure, secure.HandshakeContext(ctx)
	case c.l.Plain():
		c.real = whole
	default:
		c.err = errPlain
		c.refuse()
	}
}

// refuse tells a client why it is not served. What it sends is read for a moment: a socket that is closed with unread bytes resets the connection.
func (c *serverConn) refuse() {
	if c.l.Refusal == "" {
		return
	}
	_ = c.SetDeadline(time.Now().Add(refusalLimit))
	_, _ = io.WriteString(c.Conn, c.l.Refusal)
	_, _ = io.Copy(io.Discard, c.Conn)
}

// begun gives back the byte that was read to see what comes.
type begun struct {
	net.Conn
	whole io.Reader
}

func (c begun) Read(b []byte) (int, error) { return c.whole.Read(b) }

// DialFunc opens a connection.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer gives connections by TLS. Where plain says so, a host that answers and speaks none is dialled once more without it.
func Dialer(dial DialFunc, config func(host string) *tls.Config, plain func() bool) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		raw, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, errors.Join(err, raw.Close())
		}
		limit, cancel := context.WithTimeout(ctx, handshakeLimit)
		defer cancel()
		secure := tls.Client(raw, config(host))
		err = secure.HandshakeContext(limit)
		if err == nil {
			return secure, nil
		}
		_ = raw.Close()
		if _, bad := errors.AsType[*tls.CertificateVerificationError](err); bad || !plain() || limit.Err() != nil {
			return nil, err
		}
		return dial(ctx, network, address)
	}
}
