package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/localkey"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestOpenNodesKeepTheirSecrets uses nodes without a password, with and without access to a data directory.
func TestOpenNodesKeepTheirSecrets(t *testing.T) {
	tier.Extended(t)
	const name = "hush-config"
	l := newLab(t)
	s := l.newGroup("m", groupOptions{replicas: 1, config: []string{"rename-command SLOWLOG " + name}})
	n, dir := l.follower(), t.TempDir()
	write := func(file, text string) string {
		path := filepath.Join(dir, file)
		l.must(os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	want := func(out, text string) {
		t.Helper()
		if !strings.Contains(out, text) {
			t.Errorf("got %s; want it to contain %q", out, text)
		}
	}
	backup, password := filepath.Join(dir, "backup"), write("password", "door")
	l.ctl(n, 0, "set", s.Name, "rename-command=SLOWLOG "+name)
	l.ctl(n, 0, "backup", backup)
	l.ctl(n, 0, "restore", backup, "--replace", "--dry-run")
	l.ctl(n, 0, "user", "set", "admin", "on", ">door", "+@all")
	l.ctl(n, 0, append([]string{"user", "set", "migrated", "on", ">door", "--", "+@all"},
		strings.Fields(acl.WithoutSecrets)...)...)
	want(l.ctl(n, 0, "master", s.Name), name)

	l.must(os.Remove(filepath.Join(dataDir(n), localkey.File)))
	const advice = "user admin on >PASSWORD &* +@all"
	want(l.ctl(n, 7, "backup", backup, "--force"), advice)
	want(l.ctl(n, 7, "restore", backup, "--replace", "--yes"), advice)
	want(l.ctl(n, 7, "user", "remove", "admin"), advice)
	if err := n.Client.Do(t.Context(), "ACL", "SETUSER", "default", ">mine").Err(); err == nil {
		t.Error("ACL SETUSER without credentials succeeded")
	}
	l.ctl(n, 0, "backup", backup, "--force", "--user=admin", "--password-file", password)

	file := "sentinel monitor m " + strings.Replace(s.Servers[0].At, ":", " ", 1) + " 2\n" +
		"sentinel rename-command m SLOWLOG " + name + "\nsentinel rename-command m LOLWUT other\n"
	apply := []string{"apply", write("masters.conf", file), "--user=migrated", "--password-file", password}
	out := l.ctl(n, 0, apply...)
	want(out, "rename-command lolwut none -> ******")
	want(l.ctl(n, 0, apply...), "same")
	want(l.ctl(n, 0, "master", s.Name, "--user=admin", "--password-file", password), name)
	if out += l.ctl(n, 0, "master", s.Name); strings.Contains(out, name) {
		t.Errorf("the name is shown: %s", out)
	}
}
