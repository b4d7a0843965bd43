package proxy

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// untilFewRounds waits until two seconds pass with hardly more rounds than the limit for an echo.
func (s *syncSite) untilFewRounds() {
	s.t.Helper()
	const window, most = 2 * time.Second, int64(2*time.Second/echoInterval) + 3
	since, before := time.Now(), s.proxy.Status()[0].Barriers
	s.until("the rounds to slow down", func(st Status) bool {
		if st.Barriers-before > most {
			since, before = time.Now(), st.Barriers
		}
		return time.Since(since) > window
	})
}

// monitor sends MONITOR, and collects the output until the connection is closed.
func (c *redisClient) monitor() (output *lockedBuffer, closed <-chan struct{}) {
	c.send("MONITOR").expect("+OK")
	output, done := new(lockedBuffer), make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(output, c.in)
	}()
	return output, done
}

func TestSyncMonitorIsRateLimited(t *testing.T) {
	tier.Extended(t)
	for _, mode := range []string{"plain", "end-to-end TLS", "terminated TLS"} {
		t.Run(mode, func(t *testing.T) {
			s := newSyncSite(t)
			connect := s.serveIn(mode)
			output, _ := connect().monitor()
			s.untilFewRounds()
			connect().send("SET monitored v").expect("+OK")
			poll.True(t, "the command in the output", func() bool {
				return strings.Contains(output.String(), `"SET" "monitored"`)
			})
		})
	}
}

// serveIn runs the proxy with one member, and returns a function that connects a client.
func (s *syncSite) serveIn(mode string) func() *redisClient {
	if mode == "plain" {
		s.addReplicas("")
		s.serve(s.replicas...)
		return s.client
	}
	addr, clientTLS, serverTLS := s.enableTLS()
	s.addReplicas("")
	dialer := redisconn.Dialer{TLSDefault: true, TLS: func(string) *tls.Config { return clientTLS }}
	s.options.DialBarrier = func(ctx context.Context, _ string, _ Backend, v uint64) (BarrierConn, error) {
		return dialer.DialBarrier(ctx, targetAt(addr), v, "test")
	}
	if mode == "terminated TLS" {
		s.settings.TLS = serverTLS
		s.options.Dial = func(ctx context.Context, addr string, _ bool) (net.Conn, error) {
			return (&tls.Dialer{Config: clientTLS}).DialContext(ctx, "tcp", addr)
		}
	}
	g := s.syncGroup(1, s.replicas...)
	g.Master = Backend{Addr: addr, TLS: true}
	s.commit(g)
	s.start()
	return func() *redisClient { return s.wrap(tls.Client(dial(s.t, s.addr), clientTLS)) }
}

func TestSyncReplicaThroughProxyIsRateLimited(t *testing.T) {
	tier.Extended(t)
	forEachBarrierUser(t, func(t *testing.T, s *syncSite) {
		s.serve(s.replicas...)
		proxied := s.startRedis(launcher.RedisOptions{ReplicaOf: s.addr})
		c := s.client()
		for _, value := range []string{"first", "second"} {
			c.send("SET k " + value).expect("+OK")
			poll.True(t, "the write to reach the replica", func() bool {
				return strings.Contains(s.directAt(proxied, "INFO", "replication"), "master_link_status:up") &&
					strings.Contains(s.directAt(proxied, "GET", "k"), value)
			})
			s.untilFewRounds()
		}
	})
}

// The drain's limit is shorter than echoInterval, so the output would be dropped if it were delayed.
func TestSyncEchoIsNotDelayedInDrain(t *testing.T) {
	s := newSyncSite(t, "")
	s.serve(s.replicas...)
	output, closed := s.client().monitor()
	s.untilFewRounds()
	rounds := s.proxy.Status()[0].Barriers
	s.until("a new delay to begin", func(st Status) bool { return st.Barriers > rounds })
	s.direct("SET", "last", "v")
	leaving := s.syncGroup(1, s.replicas...)
	leaving.Leaving = true
	s.commit(leaving)
	<-closed
	if !strings.Contains(output.String(), `"SET" "last"`) {
		t.Error("the drain dropped the output of MONITOR")
	}
}

// Pipelines and subscribers can also get output during every round. If they were taken for an echo,
// their rounds would be delayed, and the test would time out.
func TestSyncBusyClientsAreNotMistakenForAnEcho(t *testing.T) {
	for _, kind := range []string{"pipeline", "subscriber"} {
		t.Run(kind, func(t *testing.T) {
			s := newSyncSite(t, "")
			s.serve(s.replicas...)
			receiver := s.client()
			sender, command := receiver.Conn, "PING\r\n"
			if kind == "subscriber" {
				receiver.send("SUBSCRIBE c").expect("*3", "$9", "subscribe", "$1", "c", ":1")
				sender, command = dial(t, s.master.Addr()), "CLIENT REPLY SKIP\r\nPUBLISH c m\r\n"
			}
			var running sync.WaitGroup
			defer running.Wait()
			defer closeAll(sender, receiver)
			running.Go(func() { _, _ = io.Copy(io.Discard, receiver.in) })
			running.Go(func() {
				for err := error(nil); err == nil; time.Sleep(20 * time.Microsecond) { // This paces the load.
					_, err = io.WriteString(sender, command)
				}
			})
			s.until("many rounds", func(st Status) bool { return st.Barriers > 20*echoStreak })
		})
	}
}

func closeAll(conns ...net.Conn) {
	for _, conn := range conns {
		_ = conn.Close()
	}
}
