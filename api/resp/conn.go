package resp

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/internal/socket"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// writeTimeout is how long a client may leave its replies unread.
	writeTimeout = 10 * time.Second
	// loginTimeout is how long a client may take to authenticate, if authentication is required.
	loginTimeout = time.Minute
	// maxQueuedMessageBytes limits the messages that are queued for one subscriber. All subscribers
	// share the memory of a message.
	maxQueuedMessageBytes = 1 << 20
	// bufferSize is the initial size of a connection's input and output buffers.
	bufferSize = 16 << 10
)

// bufferPool lends buffers to busy connections, so that an idle connection need not hold any.
var bufferPool = sync.Pool{New: func() any { return new([bufferSize]byte) }}

func getBuffer() []byte { return bufferPool.Get().(*[bufferSize]byte)[:0] }

// putBuffer returns a buffer to the pool, unless the buffer has grown. The caller must not use b
// afterwards.
func putBuffer(b []byte) {
	if cap(b) == bufferSize {
		bufferPool.Put((*[bufferSize]byte)(b[:bufferSize]))
	}
}

// conn is a client connection. Its own goroutine reads commands, runs them and replies. Other
// goroutines send it Pub/Sub messages.
//
// On a plain socket, the goroutine waits in [syscall.RawConn.Read] and makes the system calls
// itself. A request therefore costs one read, one write, and one more read that finds no data.
type conn struct {
	s   *Server
	nc  net.Conn
	ctx context.Context // ctx carries the actor, and is canceled when the connection ends.
	// raw and fd refer to the socket. raw is nil if nc is not a plain socket. Only the connection's
	// own goroutine closes nc, and only after ended was set under mu. Another goroutine may
	// therefore use raw and fd if it holds mu and ended is false.
	raw syscall.RawConn
	fd  uintptr

	cancel context.CancelFunc

	baseCtx context.Context // baseCtx is ctx without the actor.
	// provisionalLogin is true if the connection was set to the default user before the cluster's
	// users were loaded.
	provisionalLogin bool

	id            int64
	addr, laddr   string
	connectedAt   time.Time
	parser        parser
	in, out       []byte // Unparsed input and unsent replies.
	proto         int    // The RESP version, 2 or 3.
	quit          bool   // Close after sending the pending replies.
	mute          bool   // CLIENT REPLY OFF is in effect.
	skip          bool   // Suppress this reply, after CLIENT REPLY SKIP.
	skipNext      bool
	subscriptions subscriptions
	tracking      tracking
	lastCommand   string // The name of the last command.
	user          string // Empty if the client is not authenticated.
	login         loginState
	// pinnedState is the state from which consecutive lookups of one socket read are served. If it
	// is nil, the next lookup uses the latest state.
	pinnedState *raftfsm.State
	// masterAddr holds the reply to an address lookup until it is encoded, which saves an allocation.
	masterAddr addrReply
	traffic    traffic

	mu   sync.Mutex
	info clientInfo
	// queue holds, in order, the output that the socket did not accept immediately. queuedBytes is
	// its size, and queuedMessageBytes is the share of Pub/Sub messages. drained is non-nil while a
	// goroutine writes the queue, and is closed when that goroutine is done.
	queue                           []queuedWrite
	queuedBytes, queuedMessageBytes int
	drained                         chan struct{}
	// ended is true once the connection is being closed. It is set under mu.
	ended atomic.Bool
}

// queuedWrite is an element of the output queue.
type queuedWrite struct {
	bytes     []byte
	isMessage bool
}

// clientInfo holds the changing CLIENT LIST fields of a connection. It is guarded by the
// connection's mu.
type clientInfo struct {
	name, libName, libVersion string
	user                      string
	command                   string
	lastActive                time.Time
	proto                     int
	channels, patterns        int
	unread                    int // Buffered bytes of an incomplete command.
	tracking                  bool
	// These fields are not listed, but a status reads them.
	credentials      access.Credentials
	isSentinelClient bool
}

// newConn wraps nc without registering or serving it. The connection is logged in as the default
// user if that user needs no password; otherwise the login timeout starts.
func newConn(ctx context.Context, s *Server, id int64, nc net.Conn) *conn {
	now := time.Now()
	c := &conn{
		s: s, nc: nc, id: id, addr: nc.RemoteAddr().String(), laddr: nc.LocalAddr().String(), connectedAt: now,
		proto: 2, lastCommand: "NULL",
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

// serve handles the connection until it ends, and then closes it. A client that did not
// authenticate in time gets an error first.
func (c *conn) serve() {
	defer c.close()
	netErr, ok := errors.AsType[net.Error](c.readLoop())
	if ok && netErr.Timeout() && c.user == "" && !c.ended.Load() {
		_ = c.nc.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(c.nc, "-"+string(errNoAuth)+"\r\n")
	}
}

// readLoop reads and runs commands until the connection fails or must be closed. On a TLS
// connection, it first tries to authenticate the client by its certificate.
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

// onReadable reads and runs commands until the socket has no more data. It returns true if the
// connection must be closed.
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

// readSpace returns the unused part of the input buffer, which it allocates or grows as needed.
func (c *conn) readSpace() []byte {
	if c.in == nil {
		c.in = getBuffer()
	}
	if len(c.in) == cap(c.in) {
		c.in = slices.Grow(c.in, cap(c.in))
	}
	return c.in[len(c.in):cap(c.in)]
}

// releaseBuffers frees the buffers until more input arrives. It keeps an input buffer that holds an
// incomplete command. The replies must have been flushed.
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

// processInput runs all commands that are complete after n more bytes were read into readSpace. It
// flushes their replies together, which may block, without waiting for the rest of an incomplete
// command. It returns false if the connection must be closed.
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
			return false // The connection was killed, so pending input and replies do not matter.
		}
		if len(args) == 0 {
			continue
		}
		commands++
		c.appendReply(c.s.execute(c.ctx, c, args))
		if len(c.out) > maxCommandBytes {
			c.pinnedState = nil // The flush may take a while.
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
	c.updateInfo(func(t *clientInfo) {
		t.command, t.lastActive, t.unread = c.lastCommand, time.Now(), len(c.in)
		t.isSentinelClient = c.login.isSentinelClient
	})
	return c.flush() && !c.quit
}

// keepUnparsed moves the start of an incomplete command to the front of the input buffer. A buffer
// that grew for a large command is replaced once that command is done.
func (c *conn) keepUnparsed(rest []byte) {
	if cap(c.in) > bufferSize && len(rest) < bufferSize {
		c.in = append(getBuffer(), rest...)
		return
	}
	c.in = c.in[:copy(c.in, rest)]
}

// appendReply adds a reply to the output buffer, unless the reply is nil or CLIENT REPLY suppresses
// it. It also counts errors and advances CLIENT REPLY SKIP, so call it once per command.
func (c *conn) appendReply(r reply) {
	muted := c.mute || c.skip
	c.skip, c.skipNext = c.skipNext, false
	if _, isError := r.(errorReply); isError {
		c.traffic.errors.Add(1)
	}
	if r != nil && !muted {
		c.out = r.append(c.out, c.proto)
	}
}

// flush sends the buffered replies and reports whether the connection is still open. It blocks
// while the client does not read, so that no further commands are read either.
func (c *conn) flush() bool {
	if len(c.out) == 0 {
		return !c.ended.Load()
	}
	c.mu.Lock()
	mustDrain := false
	if n := c.tryWrite(c.out); n < len(c.out) {
		mustDrain = c.enqueue(c.out[n:], false)
	}
	drained := c.drained
	c.mu.Unlock()
	if mustDrain {
		// Every TLS reply comes this way, so it must not cost a new goroutine.
		c.drainQueue()
	} else if drained != nil {
		<-drained
	}
	c.out = c.out[:0]
	return !c.ended.Load()
}

// sendMessage sends a Pub/Sub message after all output that was already written or queued. The
// caller must not modify b afterwards. sendMessage never blocks: it disconnects a client whose
// queued messages would exceed maxQueuedMessageBytes.
func (c *conn) sendMessage(b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.tryWrite(b)
	switch {
	case n == len(b), c.ended.Load():
	case c.queuedMessageBytes+len(b)-n > maxQueuedMessageBytes:
		c.s.o.Log.Warn("subscriber too slow, disconnected", "client", c.addr, "waiting_bytes", c.queuedMessageBytes,
			"limit_bytes", maxQueuedMessageBytes)
		c.killLocked()
	default:
		if c.enqueue(b[n:], true) {
			c.s.writers.Go(c.drainQueue)
		}
	}
}

// tryWrite writes as much of b as the socket accepts without blocking, and returns the number of
// bytes. It writes nothing if output is already queued or nc is not a plain socket. A write error
// kills the connection. The caller must hold mu.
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

// enqueue queues b without copying it. It returns true if no goroutine is writing the queue, in
// which case the caller must run drainQueue. message marks b as a Pub/Sub message. enqueue does not
// check the size limit. The caller must hold mu.
func (c *conn) enqueue(b []byte, message bool) (mustDrain bool) {
	if c.ended.Load() {
		return false
	}
	c.queue = append(c.queue, queuedWrite{b, message})
	c.queuedBytes += len(b)
	if message {
		c.queuedMessageBytes += len(b)
	}
	if c.drained != nil {
		return false
	}
	c.drained = make(chan struct{})
	return true
}

// drainQueue writes the queue until it is empty or the connection is closing, and then closes
// drained. A write that fails or exceeds writeTimeout kills the connection.
func (c *conn) drainQueue() {
	for {
		c.mu.Lock()
		if len(c.queue) == 0 || c.ended.Load() {
			if !c.ended.Load() {
				// TLS also writes while it reads, to respond to a KeyUpdate.
				_ = c.nc.SetWriteDeadline(time.Time{})
			}
			c.queue, c.queuedBytes, c.queuedMessageBytes = nil, 0, 0
			close(c.drained)
			c.drained = nil
			c.mu.Unlock()
			return
		}
		next := c.queue[0]
		// Set the deadline under mu, so that it cannot override the one that killLocked sets.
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

// killLocked marks the connection as ended, and interrupts its running command and I/O. The
// connection's own goroutine closes the socket later. The caller must hold mu.
func (c *conn) killLocked() {
	c.ended.Store(true)
	c.cancel() // This also cancels the running command.
	_ = c.nc.SetDeadline(time.Unix(1, 0))
}

// kill is killLocked for a caller that does not hold mu. Any goroutine may call it, and it does not
// wait for the connection to close.
func (c *conn) kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.killLocked()
}

// close unsubscribes the connection, waits for its writer and closes the socket. Only the
// connection's own goroutine may call it.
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

// updateInfo calls change, under mu, to modify the connection's CLIENT LIST fields.
func (c *conn) updateInfo(change func(*clientInfo)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.info)
}
