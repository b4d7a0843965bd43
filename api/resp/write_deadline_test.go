package resp

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// recordingListener passes on the server's side of each connection.
type recordingListener struct {
	net.Listener
	accepted chan net.Conn
}

func (l recordingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted <- conn
	}
	return conn, err
}

// A TLS connection also writes while it reads: it responds to a client's KeyUpdate. The deadline of an
// earlier reply must not make that write fail.
func TestIdleConnectionHasNoWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipes := bufconn.Listen(1 << 16)
		lis := recordingListener{Listener: pipes, accepted: make(chan net.Conn, 1)}
		r := newHarnessOn(t, lis, nil)
		r.lis = pipes
		c := r.client(t)
		c.converse(step{"PING", "+PONG"})
		time.Sleep(2 * writeTimeout) // In virtual time, until the deadline of that reply has passed.

		// A pipe checks its deadline only if it is full, so write more than it holds.
		go func() { _, _ = io.Copy(io.Discard, c.conn) }()
		if _, err := (<-lis.accepted).Write(make([]byte, 1<<20)); err != nil {
			t.Errorf("a write after an idle period failed: %v", err)
		}
	})
}
