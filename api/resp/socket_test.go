package resp

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// TestCommandsBeforeAHalfCloseGetReplies checks that commands sent before a half-close get their
// replies, and that the connection then closes.
func TestCommandsBeforeAHalfCloseGetReplies(t *testing.T) {
	r := newHarnessOnTCP(t)
	for _, sent := range []struct{ bytes, want string }{
		{"PING\r\nSENTINEL MYID\r\n", "+PONG\r\n$40\r\n86f7e437faa5a7fce15d1ddcb9eaeaea377667b8\r\n"},
		{"PING\r\nPI", "+PONG\r\n"},
		{"", ""},
		{"*1\r\n$4\r\nPING\r\n*x\r\nPING\r\n", "+PONG\r\n-ERR Protocol error: invalid multibulk length\r\n"},
		{"QUIT\r\nPING\r\n", "+OK\r\n"},
	} {
		conn := r.dial(t).(*net.TCPConn)
		if _, err := io.WriteString(conn, sent.bytes); err != nil {
			t.Fatal(err)
		}
		if err := conn.CloseWrite(); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(conn)
		if string(got) != sent.want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", sent.bytes, got, err, sent.want)
		}
	}
	poll.True(t, "the connections are closed", func() bool { return len(r.server.clients()) == 0 })
}

// poll waits for the server's side of real connections.
var poll = wait.Poller{Limit: 30 * time.Second, Interval: time.Millisecond}

// TestClientThatDoesNotReadGetsBackpressure checks that the server stops reading from a client that
// does not read its replies, so that memory use stays limited. Once the client reads, it gets every
// reply.
func TestClientThatDoesNotReadGetsBackpressure(t *testing.T) {
	const commands = 30_000
	r := newHarnessOnTCP(t)
	c, other := r.client(t), r.client(t)
	c.do("CLIENT", "SETNAME", "deaf")
	one := "SENTINEL DEBUG\r\n" // a short command with a long reply
	answer := c.do("SENTINEL", "DEBUG")
	var writer sync.WaitGroup
	writer.Go(func() {
		batch := strings.Repeat(one, 100)
		for range commands / 100 {
			if _, err := io.WriteString(c.conn, batch); err != nil {
				t.Error(err)
				return
			}
		}
	})
	server := r.server.clients()[0]
	// The kernel may accept more at any time, and the server then runs more commands. An observation
	// therefore counts only if the same replies were waiting from its beginning to its end.
	waitingReplies := func() (drained chan struct{}, ran int64) {
		server.mu.Lock()
		defer server.mu.Unlock()
		return server.drained, server.traffic.commands.Load()
	}
	var ranWhileWaiting int64
	poll.True(t, "replies wait while another client is served", func() bool {
		first, before := waitingReplies()
		for range 2000 {
			other.do("PING")
		}
		last, after := waitingReplies()
		ranWhileWaiting = after - before
		return first != nil && first == last && snapshotOf(server).queuedBytes > 0
	})
	if ranWhileWaiting > 0 {
		t.Errorf("%d commands were run while replies waited, want none", ranWhileWaiting)
	}
	if ran := server.traffic.commands.Load(); ran > commands*9/10 {
		t.Errorf("%d commands were run before replies waited, want at most %v: this test needs some that wait", ran,
			commands*9/10)
	}
	if v := snapshotOf(server); v.queuedBytes > 2*maxCommandBytes {
		t.Errorf("got %d bytes queued for one client; want at most %v", v.queuedBytes, 2*maxCommandBytes)
	}
	for i := range commands {
		if got := c.read(); got != answer {
			t.Fatalf("reply %d: got %.100q; want %v", i, got, answer)
		}
	}
	writer.Wait()
	c.converse(step{"PING", "+PONG"})
}

// TestClientKillClosesIdleBusyAndSubscribedClients kills idle connections, connections that are
// receiving replies, and subscribers.
func TestClientKillClosesIdleBusyAndSubscribedClients(t *testing.T) {
	r := newHarnessOnTCP(t)
	killer := r.client(t)
	idle, nonReader, listener := r.client(t), r.client(t), r.client(t)
	idle.do("PING")
	nonReader.do("PING")
	listener.do("SUBSCRIBE", "x")
	go func() {
		for {
			if _, err := io.WriteString(nonReader.conn, strings.Repeat("COMMAND LIST\r\n", 100)); err != nil {
				return
			}
		}
	}()
	poll.True(t, "replies are queued for the client that does not read", func() bool {
		return snapshotOf(r.server.clients()[2]).queuedBytes > 0
	})
	killer.converse(
		step{"CLIENT KILL ID 2", ":1"},
		step{"CLIENT KILL " + nonReader.conn.LocalAddr().String(), "+OK"},
		step{"CLIENT KILL LADDR " + r.lis.Addr().String() + " TYPE pubsub", ":1"},
	)
	for name, c := range map[string]*peer{"idle": idle, "listener": listener} {
		if got := c.read(); got != io.EOF.Error() && !strings.Contains(got, "reset") {
			t.Errorf("%s: got %q; want the connection closed or reset", name, got)
		}
	}
	poll.True(t, "one connection is left", func() bool { return len(r.server.clients()) == 1 })
	killer.converse(step{"CLIENT LIST", "id=1 …\n"}, step{"INFO clients", "…connected_clients:1\r\n…"})
	r.server.Publish("x", "there are no subscribers")
}

// TestRunClosesAllConnectionsPromptlyOnStop checks that Run returns soon and closes every
// connection, with busy, subscribed, non-reading and idle clients.
func TestRunClosesAllConnectionsPromptlyOnStop(t *testing.T) {
	lis, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := newHarnessOn(t, lis, nil)
	var clients sync.WaitGroup
	for range 8 {
		busy, listener, nonReader := r.client(t), r.client(t), r.dial(t)
		listener.do("SUBSCRIBE", "x")
		clients.Go(func() {
			for busy.ask("SENTINEL MASTERS\r\n") {
				continue
			}
		})
		clients.Go(func() {
			for listener.ask("") {
				continue
			}
		})
		clients.Go(func() {
			for {
				if _, err := io.WriteString(nonReader, strings.Repeat("COMMAND LIST\r\n", 50)); err != nil {
					return
				}
			}
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	clients.Go(func() {
		for ctx.Err() == nil {
			r.server.Publish("x", "hello")
		}
	})
	poll.True(t, "the clients are busy", func() bool {
		total, _, _ := r.server.totalTraffic()
		return total.commands.Load() > 10_000
	})
	began := time.Now()
	r.stop()
	r.ended(t)
	// Later, the write timeout would close the non-reading clients anyway.
	if took := time.Since(began); took > writeTimeout/2 {
		t.Errorf("the server stopped after %v, want at most half the write timeout", took)
	}
	cancel()
	clients.Wait()
	if n := len(r.server.clients()); n != 0 {
		t.Errorf("%d connections are left, want none", n)
	}
}

// ask sends bytes and reads one reply. It returns false if the connection is closed.
func (c *peer) ask(raw string) bool {
	if _, err := io.WriteString(c.conn, raw); err != nil {
		return false
	}
	_, err := c.in.ReadString('\n')
	return err == nil
}
