package proxy

import (
	"errors"
	"io"
	"net"
	"sync/atomic"

	"github.com/raftsentinel/raftsentinel/internal/socket"
)

// errNotForwarding means that a client is still connected, but its commands are no longer forwarded.
var errNotForwarding = errors.New("the link is being drained, or the server has closed it")

// writeFunc writes all of its argument to a connection.
type writeFunc = func([]byte) (int, error)

// relay copies in both directions until both sides have closed or the client fails. A client that
// half-closes its connection still gets its replies. Both connections are closed afterwards.
func (l *link) relay(count *counters) {
	l.traffic.inputRead()
	inputEnded, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		l.forwardReplies(&count.received)
		if d := l.drain.Load(); d != nil && d.switching {
			count.switched.Add(1)
		}
		l.finish()
		l.linger(inputEnded)
		l.close()
	}()
	switch err := l.forwardCommands(&count.sent); {
	case errors.Is(err, errNotForwarding):
		l.discardInput()
	case !errors.Is(err, io.EOF):
		l.close()
	case !l.isDraining():
		_ = closeWrite(l.server)
	}
	close(inputEnded)
	<-done
}

// forwardCommands copies from the client to the server, and adds the number of bytes to count. It
// returns errNotForwarding, or the error with which reading from the client has ended.
func (l *link) forwardCommands(count *atomic.Int64) error {
	write := socket.WriterTo(l.server)
	r, err := newReader(l.client)
	for inHandshake := true; err == nil; {
		if err = r.read(); err == nil {
			if inHandshake {
				r.data, inHandshake = announceReplica(r.data, l.client, l.server)
			}
			err = l.forwardCommand(r.data, write, count)
		}
		r.release()
		l.reportProgress()
	}
	return err
}

// forwardCommand writes a client's bytes to the server, unless the link is being drained. It sets
// traffic.sending before it checks that, so a drain that has just begun sees the write.
func (l *link) forwardCommand(data []byte, write writeFunc, count *atomic.Int64) error {
	l.traffic.inputRead()
	l.traffic.sending.Store(true)
	defer l.traffic.sending.Store(false)
	if l.isDraining() {
		return errNotForwarding
	}
	l.traffic.unanswered.Store(true)
	count.Add(int64(len(data)))
	if _, err := write(data); err != nil {
		return errNotForwarding
	}
	return nil
}

// forwardReplies copies from the server to the client until either fails, the server closes or a
// reply cannot be released. It adds the number of bytes to count.
func (l *link) forwardReplies(count *atomic.Int64) {
	write := socket.WriterTo(l.client)
	r, err := newReader(l.server)
	for err == nil {
		if l.abandoned.Load() {
			l.limitRead()
		}
		if err = r.read(); err == nil {
			err = l.forwardReply(r, write, count)
		}
		r.release()
		l.reportProgress()
	}
}

// forwardReply writes the bytes in r to the client. In synchronous mode, it first holds them until the
// barrier releases them. Nothing more is read in the meantime, which limits the memory and keeps EOF
// behind the held bytes.
func (l *link) forwardReply(r *reader, write writeFunc, count *atomic.Int64) error {
	b := l.barrier.Load()
	if b != nil {
		r.gather()
		l.echo.beforeRound(r, l.isDraining)
	}
	if l.halfClosed.Load() && l.passesTLSThrough() {
		if r.data = withoutAlert(r.data); len(r.data) == 0 {
			return nil
		}
	}
	l.traffic.replyRead(len(r.data))
	if b != nil {
		if err := l.awaitRelease(b); err != nil {
			return err
		}
		l.echo.afterRound(r)
	}
	_, err := write(r.data)
	count.Add(int64(len(r.data)))
	l.traffic.replyForwarded(len(r.data))
	return err
}

// awaitRelease blocks until the barrier releases the bytes that were read before the call.
func (l *link) awaitRelease(b *barrier) error {
	if b.tryRound() {
		return nil
	}
	return b.queue.hold(l, l.gate.proxy.settings.Load().Wait)
}

// finish sends EOF to the client after its last reply, and closes the connection to the server.
func (l *link) finish() {
	if l.gate != nil {
		l.gate.leave(l)
	}
	_ = underlyingConn(l.server).Close()
	if closeWrite(l.client) != nil {
		l.close()
	}
	l.finished.Store(true)
	l.reportProgress()
}

// closeWrite half-closes a connection, or closes it fully if it does not support half-closing.
func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}
