package proxy

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/test/sim"
)

const (
	port     = 7000
	at       = "10.0.0.1:7000"
	one      = "10.1.0.1:6379"
	two      = "10.1.0.2:6379"
	three    = "10.1.0.3:6379"
	holdFor  = 5 * time.Second
	graceFor = 2 * time.Second
)

// fakeSource is a Source that the test controls.
type fakeSource struct {
	mu      sync.Mutex
	now     Group
	changed chan struct{}
	// asked, if not nil, is called before each query and may change its result.
	asked func()
}

func (s *fakeSource) Group(string) Group {
	if s.asked != nil {
		s.asked()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now
}

func (s *fakeSource) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *fakeSource) set(g Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now = g
	close(s.changed)
	s.changed = make(chan struct{})
}

func group(master string, replicas ...string) Group {
	g := Group{Master: Backend{Addr: master}}
	for _, r := range replicas {
		g.Replicas = append(g.Replicas, Backend{Addr: r})
	}
	return g
}

// stage is a proxy and the instances behind it, in memory and virtual time.
type stage struct {
	t      *testing.T
	net    *sim.Network
	source *fakeSource
	*Proxy

	mu    sync.Mutex
	lines map[string]int // number of lines that each instance has received
}

// withProxy runs a test with a proxy that has one service for the given role.
func withProxy(t *testing.T, to Role, test func(s *stage), alter ...func(*Options)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &stage{
			t: t, net: sim.NewNetwork(0), source: &fakeSource{changed: make(chan struct{})}, lines: map[string]int{},
		}
		o := Options{
			Source: s.source, Limit: func() int { return 100 }, Log: slog.New(slog.DiscardHandler),
			Listen: func(ctx context.Context, v Service) (net.Listener, error) {
				return s.net.Listen(ctx, "tcp", "10.0.0.1:"+v.Address())
			},
			Dial: func(ctx context.Context, addr string, _ bool) (net.Conn, error) {
				return s.net.From("10.0.0.1")(ctx, "tcp", addr)
			},
		}
		for _, f := range alter {
			f(&o)
		}
		p, err := New(o, Settings{Services: []Service{{Name: "m", Port: port, To: to}}, Wait: holdFor, Grace: graceFor})
		if err != nil {
			t.Fatal(err)
		}
		s.Proxy = p
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- p.Run(ctx) }()
		synctest.Wait()
		defer func() {
			stop()
			if err := <-done; err != nil {
				t.Error(err)
			}
			synctest.Wait()
		}()
		test(s)
	})
}

// instance replies to each line with its own address, until the test ends or the returned function
// is called.
func (s *stage) instance(addr string) (stop func()) {
	s.t.Helper()
	l, err := s.net.Listen(s.t.Context(), "tcp", addr)
	if err != nil {
		s.t.Fatal(err)
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = c.Close() }()
				for in := bufio.NewReader(c); ; {
					if _, err := in.ReadString('\n'); err != nil {
						return
					}
					s.mu.Lock()
					s.lines[addr]++
					s.mu.Unlock()
					if _, err := c.Write([]byte(addr + "\n")); err != nil {
						return
					}
				}
			}()
		}
	}()
	stop = sync.OnceFunc(func() { _ = l.Close() })
	s.t.Cleanup(stop)
	return stop
}

func (s *stage) linesReceived(addr string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lines[addr]
}

// client is a connection to the proxy.
type client struct {
	t *testing.T
	net.Conn
	in *bufio.Reader
}

func (s *stage) client() *client {
	s.t.Helper()
	return s.clientFrom("10.2.0.1")
}

func (s *stage) clientFrom(host string) *client {
	s.t.Helper()
	c, err := s.net.From(host)(s.t.Context(), "tcp", at)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = c.Close() })
	return &client{s.t, c, bufio.NewReader(c)}
}

// ask sends a line and returns the reply, or "" if the connection is closed.
func (c *client) ask() string {
	c.t.Helper()
	if _, err := c.Write([]byte("who\n")); err != nil {
		return ""
	}
	return c.readLine()
}

func (c *client) readLine() string {
	c.t.Helper()
	line, err := c.in.ReadString('\n')
	if err != nil && line == "" {
		return ""
	}
	return strings.TrimRight(line, "\r\n")
}

// closed reports whether the proxy has closed the connection by now.
func (c *client) closed() bool {
	c.t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
	defer func() { _ = c.SetReadDeadline(time.Time{}) }()
	_, err := c.in.Peek(1)
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

func (s *stage) wants(got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("got %q; want %q", got, want)
	}
}
