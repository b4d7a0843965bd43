package proxy

import (
	"io"
	"net"
	"sync"
	"syscall"

	"github.com/raftsentinel/raftsentinel/internal/socket"
)

type buffer [16 << 10]byte

// buffers is shared by all connections, because thousands of them may be idle. A connection takes a
// buffer only when data has arrived.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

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
