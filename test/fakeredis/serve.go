package fakeredis

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/socket"
)

// client is one connection to an instance.
type client struct {
	id       int64
	conn     net.Conn
	host     string
	instance *Instance
	process  *process
	opened   time.Time

	name     string
	user     string
	loggedIn bool
	closing  bool // close after the reply
	counted  bool // the connection is included in the traffic
	channels map[string]bool
	// outputUntil is when the client will have read its last reply.
	outputUntil time.Time

	multi  bool
	dirty  bool
	queued [][]string
	inExec bool
}

var errSyntax = errors.New("protocol error")

// Size limits of a request.
const (
	maxArgs = 1 << 16
	maxBulk = 1 << 20
)

// accept serves a connection in a new goroutine, which exits when the connection or the Net is
// closed or the process dies. The caller holds the lock.
func (i *Instance) accept(conn net.Conn, host string) {
	p := i.process
	p.lastClient++
	c := &client{
		id: p.lastClient, conn: conn, host: host, instance: i, process: p, opened: time.Now(), user: "default",
		loggedIn: len(i.passwords["default"]) == 0,
	}
	if i.maxClients > 0 && len(p.clients) >= i.maxClients {
		// A write error only means that the client is already gone.
		_, _ = conn.Write([]byte(errorReply("ERR max number of clients reached")))
		_ = conn.Close()
		return
	}
	p.clients[c.id] = c
	i.net.running.Go(c.serve)
}

func (c *client) serve() {
	defer c.disconnect()
	conn := c.conn
	if c.instance.net.economical {
		conn = socket.Direct(conn)
	}
	r := bufio.NewReaderSize(conn, 512)
	var unsent []byte
	for {
		args, err := readCommand(r)
		if err != nil {
			return
		}
		if len(args) == 0 {
			continue
		}
		c.instance.hangIfArmed(args[0])
		if !c.waitUntilRunnable() {
			return
		}
		reply, closing := c.execute(args, r.Buffered() > 0)
		if c.instance.net.economical && r.Buffered() > 0 && !closing {
			unsent = append(unsent, reply...)
			continue
		}
		if unsent != nil {
			reply, unsent = append(unsent, reply...), nil
		}
		if _, err := conn.Write(reply); err != nil || closing {
			return
		}
		c.instance.crashIfArmed(args[0])
	}
}

// execute runs one command atomically, as Redis does. If pipelined is true, the client has already
// sent another command.
func (c *client) execute(args []string, pipelined bool) (reply []byte, closing bool) {
	n := c.instance.net
	n.mu.Lock()
	defer n.mu.Unlock()
	// CLIENT KILL also discards the commands that were already received.
	if c.instance.process != c.process || c.process.clients[c.id] != c {
		return nil, true
	}
	reply = c.dispatch(args)
	c.countTraffic(args[0], pipelined)
	return reply, c.closing
}

// waitUntilRunnable blocks while the process is frozen or all clients are paused. It returns false
// if the process has died.
func (c *client) waitUntilRunnable() bool {
	for {
		c.instance.net.mu.Lock()
		thawed := c.process.thawed
		var pause time.Duration
		if c.process.pausedAll {
			pause = time.Until(c.process.pausedUntil)
		}
		c.instance.net.mu.Unlock()
		if thawed == nil && pause <= 0 {
			select {
			case <-c.process.dead:
				return false
			default:
				return true
			}
		}
		var timeout <-chan time.Time
		if thawed == nil {
			timeout = time.After(pause)
		}
		select {
		case <-c.process.dead:
			return false
		case <-thawed:
		case <-timeout:
		}
	}
}

func (c *client) disconnect() {
	_ = c.conn.Close()
	n := c.instance.net
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(c.process.clients, c.id)
}

// abort resets the connection.
func (c *client) abort() {
	switch conn := c.conn.(type) {
	case *pipeEnd:
		conn.abort()
	case *net.TCPConn:
		_ = conn.SetLinger(0)
		_ = conn.Close()
	}
}

// readCommand reads a RESP array of bulk strings, or an inline command.
func readCommand(r *bufio.Reader) ([]string, error) {
	line, err := readLine(r)
	if err != nil {
		return nil, err
	}
	count, isArray := strings.CutPrefix(line, "*")
	if !isArray {
		return strings.Fields(line), nil
	}
	n, err := strconv.Atoi(count)
	if err != nil || n > maxArgs {
		return nil, errSyntax
	}
	var args []string
	for range n {
		if line, err = readLine(r); err != nil {
			return nil, err
		}
		length, isBulk := strings.CutPrefix(line, "$")
		size, err := strconv.Atoi(length)
		if !isBulk || err != nil || size < 0 || size > maxBulk {
			return nil, errSyntax
		}
		b := make([]byte, size+2)
		if _, err := io.ReadFull(r, b); err != nil {
			return nil, err
		}
		args = append(args, string(b[:size]))
	}
	return args, nil
}

func readLine(r *bufio.Reader) (string, error) {
	line, err := r.ReadString('\n')
	return strings.TrimRight(line, "\r\n"), err
}

// Listen also serves the instance on a real TCP port of the loopback interface, until [Net.Close]
// or Crash. Restart opens the same port again. Listen cannot be used in a synctest bubble.
func (i *Instance) Listen() (net.Addr, error) { return i.listenAt("127.0.0.1:0") }

// ListenHere is like [Instance.Listen], but uses the instance's own address, which the other
// instances of its [Net] report for it.
func (i *Instance) ListenHere() error {
	_, err := i.listenAt(i.addr.String())
	return err
}

func (i *Instance) listenAt(addr string) (net.Addr, error) {
	i.net.mu.Lock()
	defer i.net.mu.Unlock()
	if i.process == nil {
		return nil, net.ErrClosed
	}
	if i.process.listener == nil {
		i.listen = addr
		if err := i.open(); err != nil {
			return nil, err
		}
	}
	return i.process.listener.Addr(), nil
}

func (i *Instance) open() error {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", i.listen)
	if err != nil {
		return err
	}
	i.listen = l.Addr().String()
	p := i.process
	p.listener = l
	i.net.running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			i.net.mu.Lock()
			if i.process == p {
				i.accept(conn, conn.RemoteAddr().(*net.TCPAddr).IP.String())
			} else {
				_ = conn.Close()
			}
			i.net.mu.Unlock()
		}
	})
	return nil
}

// reopen listens on the previous port again. It panics if the port is in use, because the test
// cannot continue without it.
func (i *Instance) reopen() {
	if err := i.open(); err != nil {
		panic(err)
	}
}
