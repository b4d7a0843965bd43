package link

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func authOf(id, secret string) Auth {
	return Auth{ClusterName: "prod", Secret: raftfsm.NewSecret(secret), RaftID: raft.ServerID(id)}
}

// pipeListener is a network in memory with one port.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (p *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipeListener) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pipeListener) Addr() net.Addr { return announcedAddr("pipe") }

func (p *pipeListener) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.conns <- far:
		return near, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// linkPair is a dialling link and an accepting one, n2-b, that runs until the test ends.
func linkPair(t *testing.T, log *slog.Logger) (dialling, accepting *Link, l *pipeListener) {
	t.Helper()
	l = newPipeListener()
	accepting = New(l, authOf("n2-b", "s3cret"), raftfsm.Addr{Host: "n2", Port: 1}, nil, log)
	dialling = New(newPipeListener(), authOf("n1-a", "s3cret"), raftfsm.Addr{Host: "n1", Port: 1}, l.dial,
		slog.New(slog.DiscardHandler))
	dialling.Open("c1")
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := accepting.Run(ctx); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		_ = dialling.Close()
	})
	return dialling, accepting, l
}

func TestLinkChecksTheTargetNodeAndCluster(t *testing.T) {
	for _, tc := range []struct {
		name, open, target, want string
	}{
		{"member", "c1", "n2-b@n2:1", ""},
		{"without state", "", "n2-b@n2:1", "no state yet"},
		{"other cluster", "c9", "n2-b@n2:1", "belongs to cluster c9"},
		{"other node at this address", "c1", "n3-c@n2:1", "this is node n2-b"},
		{"no id", "c1", "n2:1", "expected ID@HOST:PORT"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				// A node that was just admitted briefly has no state. That refusal is logged only
				// at debug level.
				all := &slog.HandlerOptions{Level: slog.LevelDebug}
				dialling, accepting, _ := linkPair(t, slog.New(slog.NewTextHandler(&log, all)))
				accepting.Open(tc.open)
				got := make(chan net.Conn, 1)
				go func() {
					if conn, err := accepting.Accept(); err == nil {
						got <- conn
					}
				}()
				conn, err := dialling.Dial(raft.ServerAddress(tc.target), time.Second)
				if tc.want != "" {
					if err == nil || !strings.Contains(err.Error(), tc.want) {
						t.Errorf("dial: %v, want %q", err, tc.want)
					}
					synctest.Wait()
					if strings.Contains(log.String(), "level=WARN") == (tc.open == "") &&
						strings.Contains(tc.target, "@") {
						t.Errorf("log: %s; want a warning, unless the other side merely has no state yet", log.String())
					}
					if strings.Contains(tc.target, "@") && !strings.Contains(log.String(), tc.want) {
						t.Errorf("log: %s, want %q", log.String(), tc.want)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				far := <-got
				go func() { _, _ = conn.Write([]byte("ping")) }()
				text := make([]byte, 4)
				if _, err := io.ReadFull(far, text); err != nil || string(text) != "ping" {
					t.Errorf("read %q, %v; want ping and no error", text, err)
				}
			})
		})
	}
}

func TestLinkLogsRefusalsOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		dialling, accepting, _ := linkPair(t, slog.New(slog.NewTextHandler(&log, nil)))
		accepting.Open("c9")
		for range 90 {
			if _, err := dialling.Dial("n2-b@n2:1", time.Second); err == nil {
				t.Fatal("admitted by a node of another cluster")
			}
			time.Sleep(time.Second)
		}
		if got := strings.Count(log.String(), "belongs to cluster c9"); got != 2 ||
			!strings.Contains(log.String(), "left_out=59") {
			t.Errorf("%d lines in 90 s, want 2, and the second with the number of suppressed lines:\n%s",
				got, log.String())
		}
	})
}

func TestLinkIdleConnectionsDoNotDelayANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialling, accepting, l := linkPair(t, slog.New(slog.DiscardHandler))
		accepting.Open("c1")
		begun := time.Now()
		var idle []net.Conn
		for range maxPendingHandshakes - 1 {
			c, err := l.dial(t.Context(), "", "")
			if err != nil {
				t.Fatal(err)
			}
			idle = append(idle, c)
		}
		go func() { _, _ = accepting.Accept() }()
		if _, err := dialling.Dial("n2-b@n2:1", time.Second); err != nil {
			t.Fatalf("dial behind idle connections: %v", err)
		}
		if took := time.Since(begun); took != 0 {
			t.Errorf("waited %v for idle connections; want 0", took)
		}
		for _, c := range idle {
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("an idle connection got %v; want %v", err, io.EOF)
			}
		}
		if took := time.Since(begun); took != handshakeTimeout {
			t.Errorf("idle connections were dropped after %v, want %v", took, handshakeTimeout)
		}
	})
}

// If too many connections do not authenticate, the oldest is closed, and a real node is still
// admitted immediately.
func TestLinkAdmitsANodeDuringAConnectionFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		dialling, accepting, l := linkPair(t, slog.New(slog.NewTextHandler(&log, nil)))
		accepting.Open("c1")
		begun := time.Now()
		var idle []net.Conn
		for range 2 * maxPendingHandshakes {
			c, err := l.dial(t.Context(), "", "")
			if err != nil {
				t.Fatal(err)
			}
			idle = append(idle, c)
		}
		synctest.Wait()
		go func() { _, _ = accepting.Accept() }()
		if _, err := dialling.Dial("n2-b@n2:1", time.Second); err != nil || time.Since(begun) != 0 {
			t.Errorf("dial among idle connections: %v after %v, want immediate success", err, time.Since(begun))
		}
		var ended atomic.Int32
		for _, c := range idle {
			go func() {
				if _, err := c.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
					ended.Add(1)
				}
			}()
		}
		synctest.Wait()
		if n := ended.Load(); n != maxPendingHandshakes+1 {
			t.Errorf("%d idle connections were closed immediately, want %d", n, maxPendingHandshakes+1)
		}
		time.Sleep(handshakeTimeout)
		synctest.Wait()
		if n := ended.Load(); n != 2*maxPendingHandshakes {
			t.Errorf("%d idle connections were closed after %v, want %d", n, handshakeTimeout, 2*maxPendingHandshakes)
		}
		if got := strings.Count(log.String(), "too many others have not authenticated"); got != 1 {
			t.Errorf("%d lines in the log, want 1:\n%s", got, log.String())
		}
	})
}

func TestLinkLimitsConnectionsPerNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialling, accepting, _ := linkPair(t, slog.New(slog.DiscardHandler))
		accepting.Open("c1")
		var stuck []net.Conn // Raft neither reads nor closes these while its log store hangs
		go func() {
			for {
				conn, err := accepting.Accept()
				if err != nil {
					return
				}
				stuck = append(stuck, conn)
			}
		}()
		for range maxInboundPerNode {
			conn, err := dialling.Dial("n2-b@n2:1", time.Second)
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.Close()
		}
		if _, err := dialling.Dial("n2-b@n2:1", time.Second); err == nil ||
			!strings.Contains(err.Error(), "log store may be stalled") {
			t.Errorf("%d connections are open; one more: got %v, want a refusal", maxInboundPerNode, err)
		}
		synctest.Wait()
		_ = stuck[0].Close()
		if _, err := dialling.Dial("n2-b@n2:1", time.Second); err != nil {
			t.Errorf("after one was closed: %v", err)
		}
	})
}

func TestLinkDialHonoursTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := New(newPipeListener(), authOf("n1-a", "s"), raftfsm.Addr{}, nil, slog.New(slog.DiscardHandler))
		defer link.Close()
		link.Open("c1")
		link.dialer = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, far) }() // reads all and sends nothing
			return near, nil
		}
		begun := time.Now()
		if _, err := link.Dial("n2-b@n2:1", time.Second); err == nil ||
			!strings.Contains(err.Error(), "did not respond") {
			t.Errorf("an unresponsive peer: got %v, want \"did not respond\"", err)
		}
		if took := time.Since(begun); took != time.Second {
			t.Errorf("gave up after %v, want 1s", took)
		}
	})
}

func TestLinkCloseClosesEveryConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialling, accepting, _ := linkPair(t, slog.New(slog.DiscardHandler))
		accepting.Open("c1")
		got := make(chan net.Conn, 1)
		go func() {
			conn, _ := accepting.Accept()
			got <- conn
		}()
		near, err := dialling.Dial("n2-b@n2:1", time.Second)
		if err != nil {
			t.Fatal(err)
		}
		far := <-got
		if err := accepting.Close(); err != nil {
			t.Error(err)
		}
		for side, c := range map[string]net.Conn{"acceptor": far, "dialler": near} {
			if _, err := c.Read(make([]byte, 1)); err == nil {
				t.Errorf("the %s can still read after Close", side)
			}
		}
		if _, err := accepting.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: %v; want %v", err, net.ErrClosed)
		}
	})
}
