package link

import (
	"net"
	"time"
)

// timePerByte is the time that a request gets for each of its bytes. It corresponds to 250 kbit/s, because several
// transfers may share a link of 1 Mbit/s.
const timePerByte = 32 * time.Microsecond

// progressConn is a connection whose timeout does not cancel a transfer that is making progress. Each write restarts
// the timeout, and adds the time that its bytes may spend in the buffers of a slow link.
type progressConn struct {
	net.Conn
	timeout time.Duration
	// deliveredBy is when the bytes of the current request have arrived, at the latest.
	deliveredBy time.Time
}

// Write implements net.Conn.
func (c *progressConn) Write(b []byte) (int, error) {
	if now := time.Now(); c.deliveredBy.Before(now) {
		c.deliveredBy = now
	}
	c.deliveredBy = c.deliveredBy.Add(time.Duration(len(b)) * timePerByte)
	if err := c.SetDeadline(c.deliveredBy.Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Read implements net.Conn. A response shows that the request has arrived.
func (c *progressConn) Read(b []byte) (int, error) {
	c.deliveredBy = time.Time{}
	return c.Conn.Read(b)
}
