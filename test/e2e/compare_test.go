package e2e

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestDiffCommandsRemoveConfigurationDrift checks that the commands that diff prints remove the
// configuration drift when pasted, also after a restart. They must lose no key and break no replication
// link.
func TestDiffCommandsRemoveConfigurationDrift(t *testing.T) {
	tier.Extended(t)
	const password, appPassword, former = "open-sesame", "app-sesame", "former-sesame"
	l := newLab(t)
	ctx := t.Context()
	s := l.newServers("alike", groupOptions{replicas: 1, password: password})
	users := filepath.Join(t.TempDir(), "users.acl")
	master, small := s.Servers[0], s.Servers[1]
	list, err := master.Client.Do(ctx, "ACL", "LIST").StringSlice()
	l.must(err)
	l.must(os.WriteFile(users, []byte(list[0]+"\n"), 0o600))
	other := s.add(launcher.RedisOptions{
		Name: "alike-2", ReplicaOf: master.At,
		Config: []string{"aclfile " + users, "requirepass " + password, "masterauth " + password},
	})
	s.monitor(l.Nodes[0], groupOptions{downAfter: steady.downAfter})
	s.waitSettled(master)
	s.fill(master)
	s.configure(master, "maxmemory", "100mb", "maxmemory-policy", "allkeys-lru", "save", "3600 1", "masterauth", "",
		"min-replicas-max-lag", "7")
	s.configure(small, "maxmemory", "50mb", "timeout", "300", "masterauth", former, "replica-priority", "50")
	s.configure(other, "appendonly", "yes", "client-output-buffer-limit", "replica 1mb 1mb 60")
	l.must(master.Client.Do(ctx, "ACL", "SETUSER", "app", "on", ">"+appPassword, "~app:*", "+get", "+set",
		"+ping").Err())
	l.must(small.Client.Do(ctx, "ACL", "SETUSER", "app", "on", ">"+former, "~app:*", "+get", "+set", "+ping").Err())
	l.must(other.Client.Do(ctx, "ACL", "SETUSER", "left", "on", ">"+former).Err())

	compare := func(exit int, wants ...string) (out string) {
		t.Helper()
		out = l.ctl(l.Nodes[1], exit, "diff", s.Name)
		t.Logf("%s", out)
		all := out + l.ctl(l.Nodes[1], exit, "diff", s.Name, "-o", "json")
		for _, secret := range []string{password, appPassword, former} {
			if strings.Contains(all, secret) ||
				strings.Contains(all, fmt.Sprintf("%x", sha256.Sum256([]byte(secret)))[:12]) {
				t.Errorf("found the secret %s or its hash in\n%s", secret, all)
			}
		}
		for _, want := range wants {
			if !strings.Contains(out, want) {
				t.Fatalf("the output does not contain %q", want)
			}
		}
		return out
	}
	paste := func(out string) {
		t.Helper()
		sh := exec.CommandContext(ctx, "sh")
		sh.Stdin = strings.NewReader(
			out[strings.Index(out, "# Run these commands in order"):strings.LastIndex(out, "sentinelctl: ")],
		)
		sh.Env = append(os.Environ(), "REDISCLI_AUTH="+password)
		said, err := sh.CombinedOutput()
		if rest := strings.Trim(strings.ReplaceAll(string(said), "OK", ""), "1\n"); err != nil || rest != "" {
			t.Fatalf("the commands printed %q, %v", said, err)
		}
	}
	paste(compare(5, "maxmemory-policy", "masterauth", "ACL SAVE"))
	// The differences that are risky to fix remain.
	out := compare(5, "3 differences", "appendonly", "user app", "user left")
	paste(strings.ReplaceAll(out, "\n#   ", "\n"))
	compare(0, "no configuration drift")

	l.must(other.Stop())
	compare(5, "1 difference", "none: ")
	l.must(other.Restart(ctx))
	l.must(small.Stop())
	l.must(small.Restart(ctx))
	s.waitSettled(master)
	compare(0, "no configuration drift")
	// After this switchover, the former master needs its masterauth.
	l.ctl(l.Nodes[0], 0, "switchover", s.Name, "--to", other.At)
	s.waitSettled(other)
	for _, v := range s.Servers {
		l.eventually(v.Name()+" has the keys",
			waitLimit, func(ctx context.Context) error { return checkFilled(ctx, v) })
		l.must(l.client(v.At, password).Do(ctx, "AUTH", "app", appPassword).Err())
	}
	if got := small.Client.ConfigGet(ctx, "replica-priority").Val()["replica-priority"]; got != "50" {
		t.Errorf("replica-priority is %s, want 50 as before", got)
	}

	for _, v := range s.Servers {
		l.must(v.Client.Do(ctx, "ACL", "SETUSER", "default", "-config", "-acl").Err())
	}
	compare(0, "+config|get", "+acl|list")
}

// TestDiffDoesNotCopyOutdatedReplicationCredentials checks that diff does not copy the credentials of a
// replica whose link is older than a password change.
func TestDiffDoesNotCopyOutdatedReplicationCredentials(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	ctx, o := t.Context(), groupOptions{downAfter: steady.downAfter, config: []string{
		"user old on >old +psync +replconf +ping", "user new on >new +psync +replconf +ping",
		"masteruser old", "masterauth old",
	}}
	s := l.newGroup("rotated", o)
	master, outdated, current := s.Servers[0], s.Servers[1], s.Servers[2]
	if current.Port() < outdated.Port() { // diff considers the lower address first
		outdated, current = current, outdated
	}
	for _, v := range s.Servers {
		l.must(v.Client.Do(ctx, "ACL", "SETUSER", "old", "off").Err())
	}
	s.configure(current, "masteruser", "new", "masterauth", "new")
	l.must(current.Client.ConfigRewrite(ctx).Err())

	l.must(master.Client.Do(ctx, "ACL", "SETUSER", "default", "-acl", "+acl|setuser").Err())
	out := l.ctl(l.Nodes[0], 5, "diff", s.Name)
	if strings.Contains(out, "CONFIG SET") || !strings.Contains(out, "no command is suggested for masterauth") {
		t.Fatalf("without ACL LIST, want a warning and no command:\n%s", out)
	}

	l.must(master.Client.Do(ctx, "ACL", "SETUSER", "default", "+@all").Err())
	out = l.ctl(l.Nodes[0], 5, "diff", s.Name)
	commands := out[strings.Index(out, "# Run these commands in order"):strings.LastIndex(out, "sentinelctl: ")]
	l.must(exec.CommandContext(ctx, "sh", "-c", commands).Run())
	for _, v := range []*server{outdated, current} {
		l.must(v.Stop())
		l.must(v.Restart(ctx))
	}
	s.waitSettled(master)
	l.crashAndStart(master.Process)
	for _, v := range s.Servers {
		s.waitSetting(v, "masteruser", "new")
		s.waitSetting(v, "masterauth", "new")
	}
}
