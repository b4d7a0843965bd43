package web

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

func TestLivezAndReadyzReportFailedChecks(t *testing.T) {
	broken := errors.New("its beat is missing")
	for _, c := range []struct {
		name        string
		status      api.NodeStatus
		state, part error
		unprobed    int
		live, ready string // The expected errors, or "" for success.
	}{
		{name: "leader", status: api.NodeStatus{Role: api.RoleLeader}},
		{
			name: "follower", status: api.NodeStatus{
				Role: "follower", LeaderID: "b-1", LastContact: 300 * time.Millisecond,
			},
		},
		{
			name: "no recent leader contact", status: api.NodeStatus{
				Role: "follower", LeaderID: "b-1", LastContact: 2100 * time.Millisecond,
			},
			ready: "[-] leader: no contact with a leader for 2.1s\n",
		},
		{
			name: "election", status: api.NodeStatus{Role: "candidate", LastContact: time.Second},
			ready: "[-] leader: no contact with a leader for 1s\n",
		},
		{
			name: "no leader since startup", status: api.NodeStatus{Role: "follower", LastContact: -1},
			ready: "[-] leader: no contact with a leader since startup\n",
		},
		{
			name: "forming", status: api.NodeStatus{Role: "joining", LastContact: -1, Waiting: "1 of 3 nodes"},
			ready: "[-] leader: no cluster yet: 1 of 3 nodes\n[-] member: this node is not a voter yet\n",
		},
		{
			name: "loading", status: api.NodeStatus{Role: "follower", LeaderID: "b-1"}, state: errLoading,
			ready: "[-] state: the node has not caught up\n",
		},
		{
			name: "catching up", status: api.NodeStatus{Role: "joining", LeaderID: "b-1"},
			ready: "[-] member: this node is not a voter yet\n",
		},
		{
			name: "observer", status: api.NodeStatus{
				Role: "observer", LeaderID: "b-1", CommitIndex: 1064, AppliedIndex: 1000,
			},
		},
		{
			name: "behind", status: api.NodeStatus{
				Role: "follower", LeaderID: "b-1", CommitIndex: 1065, AppliedIndex: 1000,
			},
			ready: "[-] member: this node has 65 log entries left to apply\n",
		},
		{
			name: "full disk", status: api.NodeStatus{
				Role: "follower", LeaderID: "b-1", CommitIndex: 1000, AppliedIndex: 1001,
			},
			ready: "[-] member: this node cannot append the leader's entries to its log; it serves requests from the leader's state\n",
		},
		{
			name: "not probing yet", status: api.NodeStatus{Role: "follower", LeaderID: "b-1"}, unprobed: 3,
			ready: "[-] instances: this node has not probed 3 instances since it started\n",
		},
		{
			name: "broken", status: api.NodeStatus{Role: api.RoleLeader}, part: broken,
			live: "[-] probes: its beat is missing\n", ready: "[-] probes: its beat is missing\n",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newTestNode(t)
			n.Set(func(b *fakenode.Behavior) { b.Status, b.LocalErr = c.status, c.state })
			o := options(t, n, nil)
			o.LivenessChecks = []Check{{"probes", func() error { return c.part }}}
			o.CountUnprobed = func(*raftfsm.State) int { return c.unprobed }
			s := newServer(t, o)
			for path, wrong := range map[string]string{"/livez": c.live, "/readyz": c.ready} {
				code, want := 503, wrong
				if wrong == "" {
					code, want = 200, "ok\n"
				}
				if w := ask(s, http.MethodGet, path); w.Code != code || w.Body.String() != want {
					t.Errorf("%s: %d %q, want %d %q", path, w.Code, w.Body, code, want)
				}
			}
		})
	}
}

// TestProxyzReportsWhetherProxiesCanServeClients checks that a node without a leader passes as long as any
// of its proxies has a target.
func TestProxyzReportsWhetherProxiesCanServeClients(t *testing.T) {
	partitioned := api.NodeStatus{Role: "candidate", LastContact: time.Minute}
	leads, held, closed := proxy.Status{HasTarget: true}, proxy.Status{},
		proxy.Status{Name: "m", HasTarget: true, ListenError: "port 6400 is in use"}
	stalled := proxy.Status{Name: "m", Port: 6400, HasTarget: true, SyncError: "no replica"}
	masterDown := stalled
	masterDown.HasTarget = false
	reads := proxy.Status{Name: "m", Port: 6402, HasTarget: true}
	otherMaster := proxy.Status{Name: "other", Port: 6401, HasTarget: true}
	const notReleased = "[-] replies: the proxy for m on port 6400 cannot release replies: no replica\n"
	for _, c := range []struct {
		name    string
		status  api.NodeStatus
		state   error
		proxies []proxy.Status
		wrong   string
	}{
		{"the proxy has a target", api.NodeStatus{Role: api.RoleLeader}, nil, []proxy.Status{leads}, ""},
		{"a failover is under way", api.NodeStatus{Role: api.RoleLeader}, nil, []proxy.Status{held}, ""},
		{"no majority", partitioned, nil, []proxy.Status{held, leads}, ""},
		{"one master stalls", api.NodeStatus{Role: api.RoleLeader}, nil, []proxy.Status{stalled, otherMaster}, ""},
		{"one master stalls without a majority", partitioned, nil, []proxy.Status{stalled, otherMaster}, ""},
		{"one master is down without a majority", partitioned, nil, []proxy.Status{masterDown, otherMaster}, ""},
		{
			"no majority and no master", partitioned, nil,
			[]proxy.Status{held},
			"[-] leader: no contact with a leader for 1m0s\n",
		},
		{
			"loading",
			api.NodeStatus{Role: api.RoleLeader},
			errLoading,
			[]proxy.Status{leads},
			"[-] state: the node has not caught up\n",
		},
		{
			"a port is taken",
			api.NodeStatus{Role: api.RoleLeader},
			nil,
			[]proxy.Status{leads, closed},
			"[-] proxies: the proxy for m is not listening: port 6400 is in use\n",
		},
		{"replies are held", api.NodeStatus{Role: api.RoleLeader}, nil, []proxy.Status{reads, stalled}, notReleased},
		{"a synchronous master is down", api.NodeStatus{Role: api.RoleLeader}, nil, []proxy.Status{masterDown}, ""},
		{"sync master down, no majority", partitioned, nil, []proxy.Status{reads, masterDown}, notReleased},
		{"no proxy", api.NodeStatus{Role: api.RoleLeader}, nil, nil, "[-] proxies: this node has no proxies\n"},
	} {
		n := newTestNode(t)
		n.Set(func(b *fakenode.Behavior) { b.Status, b.LocalErr = c.status, c.state })
		o := options(t, n, nil)
		o.Proxies = func() []proxy.Status { return c.proxies }
		code, want := 503, c.wrong
		if c.wrong == "" {
			code, want = 200, "ok\n"
		}
		if w := ask(newServer(t, o), http.MethodGet, "/proxyz"); w.Code != code || w.Body.String() != want {
			t.Errorf("%s: %d %q, want %d %q", c.name, w.Code, w.Body, code, want)
		}
	}
}

// TestProxyzWithoutANode checks that a standalone proxy gives the same response on both paths.
func TestProxyzWithoutANode(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for _, unknown := range []error{nil, errors.New("no master named m")} {
		s := NewStandalone(StandaloneOptions{
			Proxies: func() []proxy.Status { return nil }, Ready: func() error { return unknown },
			Access: access.New(log), Log: log,
		})
		code, want := 200, "ok\n"
		if unknown != nil {
			code, want = 503, "[-] masters: no master named m\n"
		}
		for _, path := range []string{"/readyz", "/proxyz"} {
			if w := ask(s, http.MethodGet, path); w.Code != code || w.Body.String() != want {
				t.Errorf("%s: %d %q, want %d %q", path, w.Code, w.Body, code, want)
			}
		}
	}
}

func TestVerboseReadyzListsEveryCheck(t *testing.T) {
	s := newServer(t, options(t, newTestNode(t), nil))
	if got := ask(s, http.MethodGet,
		"/readyz?verbose").Body.String(); got != "[+] node: ok\n[+] state: ok\n[+] leader: ok\n[+] member: ok\nok\n" {
		t.Errorf("got %q; want [+] node: ok\n[+] state: ok\n[+] leader: ok\n[+] member: ok\nok\n", got)
	}
}

// TestHungComponentFailsLivezInTime checks that a hung component fails its check in time, holds
// only one goroutine, and is checked again once it responds.
func TestHungComponentFailsLivezInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		release := make(chan struct{})
		o := options(t, newTestNode(t), nil)
		o.LivenessChecks = []Check{{"probes", func() error { asked.Add(1); <-release; return nil }}}
		s := newServer(t, o)
		for range 3 {
			began := time.Now()
			w := ask(s, http.MethodGet, "/livez")
			if w.Code != 503 || w.Body.String() != "[-] probes: no response within 1s\n" ||
				time.Since(began) != checkTimeout {
				t.Errorf("got %d %q after %v; want 503, [-] probes: no response within 1s\n", w.Code, w.Body,
					time.Since(began))
			}
		}
		if n := asked.Load(); n != 1 {
			t.Errorf("the hung check was started %d times; want 1", n)
		}
		close(release)
		synctest.Wait()
		if w := ask(s, http.MethodGet, "/livez"); w.Code != 200 || asked.Load() != 2 {
			t.Errorf("got %d %q, asked %d times; want 200 after being asked twice", w.Code, w.Body, asked.Load())
		}
	})
}

func TestProtectedMode(t *testing.T) {
	for _, c := range []struct {
		remote    string
		protected bool
		code      int
	}{
		{"127.0.0.1:99", true, 200},
		{"127.8.9.10:99", true, 200},
		{"[::1]:99", true, 200},
		{"[::ffff:127.0.0.1]:99", true, 200},
		{"192.0.2.1:99", true, 403},
		{"[2001:db8::1]:99", true, 403},
		{"[::ffff:192.0.2.1]:99", true, 403},
		{"", true, 403},
		{"192.0.2.1:99", false, 200},
	} {
		o := options(t, newTestNode(t), nil)
		o.Protected = c.protected
		s := newServer(t, o)
		for _, path := range []string{"/metrics", "/livez", "/readyz"} {
			r := httptest.NewRequest(http.MethodGet, path, nil)
			r.RemoteAddr = c.remote
			r.Header.Set("X-Forwarded-For", "127.0.0.1")
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			if w.Code != c.code {
				t.Errorf("%s from %q, protected %v: %d, want %d", path, c.remote, c.protected, w.Code, c.code)
			}
		}
	}
}

func TestNewRejectsMissingOptions(t *testing.T) {
	good := options(t, newTestNode(t), nil)
	for name, spoil := range map[string]func(*Options){
		"node": func(o *Options) { o.Node = nil }, "api": func(o *Options) { o.API = nil },
		"log": func(o *Options) { o.Log = nil },
	} {
		o := good
		spoil(&o)
		if _, err := New(o); err == nil {
			t.Errorf("New without %s: got no error, want one", name)
		}
	}
}

// serve runs a server on a local port. It returns the address, and a function that stops the server
// and waits for it.
func serve(t *testing.T, o Options) (addr string, end func() error) {
	t.Helper()
	return serveWith(t, newServer(t, o))
}

func serveWith(t *testing.T, s *Server) (addr string, end func() error) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, l) }()
	return l.Addr().String(), func() error {
		cancel()
		return <-done
	}
}

// TestRunCompletesRequestsAndClosesThePortOnStop checks that Run completes the requests in
// progress, does not wait for idle connections, and closes the port.
func TestRunCompletesRequestsAndClosesThePortOnStop(t *testing.T) {
	began, release := make(chan struct{}), make(chan struct{})
	o := options(t, newTestNode(t), nil)
	o.LivenessChecks = []Check{{"slow", func() error { close(began); <-release; return nil }}}
	addr, end := serve(t, o)
	idle := dial(t, addr)
	busy := dial(t, addr)
	_, _ = io.WriteString(busy, "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
	<-began
	ended := make(chan error, 1)
	go func() { ended <- end() }()
	close(release)
	answer, err := http.ReadResponse(bufio.NewReader(busy), nil)
	if err != nil || answer.StatusCode != 200 {
		t.Errorf("request in progress: got %v %v; want status 200", answer, err)
	}
	if err := <-ended; err != nil {
		t.Errorf("Run: got %v; want no error", err)
	}
	if _, err := idle.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("an idle connection after Run: got %v, want it closed", err)
	}
	if c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr); err == nil {
		_ = c.Close()
		t.Error("the port is open after Run")
	}
}

// TestOversizedHeaderIsRejected checks that a header beyond the limit is rejected.
func TestOversizedHeaderIsRejected(t *testing.T) {
	addr, end := serve(t, options(t, newTestNode(t), nil))
	c := dial(t, addr)
	go func() { _, _ = io.WriteString(c, "GET /livez HTTP/1.1\r\nHost: x\r\nX: "+strings.Repeat("x", 1<<20)) }()
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil || answer.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("got %v %v; want status %v", answer, err, http.StatusRequestHeaderFieldsTooLarge)
	}
	if err := end(); err != nil {
		t.Error(err)
	}
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	return c
}
