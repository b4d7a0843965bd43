package socket

import "net"

// Direct returns a connection that uses [ReaderFrom] and [WriterTo], or c itself if it is not a plain TCP
// connection. Only one read and one write may be in progress at a time.
func Direct(c net.Conn) net.Conn {
	if rawTCP(c) == nil {
		return c
	}
	return &directConn{Conn: c, read: ReaderFrom(c), write: WriterTo(c)}
}

type directConn struct {
	net.Conn
	read, write func([]byte) (int, error)
}

func (c *directConn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return c.read(b)
}

func (c *directConn) Write(b []byte) (int, error) { return c.write(b) }
