package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestACLUsersInOneNodesFileApplyOnlyToThatNode defines users in one node's file and disables its
// default user. The least privileged user can look up masters, check the quorum and receive failover
// events, but nothing else. Unauthenticated clients can do nothing. The other nodes are unaffected.
func TestACLUsersInOneNodesFileApplyOnlyToThatNode(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{})
	closed := l.Nodes[0]
	l.Nodes = l.Nodes[1:] // The lab can query only these nodes without credentials.
	l.must(closed.AppendConfig("user default off",
		"user least on >look &* +ping +subscribe +psubscribe +sentinel|get-master-addr-by-name +sentinel|ckquorum",
		"user ada on >keep &* +@all"))
	l.must(closed.Restart(t.Context()))

	nobody, least, ada := l.stage.Login(closed.Addr(), "", ""), l.stage.Login(closed.Addr(), "least", "look"),
		l.stage.Login(closed.Addr(), "ada", "keep")
	ask := func(c *redis.Client, command string) string {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), callLimit)
		defer cancel()
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		answer, err := c.Do(ctx, args...).Result()
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(answer)
	}
	says := func(c *redis.Client, command, want string) {
		t.Helper()
		l.eventually(command, waitLimit, func(context.Context) error {
			if got := ask(c, command); !strings.HasPrefix(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	const lookUp, ckquorum = "SENTINEL GET-MASTER-ADDR-BY-NAME m", "SENTINEL CKQUORUM m"
	where := func(v *server) string { return "[" + strings.ReplaceAll(v.At, ":", " ") + "]" }
	for _, c := range []*redis.Client{least, ada} {
		says(c, "PING", "PONG")
		says(c, lookUp, where(s.Servers[0]))
		says(c, ckquorum, "OK 3 usable Sentinels")
	}
	for _, command := range []string{
		"SENTINEL MASTERS", "SENTINEL MASTER m", "SENTINEL REPLICAS m", "SENTINEL SENTINELS m", "SENTINEL MYID",
		"SENTINEL CONFIG GET *", "INFO", "ROLE",
		"COMMAND COUNT", "CLIENT LIST", "ACL WHOAMI", "ACL LIST", "SENTINEL SET m quorum 2", "SENTINEL RESET nothing",
		"SENTINEL REMOVE nothing",
		"SENTINEL FAILOVER nothing", "ACL DELUSER nobody",
	} {
		if got := ask(least, command); !strings.HasPrefix(got, "NOPERM ") {
			t.Errorf("least: %s: %s; want NOPERM at its beginning", command, got)
		}
		if got := ask(ada, command); strings.HasPrefix(got, "NO") {
			t.Errorf("ada: %s: %s", command, got)
		}
	}
	for _, command := range []string{"PING", lookUp, ckquorum, "INFO", "SENTINEL REMOVE m", "SHUTDOWN"} {
		if got := ask(nobody, command); !strings.HasPrefix(got, "NOAUTH ") {
			t.Errorf("without a login: %s: %s", command, got)
		}
	}
	if got := ask(l.stage.Login(closed.Addr(), "least", "keep"), "PING"); !strings.HasPrefix(got, "WRONGPASS ") {
		t.Errorf("with another's password: %s; want WRONGPASS at its beginning", got)
	}

	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	events := least.Subscribe(ctx, "+switch-master")
	defer func() { _ = events.Close() }()
	_, err := events.Receive(ctx)
	l.must(err)
	l.must(s.Servers[0].Kill())
	received, err := events.ReceiveMessage(ctx)
	l.must(err)
	next := s.waitNewMaster(s.Servers[0])
	if want := strings.NewReplacer(":", " ").Replace("m " + s.Servers[0].At + " " + next.At); received.Payload != want {
		t.Errorf("+switch-master %s, want %s", received.Payload, want)
	}
	says(least, lookUp, where(next))
	says(l.client(l.Nodes[0].Addr(), ""), lookUp, where(next))

	l.must(launcher.KillAll(l.Nodes[0].Process, l.Nodes[1].Process))
	says(least, ckquorum, "NOQUORUM ")
	says(least, lookUp, where(next))
}

// TestDefaultUserKeepsItsPassword checks that a generated password works, and that the default user
// cannot be removed.
func TestDefaultUserKeepsItsPassword(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	n := l.Nodes[0]
	var printed string
	l.eventually("the feature level allows users", waitLimit, func(context.Context) error {
		var code int
		if code, _, printed = execute(t, paths.ctl, "--endpoints", n.GRPCAddr(), "user", "set", "app",
			"off"); code != 0 {
			return fmt.Errorf("exit %d: %s", code, printed)
		}
		return nil
	})
	_, printed, _ = strings.Cut(l.ctl(n, 0, "user", "set", "default", "--generate"), "shown again: ")
	password, _, _ := strings.Cut(printed, "\n")
	file := filepath.Join(t.TempDir(), "password")
	l.must(os.WriteFile(file, []byte(password), 0o600))
	if out := l.ctl(n, 4, "--password-file", file, "user", "remove", "default"); !strings.Contains(out,
		"cannot be removed") {
		t.Errorf("got %q; want a refusal to remove the default user", out)
	}
	l.ctl(n, 7, "user", "list")

	l.crashAndStart(n.Process)
	l.eventually("the password works after a restart", waitLimit, func(ctx context.Context) error {
		return l.client(n.Addr(), password).Do(ctx, "SENTINEL", "MASTERS").Err()
	})
	l.ctl(n, 7, "user", "list")
}
