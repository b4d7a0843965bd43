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

// lingerTimeout is how long a client may take to close its side after the server has closed. During
// that time, the client can still receive the remaining replies.
const lingerTimeout = time.Second

type buffer [16 << 10]byte

// buffers is shared by all connections, because thousands of them may be idle. A connection takes a
// buffer only when data has arrived.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

// relay copies in both directions until both sides have closed or one side fails. It adds the
// client's bytes to sent and the server's to received. A client that half-closes its connection
// still gets its replies. After the server closes, the client has lingerTimeout to close too. The
// caller must close both connections afterwards.
func (l *link) relay(sent, received *atomic.Int64) {
	client, server := l.client, l.server
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := forward(client, server, received, l)
		if l.gate != nil {
			l.gate.leave(l)
		}
		if err != nil || closeWrite(client) != nil {
			closeBoth(client, server)
			return
		}
		// Redis never half-closes, so the server is gone.
		_ = client.SetReadDeadline(time.Now().Add(lingerTimeout))
	}()
	switch {
	case forward(server, client, sent, nil) == nil && closeWrite(server) == nil:
	case l.barrier.Load() == nil:
		closeBoth(client, server)
	default:
		// Replies may still be held. Closing a socket with unread commands could discard them too.
		_ = closeWrite(underlyingConn(server))
		_, _ = io.Copy(io.Discard, client)
	}
	<-done
}

// closeBoth closes both connections immediately, without a TLS shutdown.
func closeBoth(client, server net.Conn) {
	_ = underlyingConn(client).Close()
	_ = underlyingConn(server).Close()
}

// forward copies one direction until EOF or an error, and adds the number of bytes to count. It
// returns nil at EOF. replies is the link if its replies are copied, and nil for its commands.
func forward(to, from net.Conn, count *atomic.Int64, replies *link) error {
	write := socket.WriterTo(to)
	if replies == nil {
		write = announceReplica(write, from, to)
	}
	r, err := newReader(from)
	for err == nil {
		err = r.read()
		if err == nil && replies != nil {
			if b := replies.barrier.Load(); b != nil {
				err = replies.awaitRelease(b, r)
			}
		}
		if err == nil {
			_, err = write(r.data)
			count.Add(int64(len(r.data)))
		}
		r.release()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// awaitRelease holds the bytes in r until the barrier releases them. Nothing more is read in the
// meantime, which limits the memory and keeps EOF behind the held bytes.
func (l *link) awaitRelease(b *barrier, r *reader) error {
	r.gather()
	l.echo.beforeRound(r, l.draining.Load)
	defer l.echo.afterRound(r)
	var err error
	if !b.tryRound() {
		err = b.queue.hold(l, l.gate.proxy.settings.Load().Wait)
	}
	if l.draining.Load() {
		l.limitWrite()
	}
	return err
}

// reader reads from a connection. For TCP, it holds a pooled buffer only from the arrival of data
// until release is called.
type reader struct {
	data        []byte // the result of the last read
	from        net.Conn
	raw         syscall.RawConn
	receiveFunc func(fd uintptr) bool
	buf         *buffer
	large       *largeBuffer // set by gather
	err         error
	// ownBuf is a permanent buffer for connections such as TLS, which cannot signal that data is
	// ready.
	ownBuf []byte
}

// newReader returns a reader for a connection. Only plain TCP uses the buffer pool; any other
// connection gets its own 4 KiB buffer.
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

// read waits for at least one byte and stores the bytes in r.data. The caller must call release
// before the next read; r.data is valid until then.
func (r *reader) read() error {
	if r.ownBuf != nil {
		n, err := r.from.Read(r.ownBuf)
		r.data = r.ownBuf[:n]
		if n > 0 {
			return nil // the next call returns the error again
		}
		return err
	}
	if err := r.raw.Read(r.receiveFunc); err != nil {
		return err
	}
	return r.err
}

// receive tries a non-blocking read into a pooled buffer. If no data is ready, it releases the
// buffer and returns false, which makes the runtime wait for the socket and call it again.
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

// release puts the reader's pooled buffers, if any, back into their pools.
func (r *reader) release() {
	if r.large != nil {
		largeBuffers.Put(r.large)
		r.large, r.data = nil, nil
	}
	if r.buf != nil {
		buffers.Put(r.buf)
		r.buf, r.data = nil, nil
	}
}

// closeWrite half-closes a connection, or closes it fully if it does not support half-closing.
func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}
