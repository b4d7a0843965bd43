package socket

import (
	"net"
	"os"
	"syscall"
)

// Direct returns a connection that uses [Read] and [Write], or c itself if it is not a plain TCP connection.
// Only one read and one write may be in progress at a time. Unlike [WriterTo], the connection sends nothing
// after its deadline.
func Direct(c net.Conn) net.Conn {
	raw := rawTCP(c)
	if raw == nil {
		return c
	}
	d := &directConn{Conn: c, raw: raw, read: ReaderFrom(c)}
	d.send = d.sendUnsent
	return d
}

type directConn struct {
	net.Conn
	raw  syscall.RawConn
	read func([]byte) (int, error)
	// send is [directConn.sendUnsent], which is stored so that a write allocates nothing.
	send   func(fd uintptr) bool
	unsent []byte
	failed error // The error of the last write.
}

func (c *directConn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return c.read(b)
}

func (c *directConn) Write(b []byte) (int, error) {
	c.unsent, c.failed = b, nil
	if err := c.raw.Write(c.send); err != nil {
		c.failed = err
	}
	sent := len(b) - len(c.unsent)
	c.unsent = nil
	return sent, c.failed
}

// sendUnsent writes the unsent bytes. It returns false if it must wait for room in the socket.
func (c *directConn) sendUnsent(fd uintptr) (done bool) {
	for len(c.unsent) > 0 {
		switch n, errno := Write(fd, c.unsent); {
		case errno == 0:
			c.unsent = c.unsent[n:]
		case errno == syscall.EAGAIN:
			return false
		case errno != syscall.EINTR:
			c.failed = os.NewSyscallError("write", errno)
			return true
		}
	}
	return true
}
