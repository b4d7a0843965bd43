package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
)

// faultProxy stands before a Redis server and can swallow what passes, in both directions, as a network that drops packets
// does: connections stay open, and what was swallowed arrives once the way is free.
type faultProxy struct {
	listener net.Listener
	target   string

	mu      sync.Mutex
	blocked func(client net.Conn) bool
	changed chan struct{}
	conns   map[net.Conn]bool
	closed  bool
	wg      sync.WaitGroup
}

// newFaultProxy listens on a free port.
func newFaultProxy(t *testing.T, target string) *faultProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &faultProxy{
		listener: l, target: target, blocked: noClients, changed: make(chan struct{}), conns: map[net.Conn]bool{},
	}
	p.wg.Go(p.serve)
	t.Cleanup(p.close)
	return p
}

func noClients(net.Conn) bool { return false }

func allClients(net.Conn) bool { return true }

// clientsOfProcess is the connections of one process of this machine, which takes Linux.
func clientsOfProcess(t *testing.T, pid int) func(net.Conn) bool {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("whose connection it is stands in /proc")
	}
	var known sync.Map // by connection: with many sockets on a machine it takes long to find out
	find := func(client net.Conn) bool {
		inode := inodeOf(client.RemoteAddr().(*net.TCPAddr).Port, client.LocalAddr().(*net.TCPAddr).Port)
		links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		return inode != "" && slices.ContainsFunc(links, func(link string) bool {
			to, err := os.Readlink(link)
			return err == nil && to == "socket:["+inode+"]"
		})
	}
	return func(client net.Conn) bool {
		is, found := known.Load(client)
		if !found {
			is, _ = known.LoadOrStore(client, find(client))
		}
		return is.(bool)
	}
}

func (p *faultProxy) addr() string { return p.listener.Addr().String() }

// block swallows the traffic of the clients that who tells, until the next call.
func (p *faultProxy) block(who func(client net.Conn) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.blocked = who
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *faultProxy) close() {
	_ = p.listener.Close()
	p.mu.Lock()
	p.closed = true
	for c := range p.conns {
		_ = c.Close()
	}
	p.mu.Unlock()
	p.block(noClients)
	p.wg.Wait()
}

func (p *faultProxy) serve() {
	for {
		c, err := p.listener.Accept()
		if err != nil {
			return
		}
		if p.track(c) {
			p.wg.Go(func() { p.forward(c) })
		}
	}
}

// track remembers a connection for close, and closes it where that has been.
func (p *faultProxy) track(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		_ = c.Close()
		return false
	}
	p.conns[c] = true
	return true
}

func (p *faultProxy) forward(client net.Conn) {
	defer p.drop(client)
	p.waitUnblocked(client)
	server, err := net.Dial("tcp", p.target)
	if err != nil || !p.track(server) {
		return
	}
	defer p.drop(server)
	var both sync.WaitGroup
	both.Go(func() { p.copy(server, client, client) })
	both.Go(func() { p.copy(client, server, client) })
	both.Wait()
}

func (p *faultProxy) drop(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
	_ = c.Close()
}

// copy ends both connections, one of which is the client's, when one ends.
func (p *faultProxy) copy(to, from, client net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		p.waitUnblocked(client)
		if n > 0 {
			if _, werr := to.Write(buf[:n]); werr != nil {
				err = werr
			}
		}
		if err != nil {
			_ = to.Close()
			_ = from.Close()
			return
		}
	}
}

// waitUnblocked returns once the client is not blocked.
func (p *faultProxy) waitUnblocked(client net.Conn) {
	for {
		p.mu.Lock()
		blocked, changed, closed := p.blocked, p.changed, p.closed
		p.mu.Unlock()
		if closed || !blocked(client) {
			return
		}
		<-changed
	}
}

// inodeOf finds the socket that is bound to one port and connected to another. The proxy's traffic waits meanwhile, and tests leave thousands of
// closed sockets in the table: so only lines with both ports are split.
func inodeOf(local, remote int) string {
	f, err := os.Open("/proc/net/tcp")
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	from, to := fmt.Sprintf(":%04X", local), fmt.Sprintf(":%04X", remote)
	for lines := bufio.NewScanner(f); lines.Scan(); {
		line := lines.Text()
		if !strings.Contains(line, from) || !strings.Contains(line, to) {
			continue
		}
		if w := strings.Fields(line); len(w) > 9 && strings.HasSuffix(w[1], from) && strings.HasSuffix(w[2], to) {
			return w[9]
		}
	}
	return ""
}

func TestProxyKnowsItsClients(t *testing.T) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = echo.Close() }()
	go func() {
		for {
			c, err := echo.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(c, c) }()
		}
	}()
	p := newFaultProxy(t, echo.Addr().String())
	c, err := net.Dial("tcp", p.addr())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	say := func(s string) {
		t.Helper()
		if _, err := c.Write([]byte(s)); err != nil {
			t.Fatal(err)
		}
	}
	hear := func(want string) {
		t.Helper()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
			t.Fatalf("heard %q, %v; want %q", got, err, want)
		}
	}
	say("one")
	hear("one")
	mine, others := clientsOfProcess(t, os.Getpid()), clientsOfProcess(t, os.Getppid())
	asked := make(chan bool, 10)
	p.block(func(client net.Conn) bool {
		asked <- mine(client)
		return true
	})
	say("two")
	if !<-asked {
		t.Error("the client is not taken for one of this process")
	}
	p.block(others)
	hear("two")
}
