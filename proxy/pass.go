package proxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/socket"
)

// lingerTimeout is how long a client may take to close its side once the server has closed. Until then what it has not read yet can reach it.
const lingerTimeout = time.Second

type buffer [16 << 10]byte

// buffers are for connections on which something has just arrived: thousands are connected and silent.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

// relay copies in both directions until both sides have closed, or one breaks. A side that has only ended what it sends still gets answers.
func relay(client, server net.Conn, sent, received *atomic.Int64) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		if forward(client, server, received) != nil {
			closeBoth(client, server)
			return
		}
		// A server of Redis never ends one direction alone.
		_ = client.SetReadDeadline(time.Now().Add(lingerTimeout))
	}()
	if forward(server, client, sent) != nil {
		closeBoth(client, server)
	}
	<-done
}

func closeBoth(client, server net.Conn) {
	_ = underlyingConn(client).Close()
	_ = underlyingConn(server).Close()
}

// forward copies until from has ended, and then ends that direction of to.
func forward(to, from net.Conn, count *atomic.Int64) error {
	write := writerTo(to)
	r, err := newReader(from)
	for err == nil {
		if err = r.read(); err == nil {
			_, err = write(r.data)
			count.Add(int64(len(r.data)))
		}
		r.release()
	}
	if errors.Is(err, io.EOF) {
		return closeWrite(to)
	}
	return err
}

// writerTo returns the Write of a connection. A socket gets what it takes at once by [socket.Write]. Only the rest, and an error, go the usual way.
func writerTo(to net.Conn) func([]byte) (int, error) {
	tcp, ok := to.(*net.TCPConn)
	if !ok {
		return to.Write
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return to.Write
	}
	var rest []byte
	send := func(fd uintptr) {
		if n, errno := socket.Write(fd, rest); errno == 0 {
			rest = rest[n:]
		}
	}
	return func(b []byte) (int, error) {
		rest = b
		err := raw.Control(send)
		sent := len(b) - len(rest)
		rest = nil // a silent connection holds no buffer
		if err != nil || sent == len(b) {
			return sent, err
		}
		n, err := to.Write(b[sent:])
		return sent + n, err
	}
}

// reader reads a connection into a buffer that it has only while it needs it.
type reader struct {
	data        []byte // what was read last
	from        net.Conn
	raw         syscall.RawConn
	receiveFunc func(fd uintptr) bool
	buf         *buffer
	err         error
	ownBuf      []byte // where TLS is spoken, which does not tell when something is there
}

func newReader(from net.Conn) (*reader, error) {
	r := &reader{from: from}
	tcp, ok := from.(*net.TCPConn)
	if !ok {
		r.ownBuf = make([]byte, 4<<10)
		return r, nil
	}
	r.receiveFunc = r.receive
	var err error
	r.raw, err = tcp.SyscallConn()
	return r, err
}

// read waits for data, at least one byte.
func (r *reader) read() error {
	if r.ownBuf != nil {
		n, err := r.from.Read(r.ownBuf)
		r.data = r.ownBuf[:n]
		if n > 0 {
			return nil // the next call meets the error again
		}
		return err
	}
	if err := r.raw.Read(r.receiveFunc); err != nil {
		return err
	}
	return r.err
}

// receive takes what is there. While it returns false the runtime waits for more, and no buffer is held.
func (r *reader) receive(fd uintptr) bool {
	r.buf = buffers.Get().(*buffer)
	for {
		n, errno := socket.Read(fd, r.buf[:])
		switch {
		case errno == syscall.EINTR:
			continue
		case errno == syscall.EAGAIN:
			r.release()
			return false
		case errno != 0:
			r.err = errno
		case n == 0:
			r.err = io.EOF
		default:
			r.data = r.buf[:n]
		}
		return true
	}
}

func (r *reader) release() {
	if r.buf != nil {
		buffers.Put(r.buf)
		r.buf, r.data = nil, nil
	}
}

// closeWrite ends what is sent on a connection, or all of it where that is not possible.
func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}
