//go:build linux

package systemd

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/docs"
)

const (
	safeRestartsGuide = "../../docs/guides/safe-restarts.md"
	safeRestartDropIn = "/etc/systemd/system/" + redisUnit + ".d/zz-safe-restart.conf"
)

// guideCommands returns the only code block under a heading of the guide. The hosts have no sudo.
func guideCommands(t *testing.T, heading string) string {
	t.Helper()
	return strings.ReplaceAll(docs.CodeBlocks(t, safeRestartsGuide, heading, 1)[0], "sudo ", "")
}

// safeRestarts follows the guide for an existing group. It then kills the master and deletes its data
// while the nodes have no majority, and the distribution's unit restarts it.
func safeRestarts(t *testing.T, l *lab) {
	const passed = "as a replica of the unused address"
	enable := guideCommands(t, "Set up an existing group")
	check := func() string {
		out, _ := l.hosts[0].run(t.Context(), "sh", "-c", guideCommands(t, "Check the setup"))
		return out
	}
	if out := check(); strings.Contains(out, passed) {
		t.Fatalf("doctor recognizes safe restarts before they are set up:\n%s", out)
	}
	saveRules := sh(t, l.hosts[0], "redis-cli", "CONFIG", "GET", "save")
	for _, h := range l.hosts {
		must(t, os.Remove(h.path(redisDropIn)))
		process := sh(t, h, "systemctl", "show", "--property=MainPID", redisUnit)
		sh(t, h, "sh", "-ec", enable)
		checkUnit(t, h, redisUnit, process, "UMask=0007")
	}
	poll.For(t, "doctor recognizes the setup", func(context.Context) error {
		if out := check(); !strings.Contains(out, passed) {
			return fmt.Errorf("it prints:\n%s", out)
		}
		return nil
	})
	checkNamedUnits(t, l.hosts[0])

	master := l.groupState(t, l.hosts[0]).master
	l.awaitInSync(t, master)
	sh(t, master, "redis-cli", "SET", "kept", "yes")
	l.awaitReplication(t, master)
	replicas := l.others(master)
	for _, h := range replicas {
		sh(t, h, "systemctl", "stop", sentineld)
	}
	sh(t, master, "sh", "-c", "rm -r /var/lib/redis/* && systemctl kill --signal=KILL "+redisUnit)
	poll.For(t, "the master restarts as a replica of the unused address", func(ctx context.Context) error {
		r, err := master.role(ctx)
		if err == nil && r.follows != "127.0.0.1" {
			err = fmt.Errorf("its role is %v", r)
		}
		return err
	})
	for _, h := range replicas {
		poll.For(t, "the master refuses the resync of "+h.name, func(ctx context.Context) error {
			_, err := h.run(ctx, "grep", "NOMASTERLINK", "/var/log/redis/redis-server.log")
			return err
		})
	}
	for _, h := range replicas {
		sh(t, h, "systemctl", "start", "--no-block", sentineld)
	}
	next := l.awaitNewMaster(t, master, l.hosts...)
	l.awaitReplication(t, next)
	l.awaitHealthy(t, next)
	for _, h := range l.hosts {
		if got := sh(t, h, "redis-cli", "GET", "kept"); got != "yes" {
			t.Errorf("%s has the value %q; want yes", h.name, got)
		}
	}
	l.logf(t, "%s: its Redis restarted empty without a majority of the nodes; %s took over with the data",
		master.name, next.name)
	if got := sh(t, master, "redis-cli", "CONFIG", "GET", "save"); got != saveRules {
		t.Errorf("the restarted instance has %q; want %q", got, saveRules)
	}
	checkDisable(t, master, enable)
}

// checkNamedUnits enables safe restarts for instances of the distribution's template that are not monitored.
func checkNamedUnits(t *testing.T, h *host) {
	t.Helper()
	const plain, clustered = "redis-server@plain.service", "redis-server@clustered.service"
	must(t, h.write("/etc/redis/redis-plain.conf", "port 6390\nsave \"\"\n", 0o644))
	must(t, h.write("/etc/redis/redis-clustered.conf", "port 6391\ncluster-enabled yes\n", 0o644))
	f := mustFail(t, h, "sentinelctl", "safe-restart", "enable", plain, clustered, "redis-sentinel")
	changed := sh(t, h, "sh", "-c", "ls /etc/systemd/system/*/zz-safe-restart.conf")
	if f.code != 4 || !strings.Contains(changed, plain) || len(strings.Fields(changed)) != 2 {
		t.Fatalf("got %v and the files\n%s\nwant exit code 4, and a new file only for %s", f, changed, plain)
	}
	sh(t, h, "systemctl", "start", plain)
	if role := sh(t, h, "redis-cli", "-p", "6390", "ROLE"); !strings.HasPrefix(role, "slave\n127.0.0.1\n1\n") {
		t.Errorf("%s has the role %q; want a replica of the unused address", plain, role)
	}
	_ = mustFail(t, h, "sentinelctl", "safe-restart", "disable", plain) // It has no role yet.
	sh(t, h, "redis-cli", "-p", "6390", "REPLICAOF", "NO", "ONE")
	sh(t, h, "sentinelctl", "safe-restart", "disable", plain)
	sh(t, h, "systemctl", "stop", plain)
}

// checkDisable removes the argument from a replica, which is refused while its file has an outdated role. It then
// enables safe restarts again.
func checkDisable(t *testing.T, replica *host, enable string) {
	t.Helper()
	disable := guideCommands(t, "Turn safe restarts off")
	sh(t, replica, "sed", "-i", "/^replicaof/d", "/etc/redis/redis.conf")
	_ = mustFail(t, replica, "sh", "-ec", disable)
	sh(t, replica, "test", "-e", safeRestartDropIn)
	sh(t, replica, "redis-cli", "CONFIG", "REWRITE")
	if mode := sh(t, replica, "stat", "--format=%a", "/etc/redis/redis.conf"); mode != "640" {
		t.Errorf("the rewritten redis.conf has the mode %s; want 640", mode)
	}
	sh(t, replica, "sh", "-ec", disable)
	if start := sh(t, replica, "systemctl", "show", "--property=ExecStart", redisUnit); strings.Contains(
		start, "--replicaof") {
		t.Errorf("the unit still has %s", start)
	}
	sh(t, replica, "sh", "-ec", enable)
}
