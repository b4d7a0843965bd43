package resp

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/socket"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// writeTimeout bounds how long a client may leave its replies unread.
	writeTimeout = 10 * time.Second
	// loginTimeout is how long a client may take to log in, where it has to.
	loginTimeout = time.Minute
	// maxQueuedMessageBytes bounds the messages that wait for one subscriber, in bytes. All subscribers share the memory of a message.
	maxQueuedMessageBytes = 1 << 20
	// bufferSize is what a connection reads into, and answers from, while it has something to do.
	bufferSize = 16 << 10
)

// bufferPool are lent to connections that have something to do. One that waits for its client holds none.
var bufferPool = sync.Pool{New: func() any { return new([bufferSize]byte) }}

func getBuffer() []byte { return bufferPool.Get().(*[bufferSize]byte)[:0] }

// putBuffer takes a buffer back; one that has grown is let go.
func putBuffer(b []byte) {
	if cap(b) == bufferSize {
		bufferPool.Put((*[bufferSize]byte)(b[:bufferSize]))
	}
}

// conn is one connection. Its own goroutine reads, runs commands and answers; the messages that it subscribed to come from
// others. A goroutine that waits for its socket waits in [syscall.RawConn.Read], and reads and writes the socket itself, so
// that a request costs two system calls and one that finds nothing more to read.
type conn struct {
	s   *Server
	nc  net.Conn
	ctx context.Context // carries the actor, and ends with the connection
	// raw and fd are those of a socket; raw is nil where nc is none. Only the connection's own goroutine closes nc, after ended
	// was set under mu: who holds mu and finds it not set may use them.
	raw syscall.RawConn
	fd  uintptr

	cancel context.CancelFunc

	baseCtx context.Context // ctx before anybody has logged in
	// provisionalLogin: it was let in as the default user before all users were known.
	provisionalLogin bool

	id            int64
	addr, laddr   string
	connectedAt   time.Time
	parser        parser
	in, out       []byte // what has come and is not used yet; answers not sent yet
	proto         int    // 2 or 3
	quit          bool   // to be closed once what is answered so far has left
	mute          bool   // CLIENT REPLY OFF
	skip          bool   // CLIENT REPLY SKIP was before: this reply is not sent
	skipNext      bool
	subscriptions subscriptions
	tracking      tracking
	lastCommand   string // the command that was run last
	user          string // who has logged in; "" for nobody
	// pinnedState is the state that look-ups that came together are answered from; nil where the next one takes the latest.
	pinnedState *raftfsm.State
	traffic     traffic

	mu   sync.Mutex
	info clientInfo
	// queue is what the socket would not take at once, in order, queued its size, and messages the size of what no command
	// asked for. drained is there while a goroutine writes the queue, and closed when it is empty.
	queue                           []queuedWrite
	queuedBytes, queuedMessageBytes int
	drained                         chan struct{}
	// ended is set under mu.
	ended atomic.Bool
}

// queuedWrite is a piece of the queue for the socket.
type queuedWrite struct {
	bytes     []byte
	isMessage bool
}

// clientInfo is what CLIENT LIST shows of a connection; guarded by mu.
type clientInfo struct {
	name, libName, libVersion string
	user                      string
	command                   string
	lastActive                time.Time
	proto                     int
	channels, patterns        int
	unread                    int // bytes of a command whose rest is still to come
	tracking                  bool
}

func newConn(ctx context.Context, s *Server, id int64, nc net.Conn) *conn {
	now := time.Now()
	c := &conn{
		s: s, nc: nc, id: id, addr: nc.RemoteAddr().String(), laddr: nc.LocalAddr().String(), connectedAt: now, proto: 2, lastCommand: "NULL",
		info: clientInfo{lastActive: now, proto: 2, command: "NULL"},
	}
	c.baseCtx, c.cancel = context.WithCancel(ctx)
	c.logout()
	if sc, ok := nc.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil && raw.Control(func(fd uintptr) { c.fd = fd }) == nil {
			c.raw = raw
		}
	}
	return c
}

// serve runs until the connection ends, and closes it. A client that has not logged in in time gets an error first.
func (c *conn) serve() {
	defer c.close()
	late, ok := errors.AsType[net.Error](c.readLoop())
	if ok && late.Timeout() && c.user == "" && !c.ended.Load() {
		_ = c.nc.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(c.nc, "-"+string(errNoAuth)+"\r\n")
	}
}

func (c *conn) readLoop() error {
	if c.raw != nil {
		return c.raw.Read(c.onReadable)
	}
	for first := true; ; first = false {
		n, err := c.nc.Read(c.readSpace())
		if first && n > 0 {
			c.loginByCertificate()
		}
		if n > 0 && !c.processInput(n) || err != nil {
			return err
		}
		c.releaseBuffers()
	}
}

// onReadable reads and answers until nothing more has come. done means that the connection is to be closed.
func (c *conn) onReadable(fd uintptr) (done bool) {
	for {
		n, errno := socket.Read(fd, c.readSpace())
		switch {
		case errno == syscall.EINTR:
		case errno == syscall.EAGAIN:
			c.releaseBuffers()
			return false
		case errno != 0 || n == 0 || !c.processInput(n):
			return true
		}
	}
}

// readSpace is the free part of the read buffer.
func (c *conn) readSpace() []byte {
	if c.in == nil {
		c.in = getBuffer()
	}
	if len(c.in) == cap(c.in) {
		c.in = slices.Grow(c.in, cap(c.in))
	}
	return c.in[len(c.in):cap(c.in)]
}

// releaseBuffers gives the buffers back until something comes.
func (c *conn) releaseBuffers() {
	if len(c.in) == 0 && c.in != nil {
		putBuffer(c.in)
		c.in = nil
	}
	if c.out != nil {
		putBuffer(c.out)
		c.out = nil
	}
	c.parser.releaseLargeArgs()
}

// processInput runs the commands that are complete with the n bytes that were read. Replies to commands that came together are sent together,
// without waiting for the rest of an incomplete one. false: the connection is to be closed.
func (c *conn) processInput(n int) bool {
	c.in = c.in[:len(c.in)+n]
	if c.out == nil {
		c.out = getBuffer()
	}
	used, commands := 0, 0
	for !c.quit {
		args, width, err := c.parser.next(c.in[used:])
		if err != nil {
			c.out = errorReply("ERR "+err.Error()).append(c.out, c.proto)
			c.quit = true
			break
		}
		if width == 0 {
			break
		}
		used += width
		if c.ended.Load() {
			return false // killed: what is left unread or unanswered does not matter
		}
		if len(args) == 0 {
			continue
		}
		commands++
		c.appendReply(c.s.execute(c.ctx, c, args))
		if len(c.out) > maxCommandBytes {
			c.pinnedState = nil // it may take a while
			if !c.flush() {
				return false
			}
		}
	}
	c.keepUnparsed(c.in[used:])
	c.pinnedState = nil
	c.traffic.reads.Add(1)
	c.traffic.in.Add(int64(n))
	c.traffic.commands.Add(int64(commands))
	c.updateInfo(func(t *clientInfo) { t.command, t.lastActive, t.unread = c.lastCommand, time.Now(), len(c.in) })
	return c.flush() && !c.quit
}

// keepUnparsed keeps the beginning of an incomplete command. A buffer that has grown for a large command is released after it.
func (c *conn) keepUnparsed(rest []byte) {
	if cap(c.in) > bufferSize && len(rest) < bufferSize {
		c.in = append(getBuffer(), rest...)
		return
	}
	c.in = c.in[:copy(c.in, rest)]
}

// appendReply adds a reply to what is sent next; nil is no reply. A muted connection gets none.
func (c *conn) appendReply(r reply) {
	muted := c.mute || c.skip
	c.skip, c.skipNext = c.skipNext, false
	if _, bad := r.(errorReply); bad {
		c.traffic.errors.Add(1)
	}
	if r != nil && !muted {
		c.out = r.append(c.out, c.proto)
	}
}

// flush sends the replies. While the client does not read them, it waits, and no further command is read.
func (c *conn) flush() bool {
	if len(c.out) == 0 {
		return !c.ended.Load()
	}
	c.mu.Lock()
	n := c.tryWrite(c.out)
	if n < len(c.out) {
		c.enqueue(bytes.Clone(c.out[n:]), false)
	}
	drained := c.drained
	c.mu.Unlock()
	c.out = c.out[:0]
	if drained != nil {
		<-drained
	}
	return !c.ended.Load()
}

// sendMessage sends a message, which must not change any more, after everything that was sent before. It never waits: a client with more than
// messageLimit of waiting messages is disconnected.
func (c *conn) sendMessage(b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.tryWrite(b)
	switch {
	case n == len(b), c.ended.Load():
	case c.queuedMessageBytes+len(b)-n > maxQueuedMessageBytes:
		c.s.o.Log.Warn("subscriber too slow, disconnected", "client", c.addr, "waiting_bytes", c.queuedMessageBytes, "limit_bytes", maxQueuedMessageBytes)
		c.killLocked()
	default:
		c.enqueue(b[n:], true)
	}
}

// tryWrite gives the socket as much as it takes at once, or nothing where something waits already. The caller holds mu.
func (c *conn) tryWrite(b []byte) int {
	if c.raw == nil || c.drained != nil || c.ended.Load() {
		return 0
	}
	sent := 0
	for sent < len(b) {
		n, errno := socket.Write(c.fd, b[sent:])
		switch {
		case errno == syscall.EINTR:
		case errno == syscall.EAGAIN:
			return sent
		case errno != 0:
			c.killLocked()
			return sent
		default:
			sent += n
			c.traffic.writes.Add(1)
			c.traffic.out.Add(int64(n))
		}
	}
	return sent
}

// enqueue keeps b until the socket takes more. The caller holds mu.
func (c *conn) enqueue(b []byte, message bool) {
	if c.ended.Load() {
		return
	}
	c.queue = append(c.queue, queuedWrite{b, message})
	c.queuedBytes += len(b)
	if message {
		c.queuedMessageBytes += len(b)
	}
	if c.drained == nil {
		c.drained = make(chan struct{})
		c.s.writers.Go(c.drainQueue)
	}
}

// drainQueue writes the queue, and ends when it is empty or the connection is.
func (c *conn) drainQueue() {
	for {
		c.mu.Lock()
		if len(c.queue) == 0 || c.ended.Load() {
			c.queue, c.queuedBytes, c.queuedMessageBytes = nil, 0, 0
			close(c.drained)
			c.drained = nil
			c.mu.Unlock()
			return
		}
		next := c.queue[0]
		// Under mu, so that it does not overrule the deadline of an end.
		_ = c.nc.SetWriteDeadline(time.Now().Add(writeTimeout))
		c.mu.Unlock()
		n, err := c.nc.Write(next.bytes)
		c.traffic.writes.Add(1)
		c.traffic.out.Add(int64(n))
		c.mu.Lock()
		c.queue = c.queue[1:]
		c.queuedBytes -= len(next.bytes)
		if next.isMessage {
			c.queuedMessageBytes -= len(next.bytes)
		}
		if err != nil {
			c.killLocked()
		}
		c.mu.Unlock()
	}
}

// killLocked makes the connection's goroutines return. The caller holds mu.
func (c *conn) killLocked() {
	c.ended.Store(true)
	c.cancel() // also for the command under way
	_ = c.nc.SetDeadline(time.Unix(1, 0))
}

// kill ends a connection from another goroutine than its own.
func (c *conn) kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.killLocked()
}

// close is the end of the connection's own goroutine.
func (c *conn) close() {
	c.s.subscribers.unsubscribeAll(c)
	c.mu.Lock()
	c.killLocked()
	drained := c.drained
	c.mu.Unlock()
	if drained != nil {
		<-drained
	}
	_ = c.nc.Close()
}

// updateInfo changes what CLIENT LIST shows.
func (c *conn) updateInfo(change func(*clientInfo)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.info)
}
