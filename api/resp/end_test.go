package resp

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// TestServerStopsWhileClientsFloodIt checks that the server can stop while clients keep sending.
func TestServerStopsWhileClientsFloodIt(t *testing.T) {
	for name, raw := range map[string]string{"empty lines": "\r\n", "replies off": "PING\r\n"} {
		t.Run(name, func(t *testing.T) {
			r := newHarnessOnTCP(t)
			for range 3 {
				c := r.client(t)
				c.write("CLIENT REPLY OFF\r\n")
				go func() {
					for {
						if _, err := io.WriteString(c.conn, strings.Repeat(raw, 4000)); err != nil {
							return
						}
					}
				}()
			}
			poll.True(t, "the clients flood the server", func() bool {
				return len(r.server.clients()) == 3 && r.server.clients()[2].traffic.in.Load() > 1<<20
			})
			r.stop()
			poll.True(t, "the server has no clients left", func() bool { return len(r.server.clients()) == 0 })
		})
	}
}

// TestAKilledClientRunsNothingMore checks that a kill cancels the running command and those after
// it.
func TestAKilledClientRunsNothingMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil)
		killer, c := r.client(t), r.client(t)
		killer.do("PING")
		r.node.Set(func(b *fakenode.Behavior) { b.BlockReads = true })
		c.write("SENTINEL REMOVE m\r\nCLIENT SETNAME later\r\n")
		synctest.Wait()
		victim := r.server.clients()[1]
		began := time.Now()
		if got := killer.do("CLIENT", "KILL", "ID", fmt.Sprint(victim.id)); got != ":1" {
			t.Fatalf("got %v; want :1", got)
		}
		if got := c.read(); got != io.EOF.Error() {
			t.Errorf("the killed client reads %q; want %v", got, io.EOF.Error())
		}
		if v := snapshotOf(victim); v.info.name != "" || time.Since(began) > time.Millisecond {
			t.Errorf("name %q, ended after %v; want no name, and the connection to end immediately",
				v.info.name, time.Since(began))
		}
	})
}

// TestRepliesDoNotWaitForASlowCommand checks that earlier replies are sent before a slow command
// runs.
func TestRepliesDoNotWaitForASlowCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil)
		c := r.client(t)
		r.node.Set(func(b *fakenode.Behavior) { b.BlockReads = true })
		began := time.Now()
		c.write("PING\r\nSENTINEL REMOVE m\r\nSENTINEL REMOVE m\r\n")
		for i, want := range []string{"+PONG", "-NOQUORUM", "-NOQUORUM"} {
			got := c.read()
			if took, limit := time.Since(began), time.Duration(i)*changeTimeout; !strings.HasPrefix(got, want) ||
				took > limit {
				t.Errorf("%s after %v; want %s within %v", got, took, want, limit)
			}
		}
		began = time.Now()
		c.write("PING\r\nCLIENT PAUSE 5000\r\nPING\r\n")
		for i, want := range []time.Duration{0, 0, 5 * time.Second} {
			if got := c.read(); time.Since(began) != want {
				t.Errorf("reply %d, %s, after %v; want %v", i, got, time.Since(began), want)
			}
		}
	})
}

// TestLargeReplyDoesNotDisconnectASubscriber checks that replies do not count toward the limit on
// queued messages.
func TestLargeReplyDoesNotDisconnectASubscriber(t *testing.T) {
	r := newHarnessOnTCP(t)
	for i := range 3000 {
		r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
			Name: fmt.Sprint("m", i), Address: &raftlogv1.Address{Host: "10.9.1.1", Port: uint32(1000 + i)},
			Options: []*raftlogv1.OptionValue{{Name: "quorum", Value: "2"}},
		}}})
	}
	c := r.client(t)
	if err := c.conn.(*net.TCPConn).SetReadBuffer(4 << 10); err != nil {
		t.Fatal(err)
	}
	c.do("HELLO", "3")
	c.do("SUBSCRIBE", "x")
	served := r.server.clients()[0]
	// Otherwise, the kernel may grow the send buffer until it holds most of the reply.
	if err := served.nc.(*net.TCPConn).SetWriteBuffer(4 << 10); err != nil {
		t.Fatal(err)
	}
	c.write(strings.Repeat("SENTINEL MASTERS\r\n", 8))
	poll.True(t, "the queued replies exceed the limit for messages", func() bool {
		return snapshotOf(served).queuedBytes > maxQueuedMessageBytes
	})
	r.server.Publish("x", "news")
	if snapshotOf(served).ended {
		t.Error("disconnected for one short message")
	}
}

// TestLimitsOnNamesPrefixesAndSubscriptions checks the limits on names, prefixes and subscriptions.
// Rejected ones do not count.
func TestLimitsOnNamesPrefixesAndSubscriptions(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	long := strings.Repeat("x", maxClientTextLen+1)
	for _, command := range []string{
		"CLIENT SETNAME " + long, "CLIENT SETINFO lib-name " + long, "CLIENT TRACKING ON BCAST PREFIX " + long,
		"CLIENT TRACKING ON BCAST" + strings.Repeat(" PREFIX p", maxPrefixes+1),
	} {
		if got := c.do(strings.Fields(command)...); !strings.HasPrefix(got, "-ERR ") {
			t.Errorf("%.40s: got %s; want it to start with %q", command, got, "-ERR ")
		}
	}
	names := make([]string, 0, 1024)
	for i := range cap(names) - 1 {
		names = append(names, fmt.Sprint("a", i))
	}
	c.write(string(fields(append([]string{"SUBSCRIBE"}, names...)).append(nil, 2)))
	confirmed := 0
	for ; strings.HasPrefix(c.read(), "[subscribe "); confirmed++ {
	}
	if shown := snapshotOf(r.server.clients()[0]).info.channels; shown != confirmed ||
		confirmed > maxSubscriptionBytes/256 {
		t.Errorf("%d subscriptions confirmed, %d shown; want them equal and within the limit", confirmed, shown)
	}
}

// TestHTTPIsRefused checks that the body of a browser's request is not run as commands.
func TestHTTPIsRefused(t *testing.T) {
	for _, head := range []string{"POST / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: localhost\r\n", "host: x\r\n"} {
		r := newHarness(t, nil)
		c := r.client(t)
		c.write(head + "\r\nSENTINEL MONITOR m 10.0.0.1 6379 2\r\n")
		for got := c.read(); got != io.EOF.Error(); got = c.read() {
			if !strings.HasPrefix(got, "-ERR unknown command 'GET'") {
				t.Errorf("%q: got %s; want it to start with %q", head, got, "-ERR unknown command 'GET'")
				break
			}
		}
		if n := r.node.State().MasterCount(); n != 0 {
			t.Errorf("%q: a command of the body was run", head)
		}
	}
}
