package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestPlannedMovesSkipReplicaThatCannotServeClients checks that no planned move promotes a replica that
// cannot serve the clients, except for a switchover that an operator requests.
func TestPlannedMovesSkipReplicaThatCannotServeClients(t *testing.T) {
	tier.Extended(t)
	s := newGroupInZones(t)
	a, b, c := s.Servers[0], s.Servers[1], s.Servers[2]
	s.must(a.Client.Set(t.Context(), "large", strings.Repeat("x", 4<<20), 0).Err())
	s.waitSettled(a)
	s.configure(b, "maxmemory", "3mb", "replica-priority", "10")
	s.configure(c, "min-replicas-to-write", "3")
	const full = "has maxmemory 3.0 MiB, so it would reject writes (OOM)"

	s.start("set", "m", "home-zone=b", "failback-after-milliseconds=1000").expectExit(0)
	s.eventually("the failback reports why it waits", waitLimit, func(context.Context) error {
		status := s.start("status")
		_ = status.Wait() // The exit code depends on the other findings.
		if out := status.stdout.String(); !strings.Contains(out, "cannot fail back, because promoting "+b.At) {
			return errors.New(out)
		}
		return nil
	})
	s.start("explain", "m").expectExit(0, full, "min-replicas-to-write 3 and would have 2 replicas")
	s.start("host", "drain", "127.0.0.1").expectExit(4, full, "sentinelctl switchover m --to "+b.At)
	s.start("zone", "drain", "a", "--dry-run").expectExit(4, full)
	s.start("roll", "m", "--host", "127.0.0.1", "--exec", "false").expectExit(4, "would harm clients")
	s.start("drill", "m").expectExit(4, full)
	s.start("switchover", "m", "--dry-run").expectExit(0, "promoting "+b.At+" harms clients", full)

	s.configure(c, "min-replicas-to-write", "0")
	s.must(a.Client.Do(t.Context(), "ACL", "SETUSER", "app", "on", ">hush", "~*", "+@all").Err())
	s.start("switchover", "m", "--to", c.At, "--dry-run").expectExit(0, "would reject ACL users", ": app")
	s.must(a.Client.Do(t.Context(), "ACL", "DELUSER", "app").Err())

	s.start("switchover", "m", "--dry-run").expectExit(0, "would make "+c.At)
	s.start("host", "drain", "127.0.0.1", "--dry-run").expectExit(0, "master moves to "+c.At)
	s.start("roll", "m", "--host", "127.0.0.1", "--exec", "false", "--dry-run").expectExit(0, "to "+c.At)
	s.checkSwitchCount(0)

	s.configure(b, "maxmemory", "0")
	s.waitSettled(b)
}

// TestRollSkipsSuccessorRestartedWithLowMaxmemory restarts the planned successor with a maxmemory that
// is too low.
func TestRollSkipsSuccessorRestartedWithLowMaxmemory(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", groupOptions{replicas: 2, downAfter: steady.downAfter})
	a, b, c := s.Servers[0], s.Servers[1], s.Servers[2]
	s.must(a.Client.Set(t.Context(), "large", strings.Repeat("x", 4<<20), 0).Err())
	s.configureInFile(b, "replica-priority", "10")
	s.configureInFile(b, "maxmemory", "3mb")
	s.configure(b, "maxmemory", "0")
	s.waitUptime()
	restart := s.serviceManager("$HOST:$PORT", func(at string) error {
		v := map[string]*server{a.At: a, b.At: b, c.At: c}[at]
		return errors.Join(v.Stop(), v.Start(t.Context()))
	})
	s.start("roll", "m", "--return", "--exec", restart).
		expectExit(0, "promoting "+b.At+" would harm clients", "switching m over to "+c.At)
	s.waitSettled(a)
}
