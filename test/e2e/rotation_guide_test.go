package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/test/docs"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// TestPasswordRotationGuideCausesNoFailedWrite runs the security guide's rotations as written, while a
// client authenticates again for each write. In every step, a node and a replica restart before the
// other nodes reload.
func TestPasswordRotationGuideCausesNoFailedWrite(t *testing.T) {
	tier.Extended(t)
	const oldPassword, newPassword = "OLD_PASSWORD", "NEW_PASSWORD"
	const guide = "../../docs/guides/security.md"
	commands := docs.CodeBlocks(t, guide, "Rotate a Redis password", 2)
	nodeConfigs := docs.CodeBlocks(t, guide, "Rotate the nodes' password and the cluster secret", 3)
	dir := t.TempDir()
	write := func(name, content string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("old.txt", oldPassword)
	write("new.txt", newPassword)
	write("secret", "the old cluster secret")
	write("secret.new", "the new cluster secret")
	write("credentials.conf", "cluster-secret-file "+dir+"/secret")
	l := newLab(t, "include "+dir+"/credentials.conf")
	o := steady
	o.password = oldPassword
	s := l.newGroup("mymaster", o)
	master, replica := s.Servers[0], s.Servers[1]

	localize := strings.NewReplacer("/etc/sentineld", dir,
		"old.txt", dir+"/old.txt", "new.txt", dir+"/new.txt", "--finish", "--finish --yes").Replace
	shell := func(script string) error {
		code, stdout, stderr := execute(t, "env", "PATH="+filepath.Dir(paths.ctl)+":"+os.Getenv("PATH"),
			"SENTINELCTL_ENDPOINTS="+strings.Join(l.GRPCAddrs(), ","), "SENTINELCTL_PASSWORD_FILE="+dir+"/password",
			"SENTINELCTL_USER=sentinelctl", "sh", "-ec", localize(script))
		if code != 0 {
			return fmt.Errorf("%s: exit %d: %s%s", script, code, stdout, stderr)
		}
		return nil
	}
	waitHealthy := func() {
		l.eventually("a healthy cluster", waitLimit, func(context.Context) error {
			return shell("sentinelctl status --wait healthy --max-wait 2s")
		})
	}
	reload := func(n *node) {
		reloads := func() int { return strings.Count(n.Log(1<<24), "configuration reloaded") }
		before := reloads()
		l.must(n.Reload())
		l.eventually("a reload", waitLimit, func(context.Context) error {
			if reloads() == before {
				return fmt.Errorf("%s has not reloaded", n.Name())
			}
			return nil
		})
	}
	const applications = "user default on >of-applications " + acl.ApplicationRules + "\n"
	write("credentials.conf",
		applications+"user sentinelctl on >"+oldPassword+" &* +@all\ncluster-secret-file "+dir+"/secret")
	for _, n := range l.Nodes {
		reload(n)
	}

	scripts := []string{commands[0], commands[0], commands[1]} // The first command may be repeated.
	for step, password := range []string{oldPassword, oldPassword, newPassword} {
		write("password", password)
		app := l.stage.Connect(&redis.Options{
			Addr: master.At, Password: password, MaxRetries: -1, ConnMaxLifetime: time.Millisecond,
		})
		w := writer.Start(t.Context(), writer.Options{Prefix: fmt.Sprint(step), Interval: pollEvery}, writer.To(app))
		l.must(shell(scripts[step]))
		write("credentials.conf", applications+localize(nodeConfigs[step]))
		l.must(l.Nodes[0].Restart(t.Context()))
		l.must(replica.Restart(t.Context()))
		l.eventually("more writes", waitLimit, w.Progress(2))
		last, _ := w.Latest()
		reader := l.client(replica.At, password)
		l.eventually("replication", waitLimit, func(ctx context.Context) error {
			return reader.Get(ctx, last.Key).Err()
		})
		waitHealthy()
		reload(l.Nodes[1])
		reload(l.Nodes[2])
		if n, first := w.Failures(); n > 0 {
			t.Errorf("step %d: %d writes failed, the first with: %v", step+1, n, first.Err)
		}
		w.Stop()
	}
	for user, addrs := range map[string][]string{"default": s.Addrs(), "sentinelctl": l.Addrs()} {
		for _, addr := range addrs {
			c := l.stage.Connect(&redis.Options{Addr: addr, Username: user, Password: oldPassword})
			if err := c.Ping(t.Context()).Err(); !redis.IsAuthError(err) {
				t.Errorf("%s: got %v, want the old password to be rejected", addr, err)
			}
		}
	}
	waitHealthy()
	l.must(shell("sentinelctl switchover mymaster"))
}
