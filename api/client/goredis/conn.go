package goredis

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// conn is a connection to the master that the tracker can drop.
type conn struct {
	net.Conn
	tracker *masterTracker
	// answered is true once the server has sent at least one byte.
	answered atomic.Bool
	// used is true once anything other than the go-redis handshake has been sent.
	used atomic.Bool
	// dropped is the reason why the tracker dropped the connection, or nil if it has not.
	dropped atomic.Pointer[error]
}

// Read records whether the server has responded, and passes errors through wrapError.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.answered.Store(true)
	}
	return n, c.wrapError(err)
}

// Write records whether the handshake is over, and passes errors through wrapError.
func (c *conn) Write(b []byte) (int, error) {
	if !c.used.Load() && !isHandshake(b) {
		c.used.Store(true)
	}
	n, err := c.Conn.Write(b)
	return n, c.wrapError(err)
}

// go-redis sets a deadline before each read or write, and treats a failure to set it as a failure
// of that read or write.

func (c *conn) SetDeadline(t time.Time) error { return c.wrapError(c.Conn.SetDeadline(t)) }

func (c *conn) SetReadDeadline(t time.Time) error { return c.wrapError(c.Conn.SetReadDeadline(t)) }

// SetWriteDeadline returns no error for a dropped connection, so that the next write reports the
// drop. Only the write can distinguish the handshake from the application's first command, which
// must be retried.
func (c *conn) SetWriteDeadline(t time.Time) error {
	if err := c.Conn.SetWriteDeadline(t); err != nil && c.dropped.Load() == nil {
		return c.wrapError(err)
	}
	return nil
}

// wrapError adds the cause to the error of a dropped connection. Other errors make the tracker
// check the master, except timeouts, which are normal for a subscriber. An error during the
// handshake becomes a handshakeError.
func (c *conn) wrapError(err error) error {
	if err == nil {
		return nil
	}
	if why := c.dropped.Load(); why != nil {
		err = fmt.Errorf("%w: %w", *why, err)
	} else if !errors.Is(err, os.ErrDeadlineExceeded) {
		c.tracker.requestRecheck()
	}
	if !c.used.Load() {
		err = &handshakeError{err}
	}
	return err
}

// Close closes the connection. If the server never responded on it, the tracker checks the master.
func (c *conn) Close() error {
	c.tracker.forget(c)
	if !c.answered.Load() && c.dropped.Load() == nil {
		c.tracker.requestRecheck()
	}
	return c.Conn.Close()
}

// drop makes all pending operations on the connection fail immediately. It bypasses TLS, because a
// TLS Close could block while sending close_notify to a master that is down.
func (c *conn) drop(why error) {
	c.dropped.Store(&why)
	raw := c.Conn
	if over, ok := raw.(interface{ NetConn() net.Conn }); ok {
		raw = over.NetConn()
	}
	_ = raw.Close()
}

// SyscallConn lets go-redis detect that an idle connection was dropped before using it. This is the
// only check that go-redis makes.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if plain, ok := c.Conn.(syscall.Conn); ok {
		return plain.SyscallConn()
	}
	return opaqueRawConn{c}, nil
}

// opaqueRawConn stands in for a socket that carries TLS, on which pending bytes are not necessarily
// replies.
type opaqueRawConn struct{ c *conn }

// err returns net.ErrClosed if the tracker has dropped the connection, and otherwise nil.
func (o opaqueRawConn) err() error {
	if o.c.dropped.Load() != nil {
		return net.ErrClosed
	}
	return nil
}

func (o opaqueRawConn) Control(func(uintptr)) error    { return o.err() }
func (o opaqueRawConn) Read(func(uintptr) bool) error  { return o.err() }
func (o opaqueRawConn) Write(func(uintptr) bool) error { return o.err() }
