package proxy

import (
	"net"
	"time"
)

const (
	// lingerQuiet is how long a client must have sent nothing before its socket is closed.
	lingerQuiet = time.Second
	// lingerLimit is how long a socket may stay open after the last reply was written to it.
	lingerLimit = 3 * time.Second
	// lingerPollInterval is how often a lingering socket is checked.
	lingerPollInterval = 20 * time.Millisecond
)

// linger gives the client time to read its last replies. It returns early if inputEnded is closed.
//
// A command that arrives at a closed socket causes a reset. The reset discards the unsent replies, and
// makes a pipelining client give up on those that it has not read.
func (l *link) linger(inputEnded <-chan struct{}) {
	expired := time.After(lingerLimit)
	tick := time.NewTicker(lingerPollInterval)
	defer tick.Stop()
	for l.traffic.sinceInput() < lingerQuiet || hasUnsentData(l.client) {
		select {
		case <-inputEnded:
			return
		case <-expired:
			return
		case <-tick.C:
		}
	}
}

// discardInput reads from the client until it closes or fails, so that it is never blocked in a write.
func (l *link) discardInput() {
	discarded := buffers.Get().(*buffer)
	defer buffers.Put(discarded)
	for {
		if _, err := underlyingConn(l.client).Read(discarded[:]); err != nil {
			return
		}
		l.traffic.inputRead()
	}
}

// hasUnsentData reports whether the TCP socket beneath c has data that its peer has not acknowledged.
func hasUnsentData(c net.Conn) (unsent bool) {
	tcp, ok := underlyingConn(c).(*net.TCPConn)
	if !ok {
		return false
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { unsent = unacknowledgedBytes(fd) > 1 }) // A FIN counts as one.
	}
	return unsent
}
