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

const safeRestartsGuide = "../../docs/guides/safe-restarts.md"

// guideCommands returns the only code block under a heading of the guide. The hosts have no sudo.
func guideCommands(t *testing.T, heading string) string {
	t.Helper()
	return strings.ReplaceAll(docs.CodeBlocks(t, safeRestartsGuide, heading, 1)[0], "sudo ", "")
}

// safeRestarts follows the guide for an existing group. It then kills the master and deletes its data
// while the nodes have no majority, and the distribution's unit restarts it.
func safeRestarts(t *testing.T, l *lab) {
	const passed = "every instance has started as a replica of the unused address"
	check := func(ctx context.Context) string {
		out, _ := l.hosts[0].run(ctx, "sh", "-c", guideCommands(t, "Check the setup"))
		return out
	}
	for _, h := range l.hosts {
		sh(t, h, "sh", "-ec", guideCommands(t, "Add the line"))
		must(t, os.Remove(h.path(redisDropIn)))
		sh(t, h, "systemctl", "daemon-reload")
	}
	if out := check(t.Context()); strings.Contains(out, passed) {
		t.Fatalf("doctor recognizes the setup before any restart:\n%s", out)
	}

	// The hosts have no ssh, so each host runs the remote command of the guide itself.
	_, restart, _ := strings.Cut(guideCommands(t, "Set up an existing group"), `ssh "$HOST" "`)
	restart, _, _ = strings.Cut(restart, `"`)
	for _, h := range l.hosts {
		l.awaitInSync(t, l.groupState(t, h).master)
		sh(t, h, "sentinelctl", "roll", masterName, "--host", h.addr, "--exec", restart)
	}
	poll.For(t, "doctor recognizes the setup", func(ctx context.Context) error {
		if out := check(ctx); !strings.Contains(out, passed) {
			return fmt.Errorf("it prints:\n%s", out)
		}
		return nil
	})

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
}
