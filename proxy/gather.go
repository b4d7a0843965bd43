package proxy

import (
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// gatherTimeout limits the wait for the rest of a TLS record whose beginning has arrived.
const gatherTimeout = time.Millisecond

// largeBuffer limits the bytes that one connection holds for a barrier.
type largeBuffer [256 << 10]byte

var largeBuffers = sync.Pool{New: func() any { return new(largeBuffer) }}

// gather extends r.data with the bytes that have already arrived, if the last read filled its
// buffer. Otherwise a large reply would need one round of the barrier for each small buffer.
func (r *reader) gather() {
	if len(r.data) == cap(r.data) {
		r.gatherArrived()
	}
}

// enlarge moves r.data into a large buffer, unless it is already there.
func (r *reader) enlarge() {
	if r.large == nil {
		r.large = largeBuffers.Get().(*largeBuffer)
		r.data = r.large[:copy(r.large[:], r.data)]
	}
}

// gatherArrived extends r.data with the bytes that have already arrived. The next read reports a
// closed connection again.
func (r *reader) gatherArrived() {
	r.enlarge()
	size := len(r.data)
	for err := error(nil); err == nil && size < len(r.large); {
		// With an expired deadline, a TLS connection still returns the bytes that it has buffered.
		deadline := time.Unix(1, 0)
		if isReadable(r.from) {
			deadline = time.Now().Add(gatherTimeout)
		}
		_ = r.from.SetReadDeadline(deadline)
		var n int
		n, err = r.from.Read(r.large[size:])
		size += n
	}
	_ = r.from.SetReadDeadline(time.Time{})
	r.data = r.large[:size]
}

// isReadable reports whether the TCP socket beneath c has unread data or was closed by its peer.
func isReadable(c net.Conn) (readable bool) {
	tcp, ok := underlyingConn(c).(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}} //nolint:gosec // descriptors are small
		n, err := unix.Poll(p, 0)
		readable = err == nil && n > 0
	})
	return readable
}
