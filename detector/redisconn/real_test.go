package redisconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// limit is a generous timeout, not an expected duration.
const limit = 20 * time.Second

func newStage(t *testing.T) *launcher.Launcher {
	t.Helper()
	if _, err := launcher.FindRedis(t.TempDir()); err != nil {
		t.Skipf("%v; make test installs one", err)
	}
	s, err := launcher.New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// realRedis starts a server; without a Redis on the machine the error says what to install.
func realRedis(t *testing.T, s *launcher.Launcher, o launcher.RedisOptions) *launcher.Redis {
	t.Helper()
	r, err := s.Redis(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Start(bounded(t)); err != nil {
		t.Fatal(err)
	}
	return r
}

func bounded(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

func target(t *testing.T, addr string) Target {
	t.Helper()
	a, err := raftfsm.ParseAddr(addr)
	if err != nil {
		t.Fatal(err)
	}
	return Target{Addr: a}
}

func mustDial(t *testing.T, d *Dialer, tg Target, name string) *Conn {
	t.Helper()
	c, err := d.Dial(bounded(t), tg, name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// poll waits for a real server to reach a state.
var poll = wait.Poller{Limit: limit}

func infoOf(t *testing.T, c *Conn) *detector.Info {
	t.Helper()
	i, err := c.Info(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	return i
}

func TestRealPingInfoPromoteAndFollow(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	master := realRedis(t, s, launcher.RedisOptions{})
	replica := realRedis(t, s, launcher.RedisOptions{ReplicaOf: master.Addr(), Config: []string{"replica-priority 42"}})
	ctx := bounded(t)
	mc := mustDial(t, &Dialer{}, target(t, master.Addr()), "sentineld-control:n1:7")
	rc := mustDial(t, &Dialer{}, target(t, replica.Addr()), "sentineld-control:n1:7")

	if class, err := mc.Ping(ctx); class != detector.ReplyPong || err != nil || mc.RTT() <= 0 {
		t.Fatalf("ping: %v, %v after %v; want %v, no error and a round trip", class, err, mc.RTT(), detector.ReplyPong)
	}
	poll.True(t, "the replica's link", func() bool { return infoOf(t, rc).InSync() })
	mi, ri := infoOf(t, mc), infoOf(t, rc)
	if mi.Role != raftfsm.RoleMaster || len(mi.RunID) != 40 || mi.Version == "" ||
		!mi.History().SameHistory(ri.History()) ||
		len(mi.Replicas) != 1 || mi.Replicas[0].Addr.String() != replica.Addr() || mi.FailoverState != "no-failover" {
		t.Errorf("master's INFO: %+v; want a master with its ids, version and history, one replica %s, and no failover",
			mi, replica.Addr())
	}
	if !strings.HasPrefix(mi.Text, "# Server\r\n") ||
		!strings.Contains(mi.Text, "\r\n\r\n# Replication\r\nrole:master\r\n") ||
		strings.Contains(mi.Text, "# Persistence") || strings.HasSuffix(mi.Text, "\r\n\r\n") || len(mi.Text) > 2<<10 {
		t.Errorf("unexpected stored INFO text of the master, %d bytes: %s", len(mi.Text), mi.Text)
	}
	if ri.Role != raftfsm.RoleReplica || ri.Priority != 42 || ri.Unannounced || ri.MasterPort != master.Port() ||
		ri.MasterLinkDown != 0 || ri.MasterLastIO < 0 || !ri.Promotable("") {
		t.Errorf("replica's INFO: %+v; want a promotable replica of port %d with priority 42 and a link", ri,
			master.Port())
	}
	if _, err := mc.Do(ctx, "SET", "k", strings.Repeat("v", 5000)); err != nil {
		t.Fatal(err)
	}
	poll.True(t, "the replica to catch up", func() bool { return infoOf(t, rc).Offset == infoOf(t, mc).Offset })

	info, err := rc.Promote(ctx)
	if err != nil || info.Role != raftfsm.RoleMaster || !info.History().PromotedFrom(mi.ReplID) {
		t.Fatalf("promote: %+v, %v; want a master promoted from %s, and no error", info, err, mi.ReplID)
	}
	if err := rc.SaveConfig(ctx); err != nil {
		t.Error(err)
	}
	if lost, ok := detector.LostBytes(infoOf(t, mc).History(), info.History()); !ok || lost != 0 {
		t.Errorf("lost %d, %v; want 0 bytes, known", lost, ok)
	}
	normal := mustDial(t, &Dialer{}, target(t, master.Addr()), "app")
	_, rewriteErr, err := mc.Follow(ctx, rc.addr, true)
	if err != nil || rewriteErr != nil {
		t.Fatalf("follow: %v, %v; want no error", rewriteErr, err)
	}
	if _, err := normal.Do(ctx, "PING"); CauseOf(err) != raftfsm.CauseReset {
		t.Errorf("an application's connection after follow with disconnect: %v; want %v", err, raftfsm.CauseReset)
	}
	poll.True(t, "the old master's link", func() bool { return infoOf(t, mc).InSync() })
	got, err := mc.Do(ctx, "GET", "k")
	if err != nil || len(got.(string)) != 5000 {
		t.Errorf("GET: %.20v, %v; want 5000 bytes and no error", got, err)
	}
	for _, r := range []*launcher.Redis{master, replica} {
		conf, err := os.ReadFile(r.Dir() + "/redis.conf")
		if err != nil || strings.Contains(string(conf), "replicaof") != (r == master) {
			t.Errorf("%s: configuration after the switch, %v:\n%s\nwant replicaof only in the file of the old master",
				r.Name(), err, conf)
		}
	}
}

func TestRealControlConnectionsAreListedAndKilled(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t), launcher.RedisOptions{})
	ctx := bounded(t)
	old := mustDial(t, &Dialer{}, target(t, r.Addr()), "sentineld-control:n2:6")
	mustDial(t, &Dialer{}, target(t, r.Addr()), "sentineld-probe:n2")
	c := mustDial(t, &Dialer{}, target(t, r.Addr()), "sentineld-control:n1:7")
	found, err := c.ControlClients(ctx, "sentineld-control:")
	if err != nil || len(found) != 2 {
		t.Fatalf("got %v, %v; want two found and no error", found, err)
	}
	for id, name := range found {
		if name != "sentineld-control:n2:6" {
			continue
		}
		for range 2 { // the second time it is gone already
			if err := c.KillClient(ctx, id); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := old.Promote(ctx); err == nil || CauseOf(err) != raftfsm.CauseReset {
		t.Errorf("a killed control connection promoted: %v; want an error and cause %v", err, raftfsm.CauseReset)
	}
}

// A survey detects a Sentinel by its subscription and its client names, and detects a renamed
// command.
func TestRealSurveyFindsSentinelsAndRenamedCommands(t *testing.T) {
	s := newStage(t)
	r := realRedis(t, s, launcher.RedisOptions{Config: []string{"rename-command CONFIG GUESS"}})
	host, port, _ := strings.Cut(r.Addr(), ":")
	v, err := s.Sentinel(launcher.SentinelOptions{Config: []string{"sentinel monitor m " + host + " " + port + " 1"}})
	if err != nil {
		t.Fatal(err)
	}
	c := mustDial(t, &Dialer{}, target(t, r.Addr()), "sentineld-x")
	subscribers := func() int64 {
		s, err := c.Survey(bounded(t), "__sentinel__:hello", func(Client) bool { return false })
		if err != nil || s.SubscribersErr != nil {
			t.Fatalf("got %v, %v; want a subscriber count", err, s)
		}
		return s.Subscribers
	}
	if n := subscribers(); n != 0 {
		t.Errorf("%d subscribers before there is a Sentinel; want 0", n)
	}
	if err := v.Start(bounded(t)); err != nil {
		t.Fatal(err)
	}
	poll.True(t, "the Sentinel subscribes", func() bool { return subscribers() == 1 })
	list, err := c.Clients(bounded(t), func(o Client) bool { return strings.HasPrefix(o.Name, "sentinel-") })
	if err != nil || len(list) != 2 || list[0].Host != "127.0.0.1" || list[0].Subscribed == list[1].Subscribed {
		t.Errorf("connections %+v, %v; want two of 127.0.0.1, one of them subscribed, and no error", list, err)
	}
	for _, tt := range []struct {
		rename map[string]string
		want   string
	}{
		{nil, "[config]"},
		{map[string]string{"config": "GUESS"}, "[]"},
		{map[string]string{"config": "GUESS", "replicaof": "NONE"}, "[]"},
		{
			map[string]string{"config": "GUESS", "replicaof": "NONE", "slaveof": "NONE", "multi": "M"},
			"[replicaof multi]",
		},
	} {
		to := target(t, r.Addr())
		to.Rename = tt.rename
		c := mustDial(t, &Dialer{}, to, "")
		s, err := c.Survey(bounded(t), "x", func(Client) bool { return true })
		if err != nil || fmt.Sprint(s.MissingCommands) != tt.want || s.MissingCommandsErr != nil {
			t.Errorf("%v: %+v, %v; want the missing commands %s", tt.rename, s, err, tt.want)
		}
		if class, err := c.Ping(bounded(t)); err != nil || class != detector.ReplyPong {
			t.Errorf("after that: %v, %v; want no error and %v", class, err, detector.ReplyPong)
		}
	}
}

func TestRealDialAuthenticatesWithCurrentOrFormerCredentials(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	locked := realRedis(t, s, launcher.RedisOptions{Config: []string{
		"requirepass newpass",
		"user watcher on >w1 allchannels -@all +ping +auth +info +client|setname",
		"rename-command CONFIG cfg-x", "rename-command REPLICAOF follow-x", "rename-command MULTI multi-x",
	}})
	open := realRedis(t, s, launcher.RedisOptions{})
	pass := raftfsm.NewSecret
	for _, c := range []struct {
		name string
		addr string
		set  func(*Target)
		want string // in the error of Dial or of PING, "" for neither
	}{
		{"right password", locked.Addr(), func(t *Target) { t.Pass = pass("newpass") }, ""},
		{"former password", locked.Addr(), func(t *Target) {
			t.Pass, t.FormerPass = pass("notyet"), pass("newpass")
		}, ""},
		{"both wrong", locked.Addr(), func(t *Target) {
			t.Pass, t.FormerPass = pass("s3cret1"), pass("s3cret2")
		}, "WRONGPASS"},
		{"former user", locked.Addr(), func(t *Target) {
			t.User, t.Pass, t.FormerUser, t.FormerPass = "new", pass("new"), "watcher", pass("w1")
		}, ""},
		{"formerly no user", locked.Addr(), func(t *Target) {
			t.User, t.Pass, t.FormerUser, t.FormerPass = "new", pass("new"), "default", pass("newpass")
		}, ""},
		{"formerly no credentials", open.Addr(), func(t *Target) {
			t.User, t.Pass, t.FormerUser = "new", pass("new"), "default"
		}, ""},
		{"user", locked.Addr(), func(t *Target) { t.User, t.Pass = "watcher", pass("w1") }, ""},
		{"unknown user", locked.Addr(), func(t *Target) { t.User, t.Pass = "nobody", pass("w1") }, "WRONGPASS"},
		{"no password", locked.Addr(), func(*Target) {}, "NOAUTH"},
		{"a password that is not needed", open.Addr(), func(t *Target) { t.Pass = pass("s3cret1") }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			tg := target(t, c.addr)
			c.set(&tg)
			conn, err := new(Dialer).Dial(bounded(t), tg, "sentineld-probe:n1")
			if c.want != "" {
				if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cret") ||
					CauseOf(err) != raftfsm.CauseAuth {
					t.Fatalf("got %v; want an authentication error with %q and without the password", err, c.want)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			if class, err := conn.Ping(bounded(t)); class != detector.ReplyPong || err != nil {
				t.Fatalf("got %v, %v; want %v and no error", class, err, detector.ReplyPong)
			}
		})
	}
	t.Run("permissions", func(t *testing.T) {
		tg := target(t, locked.Addr())
		tg.User, tg.Pass = "watcher", pass("w1")
		c := mustDial(t, &Dialer{}, tg, "n")
		_, err := c.Do(bounded(t), "ROLE")
		if CauseOf(err) != raftfsm.CauseAuth {
			t.Errorf("ROLE without the permission: %v; want %v", err, raftfsm.CauseAuth)
		}
	})
	t.Run("renamed", func(t *testing.T) {
		tg := target(t, locked.Addr())
		tg.Pass = pass("newpass")
		tg.Rename = map[string]string{"config": "cfg-x", "replicaof": "follow-x", "multi": "multi-x"}
		c := mustDial(t, &Dialer{}, tg, "n")
		_, optionalErr, err := c.Follow(bounded(t), raftfsm.Addr{Host: "127.0.0.1", Port: uint16(open.Port())}, false)
		if optionalErr != nil || err != nil {
			t.Fatalf("follow: %v, %v; want no error", optionalErr, err)
		}
		poll.True(t, "the link", func() bool { return infoOf(t, c).InSync() })
		if info, err := c.Promote(bounded(t)); err != nil || info.Role != raftfsm.RoleMaster {
			t.Errorf("promote: %+v, %v; want no error and %v", info, err, raftfsm.RoleMaster)
		}
		if err := c.SaveConfig(bounded(t)); err != nil {
			t.Error(err)
		}
	})
}

func TestRealSaveConfigReportsAFailedRewrite(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	r := realRedis(t, s, launcher.RedisOptions{})
	if err := os.Remove(r.Dir() + "/redis.conf"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(r.Dir()+"/redis.conf", 0o700); err != nil {
		t.Fatal(err)
	}
	c := mustDial(t, &Dialer{}, target(t, r.Addr()), "n")
	err := c.SaveConfig(bounded(t))
	if err == nil || !strings.Contains(err.Error(), "config rewrite") {
		t.Error(err)
	}
	if _, ok := errors.AsType[ReplyError](err); !ok {
		t.Errorf("no ReplyError: %v", err)
	}
}

func TestRealFrozenAndKilledServersHaveTheRightCause(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	r := realRedis(t, s, launcher.RedisOptions{})
	c := mustDial(t, &Dialer{}, target(t, r.Addr()), "n")
	if err := r.Freeze(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := c.Ping(ctx); CauseOf(err) != raftfsm.CauseTimeout || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("frozen: %v; want cause %v and %v", err, raftfsm.CauseTimeout, context.DeadlineExceeded)
	}
	if _, err := c.Ping(t.Context()); !errors.Is(err, errBroken) {
		t.Errorf("after a deadline: %v; want %v", err, errBroken)
	}
	if err := r.Thaw(); err != nil {
		t.Fatal(err)
	}
	if class, err := c.PingLate(bounded(t)); class != detector.ReplyPong || err != nil {
		t.Errorf("late: %v, %v; want %v and no error", class, err, detector.ReplyPong)
	}
	if class, err := c.Ping(bounded(t)); class != detector.ReplyPong || err != nil {
		t.Errorf("after the late reply: %v, %v; want %v and no error", class, err, detector.ReplyPong)
	}
	if err := r.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	<-r.Ended()
	if _, err := c.Ping(bounded(t)); CauseOf(err) != raftfsm.CauseReset {
		t.Errorf("killed: %v; want %v", err, raftfsm.CauseReset)
	}
	if _, err := new(Dialer).Dial(bounded(t), target(t, r.Addr()), "n"); CauseOf(err) != raftfsm.CauseRefused {
		t.Errorf("dial: %v; want %v", err, raftfsm.CauseRefused)
	}
}

func TestRealOpenConnectionWorksAtMaxClients(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t), launcher.RedisOptions{Config: []string{"maxclients 2"}})
	tg := target(t, r.Addr())
	first := mustDial(t, &Dialer{}, tg, "a")
	poll.True(t, "a refusal", func() bool {
		c, err := new(Dialer).Dial(bounded(t), tg, "b")
		if err == nil {
			t.Cleanup(func() { _ = c.Close() })
			return false
		}
		return CauseOf(err) == raftfsm.CauseError || CauseOf(err) == raftfsm.CauseReset
	})
	if class, err := first.Ping(bounded(t)); class != detector.ReplyPong || err != nil {
		t.Errorf("the open connection: %v, %v; want %v and no error", class, err, detector.ReplyPong)
	}
}

// INFO has a line for each database that has keys, and grows past a mebibyte.
func TestRealInfoLargerThanAMebibyteIsRead(t *testing.T) {
	t.Parallel()
	const databases = 50_000
	r := realRedis(t, newStage(t), launcher.RedisOptions{Config: []string{fmt.Sprint("databases ", databases)}})
	c := mustDial(t, &Dialer{}, target(t, r.Addr()), "a")
	if _, err := c.Do(bounded(t), "EVAL",
		"for i = 0, ARGV[1] - 1 do redis.call('SELECT', i) redis.call('SET', 'key', 1) end", "0",
		fmt.Sprint(databases)); err != nil {
		t.Fatal(err)
	}
	if i := infoOf(t, c); i.Keys != databases {
		t.Errorf("INFO reports %d keys; want %d", i.Keys, databases)
	}
}

func TestRealDialAndPingWorkDuringABusyScript(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t), launcher.RedisOptions{Config: []string{"busy-reply-threshold 10"}})
	tg := target(t, r.Addr())
	c := mustDial(t, &Dialer{}, tg, "n")
	script := mustDial(t, &Dialer{}, tg, "script")
	ended := make(chan error, 1)
	go func() {
		_, err := script.Do(t.Context(), "EVAL", "while true do end", "0")
		ended <- err
	}()
	poll.True(t, "-BUSY", func() bool {
		class, err := c.Ping(bounded(t))
		return err == nil && class == detector.ReplyBusy
	})
	late := mustDial(t, &Dialer{}, tg, "late") // CLIENT SETNAME is refused
	if class, err := late.Ping(bounded(t)); class != detector.ReplyBusy || err != nil {
		t.Errorf("got %v, %v; want %v and no error", class, err, detector.ReplyBusy)
	}
	if _, err := c.Do(bounded(t), "SCRIPT", "KILL"); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil {
		t.Error("the endless script returned no error")
	}
	if err := late.SetName(bounded(t), "late"); err != nil {
		t.Error(err)
	}
	if list, err := c.Clients(bounded(t), func(o Client) bool { return o.Name == "late" }); err != nil ||
		len(list) != 1 {
		t.Errorf("named later: %v, %v; want one and no error", list, err)
	}
}

// The restart guard compares sizes as soon as a replica loses its master, so every reading of a
// replica includes its size.
func TestRealInfoHasTheSizeOfAReplica(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	master := realRedis(t, s, launcher.RedisOptions{})
	const fill = "for n = 1, tonumber(ARGV[1]) do redis.call('SET', 'key' .. n, n) end return 'done'"
	writer := mustDial(t, &Dialer{}, target(t, master.Addr()), "")
	if _, err := writer.Do(bounded(t), "EVAL", fill, "0", strconv.Itoa(2*fewKeys)); err != nil {
		t.Fatal(err)
	}
	replica := realRedis(t, s, launcher.RedisOptions{ReplicaOf: master.Addr()})
	c := mustDial(t, &Dialer{}, target(t, replica.Addr()), "")
	poll.True(t, "the replica to sync", func() bool { return infoOf(t, c).InSync() })
	if i := infoOf(t, c); i.Keys != 2*fewKeys || i.Size == 0 {
		t.Errorf("got %d keys and a size of %d; want %d keys and their size", i.Keys, i.Size, 2*fewKeys)
	}
}

func TestRealIdleConnectionKeepsSmallBuffers(t *testing.T) {
	t.Parallel()
	r := realRedis(t, newStage(t), launcher.RedisOptions{})
	c := mustDial(t, &Dialer{}, target(t, r.Addr()), "n")
	infoOf(t, c)
	if _, err := c.Ping(bounded(t)); err != nil {
		t.Fatal(err)
	}
	if kept := cap(c.in.buf) + cap(c.out); kept > 2*maxKeptBuffer {
		t.Errorf("got %d bytes of buffers while idle; want at most %v", kept, 2*maxKeptBuffer)
	}
	if c.LocalAddr().(*net.TCPAddr).Port == 0 {
		t.Errorf("got %v; want a port", c.LocalAddr())
	}
}

// Demotion disconnects clients without an error reply, as Redis Sentinel does. Redis itself would
// send errors to blocked clients and to writers.
func TestDemoteClosesClients(t *testing.T) {
	s := newStage(t)
	old, next := realRedis(t, s, launcher.RedisOptions{}), realRedis(t, s, launcher.RedisOptions{})
	c := mustDial(t, &Dialer{}, target(t, old.Addr()), "")
	var clients []net.Conn
	waits := func(command string) {
		t.Helper()
		conn, err := net.Dial("tcp", old.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte(command + "\r\n")); err != nil {
			t.Fatal(err)
		}
		name, _, _ := strings.Cut(command, " ")
		poll.True(t, command, func() bool {
			list, err := c.Do(bounded(t), "CLIENT", "LIST")
			text, _ := list.(string)
			return err == nil && strings.Contains(text, "cmd="+strings.ToLower(name))
		})
		clients = append(clients, conn)
	}
	waits("BRPOP jobs 0")
	waits("XREAD BLOCK 0 STREAMS events $")
	if err := c.PauseWrites(bounded(t), limit); err != nil {
		t.Fatal(err)
	}
	waits("SET held 1")
	if _, err := c.Demote(bounded(t), target(t, next.Addr()).Addr); err != nil {
		t.Fatal(err)
	}
	for _, conn := range clients {
		if reply, err := io.ReadAll(conn); err != nil || len(reply) > 0 {
			t.Errorf("a client received %q, %v; want nothing and no error", reply, err)
		}
	}
}

// A former master must have the same offsets as its new master. If the transaction contains a
// command such as INFO, Redis 6.0 adds an EXEC to its backlog. After a later promotion, its
// replicas would get a stream that starts inside a command.
func TestDemotionKeepsOffsets(t *testing.T) {
	s := newStage(t)
	for name, demote := range map[string]func(*Conn, raftfsm.Addr) (int64, error){
		"Demote": func(c *Conn, a raftfsm.Addr) (int64, error) { return c.Demote(bounded(t), a) },
		"Follow": func(c *Conn, a raftfsm.Addr) (int64, error) {
			had, _, err := c.Follow(bounded(t), a, true)
			return had, err
		},
	} {
		quiet := []string{"repl-ping-replica-period 3600", "repl-timeout 3600"}
		first := realRedis(t, s, launcher.RedisOptions{Config: quiet})
		second := realRedis(t, s, launcher.RedisOptions{Config: quiet, ReplicaOf: first.Addr()})
		old, next := mustDial(t, &Dialer{}, target(t, first.Addr()), ""),
			mustDial(t, &Dialer{}, target(t, second.Addr()), "")
		poll.True(t, "the replica has a link", func() bool { return infoOf(t, next).MasterLinkUp })
		write(t, old, "set a 1")
		want := infoOf(t, old).Offset
		poll.True(t, "the replica has the write", func() bool { return infoOf(t, next).Offset == want })
		write(t, next, "REPLICAOF NO ONE")
		if had, err := demote(old, target(t, second.Addr()).Addr); err != nil || had != want {
			t.Fatalf("%s: got offset %d, %v; want %d", name, had, err, want)
		}
		poll.True(t, "the old master has a link", func() bool { return infoOf(t, old).MasterLinkUp })
		write(t, old, "REPLICAOF NO ONE")
		if got := infoOf(t, old).Offset; got != want {
			t.Errorf("%s: the old master is at offset %d, want %d", name, got, want)
		}
	}
}
