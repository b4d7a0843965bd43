package socket

import (
	"io"
	"net"
	"os"
	"syscall"
)

// WriterTo returns a function that behaves like the connection's Write. For TCP, the function first
// tries the cheaper [Write], and falls back to the connection's Write for any remainder or error. The
// function must not be called concurrently.
func WriterTo(to net.Conn) func([]byte) (int, error) {
	raw := rawTCP(to)
	if raw == nil {
		return to.Write
	}
	var rest []byte
	send := func(fd uintptr) {
		if n, errno := Write(fd, rest); errno == 0 {
			rest = rest[n:]
		}
	}
	return func(b []byte) (int, error) {
		rest = b
		err := raw.Control(send)
		sent := len(b) - len(rest)
		rest = nil // do not keep the buffer alive while idle
		if err != nil || sent == len(b) {
			return sent, err
		}
		n, err := to.Write(b[sent:])
		return sent + n, err
	}
}

// ReaderFrom returns a function that behaves like the connection's Read, and uses the cheaper [Read]
// for TCP. The function must not be called concurrently, or with an empty buffer.
func ReaderFrom(from net.Conn) func([]byte) (int, error) {
	raw := rawTCP(from)
	if raw == nil {
		return from.Read
	}
	var (
		buf   []byte
		n     int
		errno syscall.Errno
	)
	receive := func(fd uintptr) bool {
		for n, errno = Read(fd, buf); errno == syscall.EINTR; {
			n, errno = Read(fd, buf)
		}
		return errno != syscall.EAGAIN
	}
	return func(b []byte) (int, error) {
		buf = b
		err := raw.Read(receive)
		buf = nil
		switch {
		case err != nil:
			return 0, err
		case errno != 0:
			return 0, os.NewSyscallError("read", errno)
		case n == 0:
			return 0, io.EOF
		}
		return n, nil
	}
}

// rawTCP returns the socket of a plain TCP connection, or nil for any other connection.
func rawTCP(c net.Conn) syscall.RawConn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}
