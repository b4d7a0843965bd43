package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestManualFailoverAcrossZones kills a master whose replicas are all in other zones, and restarts it
// empty. Its resyncs have no delay, so only detached replicas can keep their data.
func TestManualFailoverAcrossZones(t *testing.T) {
	tier.Extended(t)
	ctx, s := t.Context(), newGroupInZones(t)
	a, c := s.Servers[0], s.Servers[2]
	var pairs []any
	for i := range quarantinedKeys {
		pairs = append(pairs, fmt.Sprint("key:", i), i)
	}
	s.must(a.Client.FlushDB(ctx).Err())
	s.must(a.Client.MSet(ctx, pairs...).Err())
	s.must(a.Client.Wait(ctx, 2, waitLimit).Err())
	s.configure(a, "repl-diskless-sync-delay", "0")
	s.must(a.Client.ConfigRewrite(ctx).Err())
	s.start("set", "m", "home-zone=c", "down-after-milliseconds=1000").expectExit(0)
	s.waitSettled(a)
	s.start("explain", "m").expectExit(0, c.At+" (c)", "is not in the home zone")
	s.start("explain", "--without-zone", "a").expectExit(0, "2 of 3 voters", "fails over to "+c.At)
	s.start("explain", "m", "--without-zone", "b").expectExit(0, "stays at "+a.At)
	s.start("explain", "--without-zone", "d").expectExit(4, "the zones are a, b, c")

	s.start("set", "m", "cross-zone-failover=manual").expectExit(0)
	s.start("explain", "--without-zone", "a").expectExit(5, "cross-zone-failover is manual")
	s.must(a.Kill())
	f := s.waitFinding("master_down", "promoting "+c.At+" would lose")
	s.eventually("the replicas are detached", waitLimit, func(ctx context.Context) error {
		for _, v := range s.Servers[1:] {
			if role, err := v.Role(ctx); !strings.HasPrefix(role, "slave 127.0.0.1:1 ") {
				return fmt.Errorf("%s reports %q, %w", v.Name(), role, err)
			}
		}
		return nil
	})
	s.eventually("the replicas are shown as detached", waitLimit, func(context.Context) error {
		if out := s.start("replicas", "m").expectExit(0).stdout.String(); !strings.Contains(out, "detached") {
			return fmt.Errorf("got:\n%s", out)
		}
		return nil
	})
	s.must(a.Restart(ctx))
	for _, v := range s.Servers[1:] {
		s.waitQuarantined(v)
	}
	s.checkSwitchCount(0)

	s.runAndConfirm(f.GetCommands()[0], "replaces the data of the current master")
	s.waitSettled(c)
	if keys, err := a.Client.DBSize(ctx).Result(); keys != quarantinedKeys {
		t.Errorf("the former master has %d keys, %v; want %d", keys, err, quarantinedKeys)
	}
}

// TestZoneDrainWithManualFailover drains the master's zone, although no replica elsewhere is a member of the
// in-sync set or could be promoted automatically.
func TestZoneDrainWithManualFailover(t *testing.T) {
	tier.Extended(t)
	s := newGroupInZones(t)
	a, b := s.Servers[0], s.Servers[1]
	s.start("zone", "set", "b", "127.0.0.2", "127.0.0.3").expectExit(0)
	s.configure(b, "replica-priority", "10")
	s.start("set", "m", "sync-replication=on").expectExit(0)
	s.start("set", "m", "cross-zone-failover=manual").expectExit(0)
	s.start("host", "drain", "127.0.0.1").expectExit(4, "is eligible for promotion")
	s.start("zone", "drain", "a").expectExit(0, "master moves to "+b.At)
	s.start("zone", "undrain", "a", "--wait").expectExit(0, a.At)
	s.start("drill", "m", "--yes", "--no-save").expectExit(0)
}
