package proxy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	polling "github.com/raftsentinel/raftsentinel/test/wait"
)

// limit is a generous timeout, not an expected duration.
const limit = 20 * time.Second

var poll = polling.Poller{Limit: limit, Interval: 2 * time.Millisecond}

// syncSite is a proxy in front of a real master and its replicas. The test takes the leader's part.
type syncSite struct {
	t        *testing.T
	launcher *launcher.Launcher
	master   *launcher.Redis
	replicas []*launcher.Redis
	// source is the proxy's view, and leader is the state that Confirm returns.
	source, leader *fakeSource
	proxy          *Proxy
	addr           string
	// stop does to the proxy what SIGTERM does. It does not wait.
	stop func()
	// options and settings may be changed before start.
	options  Options
	settings Settings

	mu       sync.Mutex
	revision uint64
}

// newSyncSite starts a master and one replica for each line of configuration.
func newSyncSite(t *testing.T, replicaConfigs ...string) *syncSite {
	t.Helper()
	t.Parallel()
	if _, err := launcher.FindRedis(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	h, err := launcher.New(t.TempDir())
	must(t, err)
	t.Cleanup(func() { must(t, h.Close()) })
	s := &syncSite{
		t: t, launcher: h, source: &fakeSource{changed: make(chan struct{})},
		leader:   &fakeSource{changed: make(chan struct{})},
		settings: Settings{Services: []Service{{Name: "m", To: Master}}, Wait: limit},
	}
	s.options = Options{
		Source: s.source, Limit: func() int { return 100 }, Log: slog.New(slog.DiscardHandler),
		Confirm: func(_ context.Context, name string) (Group, error) { return s.leader.Group(name), nil },
		DialBarrier: func(ctx context.Context, _ string, master Backend, version uint64) (BarrierConn, error) {
			return new(redisconn.Dialer).DialBarrier(ctx, targetAt(master.Addr), version, "test")
		},
	}
	s.options.DialInspector = inspectAs("", "")
	s.master = s.startMaster()
	s.addReplicas(replicaConfigs...)
	return s
}

// inspectAs returns a DialInspector that authenticates with the given credentials, if there are any.
func inspectAs(user, password string) func(context.Context, string, Backend) (Inspector, error) {
	return func(ctx context.Context, _ string, master Backend) (Inspector, error) {
		target := targetAt(master.Addr)
		target.User, target.Pass = user, raftfsm.NewSecret(password)
		return new(redisconn.Dialer).Dial(ctx, target, redisconn.InspectorName("test"))
	}
}

func (s *syncSite) startMaster(config ...string) *launcher.Redis {
	s.t.Helper()
	return s.startRedis(launcher.RedisOptions{Config: append(config, "repl-diskless-sync no")})
}

// addReplicas starts one replica for each line of configuration, and waits until all are online.
func (s *syncSite) addReplicas(configs ...string) {
	s.t.Helper()
	for _, line := range configs {
		s.replicas = append(s.replicas,
			s.startRedis(launcher.RedisOptions{ReplicaOf: s.master.Addr(), Config: []string{line}}))
	}
	poll.True(s.t, "the replicas to be online", func() bool {
		return strings.Count(s.direct("INFO", "replication"), "state=online") == len(s.replicas)
	})
	// The master lists a replica as online while it still loads the RDB file.
	for _, r := range s.replicas {
		poll.True(s.t, "the replica to load its data", func() bool {
			return strings.Contains(s.directAt(r, "INFO", "replication"), "master_link_status:up")
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func targetAt(addr string) redisconn.Target {
	at, _ := raftfsm.ParseAddr(addr)
	return redisconn.Target{Addr: at}
}

func (s *syncSite) startRedis(o launcher.RedisOptions) *launcher.Redis {
	s.t.Helper()
	r, err := s.launcher.Redis(o)
	must(s.t, err)
	must(s.t, r.Start(s.t.Context()))
	return r
}

// direct runs a command on the master without the proxy.
func (s *syncSite) direct(args ...string) string {
	s.t.Helper()
	return s.directAt(s.master, args...)
}

func (s *syncSite) directAt(server *launcher.Redis, args ...string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	conn, err := new(redisconn.Dialer).Dial(ctx, targetAt(server.Addr()), "")
	must(s.t, err)
	defer func() { _ = conn.Close() }()
	reply, err := conn.Do(ctx, args...)
	must(s.t, err)
	return fmt.Sprint(reply)
}

// info returns a field of the master's INFO.
func (s *syncSite) info(field string) string {
	s.t.Helper()
	_, rest, _ := strings.Cut(s.direct("INFO"), "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// calls returns how often the master has executed a command.
func (s *syncSite) calls(command string) int {
	s.t.Helper()
	_, rest, _ := strings.Cut(s.direct("INFO", "commandstats"), "cmdstat_"+command+":calls=")
	text, _, _ := strings.Cut(rest, ",")
	n, err := strconv.Atoi(text)
	must(s.t, err)
	return n
}

// syncGroup returns the group with an in-sync set for the master's current process.
func (s *syncSite) syncGroup(version uint64, members ...*launcher.Redis) Group {
	g := group(s.master.Addr())
	g.Sync = &SyncSet{Version: version, MasterRunID: s.info("run_id")}
	for _, r := range members {
		g.Sync.Replicas = append(g.Sync.Replicas, r.Addr())
	}
	return g
}

// commit gives the group a new revision, and publishes it to the leader and the proxy.
func (s *syncSite) commit(g Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revision++
	g.Revision = s.revision
	s.leader.set(g)
	s.source.set(g)
}

// start runs the proxy.
func (s *syncSite) start() {
	s.t.Helper()
	front, err := net.Listen("tcp", "127.0.0.1:0")
	must(s.t, err)
	s.addr = front.Addr().String()
	s.options.Listen = func(_ context.Context, service Service) (net.Listener, error) {
		if service != s.settings.Services[0] {
			return net.Listen("tcp", "127.0.0.1:0")
		}
		return front, nil
	}
	s.proxy, err = New(s.options, s.settings)
	must(s.t, err)
	ctx, stop := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.proxy.Run(ctx) })
	s.stop = stop
	s.t.Cleanup(func() {
		stop()
		running.Wait()
	})
}

// serve runs the proxy with the given members, and waits until a barrier has passed.
func (s *syncSite) serve(members ...*launcher.Redis) {
	s.t.Helper()
	s.commit(s.syncGroup(1, members...))
	s.start()
	s.until("the first barrier", func(st Status) bool { return st.SyncVersion == 1 && st.SyncError == "" })
}

// until waits until the status of the first port meets a condition.
func (s *syncSite) until(what string, met func(Status) bool) {
	s.t.Helper()
	poll.For(s.t, what, func(context.Context) error {
		if all := s.proxy.Status(); len(all) == 0 || !met(all[0]) {
			return fmt.Errorf("got %+v", all)
		}
		return nil
	})
}

// untilError waits until SyncError contains the text.
func (s *syncSite) untilError(text string) {
	s.t.Helper()
	s.until("the error "+text, func(st Status) bool { return strings.Contains(st.SyncError, text) })
}

// barriers returns the lines of CLIENT LIST for the barrier connections.
func (s *syncSite) barriers() (lines []string) {
	for line := range strings.Lines(s.direct("CLIENT", "LIST")) {
		if strings.Contains(line, "name="+redisconn.BarrierPrefix) {
			lines = append(lines, line)
		}
	}
	return lines
}

// killBarrier closes the barrier connection at the master, as the leader does.
func (s *syncSite) killBarrier() {
	id, _, _ := strings.Cut(strings.TrimPrefix(s.barriers()[0], "id="), " ")
	s.direct("CLIENT", "KILL", "ID", id)
}

// untilNamed waits until the only barrier connection shows the version.
func (s *syncSite) untilNamed(version uint64) {
	s.t.Helper()
	poll.True(s.t, "the barrier connection's name", func() bool {
		lines := s.barriers()
		return len(lines) == 1 && strings.Contains(lines[0], redisconn.BarrierName(version, "test"))
	})
}

// redisClient sends inline commands through the proxy.
type redisClient struct {
	site *syncSite
	net.Conn
	in *bufio.Reader
}

// client connects to the proxy, and checks that the master responds.
func (s *syncSite) client() *redisClient {
	s.t.Helper()
	c := s.wrap(dial(s.t, s.addr))
	c.send("PING").expect("+PONG")
	return c
}

func (s *syncSite) wrap(conn net.Conn) *redisClient {
	return &redisClient{s, conn, bufio.NewReader(conn)}
}

func (c *redisClient) send(commands ...string) *redisClient {
	c.site.t.Helper()
	_, err := io.WriteString(c, strings.Join(commands, "\r\n")+"\r\n")
	must(c.site.t, err)
	return c
}

func (c *redisClient) expect(lines ...string) {
	c.site.t.Helper()
	for _, want := range lines {
		if got, err := c.in.ReadString('\n'); got != want+"\r\n" {
			c.site.t.Fatalf("got %.80q, %v; want %.80q", got, err, want)
		}
	}
}

// expectHeld checks that the proxy holds a reply, and that the client gets nothing for the duration
// of many waits.
func (c *redisClient) expectHeld() {
	c.site.t.Helper()
	c.site.until("a held reply", func(st Status) bool { return st.HeldReplies > 0 })
	must(c.site.t, c.SetReadDeadline(time.Now().Add(15*waitTimeout)))
	if got, err := c.in.Peek(1); !isTimeout(err) {
		c.site.t.Fatalf("got %q, %v; want the reply to be held", got, err)
	}
	must(c.site.t, c.SetReadDeadline(time.Now().Add(limit)))
}

// expectClosed checks that the connection is closed without another byte.
func (c *redisClient) expectClosed() {
	c.site.t.Helper()
	if got, err := c.in.Peek(1); err == nil || isTimeout(err) {
		c.site.t.Fatalf("got %q, %v; want the connection to be closed", got, err)
	}
}
