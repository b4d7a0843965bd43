package redisconn

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// pair returns a master and a replica in virtual time.
func pair(t *testing.T) (n *fakeredis.Net, master, replica *fakeredis.Instance) {
	t.Helper()
	n = fakeredis.NewNet()
	t.Cleanup(n.Close)
	master, replica = n.Add("10.0.0.1:6379"), n.Add("10.0.0.2:6379")
	master.Write(1000)
	replica.Replicate(master.Addr())
	return n, master, replica
}

func control(t *testing.T, n *fakeredis.Net, i *fakeredis.Instance) *Conn {
	t.Helper()
	return mustDial(t, &Dialer{DialContext: n.From("n1")}, Target{Addr: i.Addr()}, "sentineld-control:n1:7")
}

// executed returns the logged commands, without the rejected ones.
func executed(n *fakeredis.Net) []string {
	var list []string
	for _, c := range n.Log() {
		if c.Err == "" && c.InMulti {
			list = append(list, strings.Join(c.Args, " "))
		}
	}
	return list
}

func TestPromoteHandlesDeniedAndRenamedCommands(t *testing.T) {
	for _, c := range []struct {
		name     string
		set      func(*fakeredis.Instance)
		promoted bool
		err      string
	}{
		{"plain", func(*fakeredis.Instance) {}, true, ""},
		{"MULTI denied", func(i *fakeredis.Instance) { i.Deny("multi") }, true, ""},
		{"no CONFIG", func(i *fakeredis.Instance) { i.Deny("config") }, true, ""},
		{"old Redis", func(i *fakeredis.Instance) { i.Rename("replicaof", "") }, true, ""},
		{"old Redis, no MULTI", func(i *fakeredis.Instance) { i.Rename("replicaof", ""); i.Deny("multi") }, true, ""},
		{"REPLICAOF denied", func(i *fakeredis.Instance) { i.Deny("replicaof") }, true, ""},
		{
			"REPLICAOF and SLAVEOF denied", func(i *fakeredis.Instance) { i.Deny("replicaof", "slaveof") }, false,
			"NOPERM",
		},
		{"EXEC denied", func(i *fakeredis.Instance) { i.Deny("exec") }, true, ""},
		{"ROLE denied", func(i *fakeredis.Instance) { i.Deny("role") }, true, ""},
		{"neither name", func(i *fakeredis.Instance) {
			i.Rename("replicaof", "")
			i.Rename("slaveof", "")
		}, false, "unknown command"},
		{"loading", func(i *fakeredis.Instance) { i.SetLoading(true) }, false, "LOADING"},
		{"busy", func(i *fakeredis.Instance) { i.SetBusy(true) }, false, "BUSY"},
		{"INFO denied", func(i *fakeredis.Instance) { i.Deny("info") }, true, "NOPERM"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, _, replica := pair(t)
				conn := control(t, n, replica)
				before := replica.State()
				c.set(replica)
				info, err := conn.Promote(t.Context())
				if !contains(err, c.err) || replica.State().Master != c.promoted {
					t.Fatalf("got %+v, %v; master: %v; want %q, master: %t", info, err, replica.State().Master,
						c.err, c.promoted)
				}
				var refused ReplyError
				if errors.As(err, &refused) == c.promoted {
					t.Errorf("got %v; want a ReplyError if and only if the replica was not promoted", err)
				}
				if err == nil && !info.History().PromotedFrom(before.ReplID) {
					t.Errorf("got %+v; want a history that was promoted from %s", info, before.ReplID)
				}
			})
		})
	}
}

// A replica that has lost its master and serves no stale data rejects some commands, depending on
// its version. Role changes must still work.
func TestRoleChangesWorkOnAReplicaThatServesNoStaleData(t *testing.T) {
	for _, version := range []string{"5.0.14", "6.0.20", "7.0.15"} {
		synctest.Test(t, func(t *testing.T) {
			n, master, replica := pair(t)
			third := n.Add("10.0.0.3:6379")
			replica.SetVersion(version)
			replica.SetServeStaleData(false)
			master.Crash()
			conn := control(t, n, replica)
			if _, optionalErr, err := conn.Follow(t.Context(), third.Addr(), false); err != nil || optionalErr != nil ||
				replica.State().Follows != third.Addr() {
				t.Errorf("%s: follow: %v, %v; %+v; want a replica of %s",
					version, optionalErr, err, replica.State(), third.Addr())
			}
			third.Crash()
			if _, err := conn.Promote(t.Context()); err != nil || !replica.State().Master {
				t.Errorf("%s: promote: %v; %+v; want no error and a master", version, err, replica.State())
			}
			if err := conn.SetName(t.Context(), "n"); err != nil || !slices.Contains(replica.Clients(), "n") {
				t.Errorf("%s: as a master: %v; %v; want no error and n in it", version, err, replica.Clients())
			}
		})
	}
}

// A connection works even if the user may not set its name.
func TestConnectionWorksWithoutClientSetName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, replica := pair(t)
		for _, refuse := range []func(){func() { replica.Deny("client") }, func() {
			replica.Deny()
			replica.Rename("client", "")
		}} {
			refuse()
			conn := control(t, n, replica)
			if class, err := conn.Ping(t.Context()); class != detector.ReplyPong || err != nil {
				t.Errorf("got %v, %v; want %v and no error", class, err, detector.ReplyPong)
			}
			if _, refused := errors.AsType[ReplyError](conn.SetName(t.Context(), "n")); !refused {
				t.Error("SetName succeeded, want a ReplyError")
			}
		}
	})
}

// CLIENT KILL USER spares the connection that sends it, subscribers and other users.
func TestKillUserSparesTheCallerSubscribersAndOtherUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, replica := pair(t)
		replica.SetAuth("watcher", "pw")
		dial := func(user string) *Conn {
			target := Target{Addr: replica.Addr(), User: user}
			if user != "" {
				target.Pass = raftfsm.NewSecret("pw")
			}
			return mustDial(t, &Dialer{DialContext: n.DialContext}, target, "")
		}
		mine, other, listener, app := dial("watcher"), dial("watcher"), dial("watcher"), dial("")
		if _, err := listener.Do(t.Context(), "SUBSCRIBE", "c"); err != nil {
			t.Fatal(err)
		}
		if closed, err := mine.KillUser(t.Context(), "watcher"); closed != 1 || err != nil {
			t.Errorf("got %d closed, %v; want 1 and no error", closed, err)
		}
		if _, err := other.Ping(t.Context()); CauseOf(err) != raftfsm.CauseReset {
			t.Errorf("the user's other connection: %v; want %v", err, raftfsm.CauseReset)
		}
		if _, err := app.Ping(t.Context()); err != nil {
			t.Errorf("another user's: %v", err)
		}
		if closed, err := mine.KillAll(t.Context()); closed != 2 || err != nil {
			t.Errorf("got %d closed, %v; want 2 and no error", closed, err)
		}
		if _, err := mine.Ping(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// A user without PUBSUB and CLIENT LIST counts subscribers by publishing a message.
func TestSurveyCountsSubscribersWithFewPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, replica := pair(t)
		listener := control(t, n, replica)
		if _, err := listener.Do(t.Context(), "SUBSCRIBE", "c"); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			denied []string
			known  bool
		}{
			{nil, true},
			{[]string{"pubsub", "client|list"}, true},
			{[]string{"pubsub", "client|list", "publish"}, false},
		} {
			replica.Deny(c.denied...)
			s, err := control(t, n, replica).Survey(t.Context(), "c", func(Client) bool { return false })
			if err != nil || (s.SubscribersErr == nil) != c.known || c.known && s.Subscribers != 1 {
				t.Errorf("without %v: %+v, %v; want one subscriber, known: %t, and no error", c.denied,
					s, err, c.known)
			}
		}
	})
}

// Only commands that are essential to a failover are reported.
func TestDeniedFailoverCommandsListsOnlyEssentialOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, replica := pair(t)
		for _, c := range []struct{ denied, want []string }{
			{[]string{"replicaof", "role", "client", "config|rewrite"}, nil},
			{[]string{"slaveof"}, nil},
			{[]string{"replicaof", "slaveof", "info"}, []string{"info", "replicaof"}},
		} {
			replica.Deny(c.denied...)
			if got, err := control(t, n, replica).DeniedFailoverCommands(t.Context()); err != nil ||
				!slices.Equal(got, c.want) {
				t.Errorf("without %v: %v, %v; want no error and %v", c.denied, got, err, c.want)
			}
		}
	})
}

func TestSaveConfigPersistsTheRoleOrReportsTheError(t *testing.T) {
	for _, c := range []struct {
		name string
		set  func(*fakeredis.Instance)
		err  string
	}{
		{"plain", func(*fakeredis.Instance) {}, ""},
		{"rewrite fails", func(i *fakeredis.Instance) {
			i.FailRewrite("ERR no config file")
		}, "config rewrite: ERR no config file"},
		{"rewrite denied", func(i *fakeredis.Instance) { i.Deny("config|rewrite") }, "config rewrite: NOPERM"},
		{"no such command", func(i *fakeredis.Instance) { i.Rename("config", "") }, "unknown command"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, _, replica := pair(t)
				conn := control(t, n, replica)
				if _, err := conn.Promote(t.Context()); err != nil {
					t.Fatal(err)
				}
				c.set(replica)
				if err := conn.SaveConfig(t.Context()); !contains(err, c.err) {
					t.Fatal(err)
				}
				replica.Crash()
				replica.Restart(false)
				if replica.State().Master != (c.err == "") {
					t.Errorf("after a restart a master: %v; want %v", replica.State().Master, c.err == "")
				}
			})
		})
	}
}

func contains(err error, want string) bool {
	if want == "" || err == nil {
		return want == "" && err == nil
	}
	return strings.Contains(err.Error(), want)
}

func TestFollowRepointsSavesAndDisconnectsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, master, replica := pair(t)
		conn, app := control(t, n, replica), control(t, n, replica)
		third := n.Add("10.0.0.3:6379")
		third.Replicate(master.Addr())
		master.Write(500)
		had, optionalErr, err := conn.Follow(t.Context(), third.Addr(), true)
		if optionalErr != nil || err != nil || had < 500 || had != master.State().Offset {
			t.Fatalf("got %v, %v, %v; want the offset of the master, %d, which is 500 or more",
				had, optionalErr, err, master.State().Offset)
		}
		want := []string{
			"REPLICAOF 10.0.0.3 6379", "CONFIG REWRITE", "CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub",
		}
		if got := executed(n); !slices.Equal(got, want) {
			t.Errorf("executed %q; want %q", got, want)
		}
		if _, err := app.Ping(t.Context()); CauseOf(err) != raftfsm.CauseReset {
			t.Errorf("the other connection: %v; want %v", err, raftfsm.CauseReset)
		}
		if replica.State().Saved != third.Addr() {
			t.Error("the new master was not saved in the configuration file")
		}
		replica.Deny("client|kill", "config|rewrite")
		_, optionalErr, err = conn.Follow(t.Context(), master.Addr(), true)
		if err != nil || !contains(optionalErr, "client kill type normal: NOPERM") ||
			!contains(optionalErr, "config rewrite: NOPERM") {
			t.Errorf("got %v, %v; want NOPERM for the optional CLIENT KILL and CONFIG REWRITE, and no error",
				optionalErr, err)
		}
		if replica.State().Follows != master.Addr() {
			t.Error("the replica was not repointed to the master")
		}
	})
}

func TestLateRepliesCanBeReadAfterATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, master, _ := pair(t)
		c := control(t, n, master)
		within := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			t.Cleanup(cancel)
			return ctx
		}
		master.Hang()
		begun := time.Now()
		if _, err := c.Ping(within(100 * time.Millisecond)); CauseOf(err) != raftfsm.CauseTimeout ||
			time.Since(begun) != 100*time.Millisecond {
			t.Fatalf("got %v after %v; want cause %v and after %v", err, time.Since(begun), raftfsm.CauseTimeout,
				100*time.Millisecond)
		}
		if _, err := c.InfoLate(t.Context()); !errors.Is(err, errNoPendingReply) {
			t.Errorf("INFO was not sent: %v; want %v", err, errNoPendingReply)
		}
		master.Resume()
		if class, err := c.PingLate(within(time.Millisecond)); class != detector.ReplyPong || err != nil {
			t.Fatalf("got %v, %v; want %v and no error", class, err, detector.ReplyPong)
		}
		if c.RTT() != 100*time.Millisecond {
			t.Errorf("got %v; want a round trip of 100ms", c.RTT())
		}
		master.Drop()
		if _, err := c.Info(within(time.Second)); CauseOf(err) != raftfsm.CauseTimeout {
			t.Fatal(err)
		}
		if _, err := c.InfoLate(within(time.Second)); CauseOf(err) != raftfsm.CauseTimeout {
			t.Fatal(err)
		}
		master.Heal()
		if info, err := c.InfoLate(within(time.Second)); err != nil || info.RunID != master.State().RunID {
			t.Fatalf("got %v, %v; want the INFO of run %s and no error", info, err, master.State().RunID)
		}
		if _, err := c.Ping(within(time.Second)); err != nil {
			t.Error(err)
		}
	})
}

func TestDialErrorsHaveTheRightCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, master, _ := pair(t)
		d := &Dialer{DialContext: n.DialContext}
		dial := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			c, err := d.Dial(ctx, Target{Addr: master.Addr()}, "n")
			if err == nil {
				_ = c.Close()
			}
			return err
		}
		master.Drop()
		if err := dial(); CauseOf(err) != raftfsm.CauseTimeout {
			t.Errorf("dropped: %v; want %v", err, raftfsm.CauseTimeout)
		}
		master.Heal()
		master.Hang()
		if err := dial(); CauseOf(err) != raftfsm.CauseTimeout {
			t.Errorf("frozen: %v; want %v", err, raftfsm.CauseTimeout)
		}
		master.Crash()
		if err := dial(); CauseOf(err) != raftfsm.CauseRefused {
			t.Errorf("crashed: %v; want %v", err, raftfsm.CauseRefused)
		}
		master.Restart(false)
		if err := dial(); err != nil {
			t.Errorf("restarted: %v", err)
		}
		if got := n.Instance(raftfsm.Addr{Host: "10.0.0.9", Port: 1}); got != nil {
			t.Errorf("got %v; want no instance", got)
		}
	})
}
