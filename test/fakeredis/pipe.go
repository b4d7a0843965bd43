package fakeredis

import (
	"bytes"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// pipe is a buffered in-memory connection that behaves like TCP: it can be reset or silently
// partitioned, and an expired deadline takes precedence over data that has already arrived. Readers
// wait on a sync.Cond, which a synctest bubble counts as idle. Writes never block.
type pipe struct {
	mu  sync.Mutex
	cut bool
}

// pipeEnd is one side of a pipe. It implements net.Conn.
type pipeEnd struct {
	*pipe
	peer     *pipeEnd
	local    net.Addr
	changed  sync.Cond // wakes the readers of this end
	in       bytes.Buffer
	inFlight []packet             // delayed packets for this end, oldest first
	delay    func() time.Duration // latency of writes from this end; nil means none
	eof      bool                 // the peer closed
	reset    bool                 // the peer reset
	closed   bool
	read     deadline
	write    deadline
	timer    *time.Timer // fires at the read deadline; nil until the first deadline is set
}

// packet is the data of one Write on a link with latency.
type packet struct {
	due  time.Time
	data []byte
}

type deadline struct{ at time.Time }

func (d deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func newPipe(clientAddr, serverAddr net.Addr) (client, server *pipeEnd) {
	p := &pipe{}
	client = &pipeEnd{pipe: p, local: clientAddr}
	server = &pipeEnd{pipe: p, local: serverAddr, peer: client}
	client.peer = server
	client.changed.L, server.changed.L = &p.mu, &p.mu
	return client, server
}

// wakeBoth wakes the readers of both ends; mu is held.
func (e *pipeEnd) wakeBoth() {
	e.changed.Broadcast()
	e.peer.changed.Broadcast()
}

func (e *pipeEnd) lockAndWake() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.changed.Broadcast()
}

func (e *pipeEnd) setCut(on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.cut != on {
		e.cut = on
		e.wakeBoth()
	}
}

func (e *pipeEnd) Read(b []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for {
		if n, ready, err := e.tryRead(b); ready {
			return n, err
		}
		e.changed.Wait()
	}
}

// tryRead is a non-blocking Read. If ready is false, the caller must wait. The caller holds mu.
func (e *pipeEnd) tryRead(b []byte) (n int, ready bool, err error) {
	for len(e.inFlight) > 0 && !time.Now().Before(e.inFlight[0].due) {
		e.in.Write(e.inFlight[0].data)
		e.inFlight = e.inFlight[1:]
	}
	switch {
	case e.closed:
		return 0, true, e.opError("read", net.ErrClosed)
	case e.read.passed():
		return 0, true, e.opError("read", os.ErrDeadlineExceeded)
	case e.cut:
		return 0, false, nil
	case e.in.Len() > 0:
		n, err = e.in.Read(b)
		return n, true, err
	case len(e.inFlight) > 0:
		return 0, false, nil
	case e.reset:
		return 0, true, e.opError("read", os.NewSyscallError("read", syscall.ECONNRESET))
	case e.eof:
		return 0, true, io.EOF
	}
	return 0, false, nil
}

func (e *pipeEnd) Write(b []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.closed:
		return 0, e.opError("write", net.ErrClosed)
	case e.write.passed():
		return 0, e.opError("write", os.ErrDeadlineExceeded)
	case !e.cut && len(e.inFlight) == 0 && (e.reset || e.eof):
		return 0, e.opError("write", os.NewSyscallError("write", syscall.EPIPE))
	case !e.peer.closed:
		e.send(b)
	}
	return len(b), nil
}

// send delivers bytes to the peer, immediately or after the link's delay. The caller holds mu.
func (e *pipeEnd) send(b []byte) {
	var delay time.Duration
	if e.delay != nil {
		delay = e.delay()
	}
	if delay == 0 && len(e.peer.inFlight) == 0 {
		e.peer.in.Write(b)
		e.peer.changed.Broadcast()
		return
	}
	e.peer.inFlight = append(e.peer.inFlight, packet{time.Now().Add(delay), slices.Clone(b)})
	if delay == 0 {
		e.peer.changed.Broadcast()
		return
	}
	time.AfterFunc(delay, e.peer.lockAndWake)
}

// Close closes with a FIN.
func (e *pipeEnd) Close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return e.opError("close", net.ErrClosed)
	}
	e.markClosed()
	e.peer.eof = true
	return nil
}

// abort closes with a reset.
func (e *pipeEnd) abort() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.closed {
		e.markClosed()
		e.peer.reset = true
	}
}

func (e *pipeEnd) markClosed() {
	e.closed = true
	e.stopTimer()
	e.wakeBoth()
}

func (e *pipeEnd) stopTimer() {
	if e.timer != nil {
		e.timer.Stop()
	}
}

func (e *pipeEnd) LocalAddr() net.Addr  { return e.local }
func (e *pipeEnd) RemoteAddr() net.Addr { return e.peer.local }

func (e *pipeEnd) SetDeadline(t time.Time) error      { return e.setDeadlines(t, &e.read, &e.write) }
func (e *pipeEnd) SetReadDeadline(t time.Time) error  { return e.setDeadlines(t, &e.read) }
func (e *pipeEnd) SetWriteDeadline(t time.Time) error { return e.setDeadlines(t, &e.write) }

func (e *pipeEnd) setDeadlines(t time.Time, deadlines ...*deadline) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return e.opError("set", net.ErrClosed)
	}
	for _, d := range deadlines {
		d.at = t
	}
	switch left := time.Until(e.read.at); {
	case e.read.at.IsZero():
		e.stopTimer()
	case left <= 0:
		// Do not start a timer for an expired deadline. With the race detector, the Go 1.26 runtime
		// can crash if a timer in a bubble is already due when it is created.
		e.stopTimer()
		e.changed.Broadcast()
	case e.timer == nil:
		e.timer = time.AfterFunc(left, e.lockAndWake)
	default:
		e.timer.Reset(left)
	}
	return nil
}

func (e *pipeEnd) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: e.local, Addr: e.peer.local, Err: err}
}
