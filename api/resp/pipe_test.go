package resp

import (
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// pipeListener accepts in-memory connections that set their deadlines one at a time.
//
// In a synctest bubble, Go 1.26 runs a timer that is already due on the thread that sets it, in a
// race detector context that the whole bubble shares. The detector crashes if two threads do that
// at once, as they do when the server ends several connections with a deadline in the past.
type pipeListener struct {
	*bufconn.Listener
	deadlines sync.Mutex
}

func (l *pipeListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return pipeConn{Conn: conn, deadlines: &l.deadlines}, nil
}

type pipeConn struct {
	net.Conn
	deadlines *sync.Mutex
}

func (c pipeConn) SetDeadline(t time.Time) error {
	c.deadlines.Lock()
	defer c.deadlines.Unlock()
	return c.Conn.SetDeadline(t)
}
