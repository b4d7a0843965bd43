package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestQuarantineEndsWhenKeysExpire quarantines the replica of a cache. Every node reports why its live keys
// cannot be counted. After the fixes, the quarantine ends, but not before the last key in any database has expired.
func TestQuarantineEndsWhenKeysExpire(t *testing.T) {
	tier.Extended(t)
	l, ctx := newLab(t), t.Context()
	s := l.newServers("expiry", groupOptions{replicas: 1})
	master, kept := s.Servers[0], s.Servers[1]
	s.configure(kept, "replica-priority", "0")
	s.configureInFile(master, "repl-diskless-sync-delay", "5")
	s.monitor(l.Nodes[0], groupOptions{})
	s.waitSettled(master)
	s.configure(kept, "replica-serve-stale-data", "no")

	// The third count begins after 20 s, when only database 7 has a live key.
	lastExpiry := time.Now().Add(27 * time.Second)
	_, err := master.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.FlushAll(ctx)
		p.Select(ctx, 7)
		p.Do(ctx, "PSETEX", "last", time.Until(lastExpiry).Milliseconds(), "value")
		p.Select(ctx, 0)
		for i := range quarantinedKeys - 1 {
			p.Set(ctx, fmt.Sprint("old:", i), i, 15*time.Second)
		}
		p.Do(ctx, "WAIT", 1, 2000)
		return nil
	})
	s.must(errors.Join(err, master.Kill()))
	s.must(master.Restart(ctx))
	s.waitFinding("quarantined", kept.At, "replica-serve-stale-data is no", "CONFIG SET replica-serve-stale-data yes")
	s.configure(master, "repl-diskless-sync-delay", "0")

	s.must(kept.Client.Do(ctx, "ACL", "SETUSER", "default", "-scan", "-select").Err())
	s.configure(kept, "replica-serve-stale-data", "yes")
	s.waitFinding("quarantined", kept.At, "ACL permission for SCAN or SELECT", "ACL SETUSER default +scan +select")
	s.must(kept.Client.Do(ctx, "ACL", "SETUSER", "default", "+scan", "+select").Err())

	s.eventually("the quarantine ends", time.Until(lastExpiry)+2*waitLimit, func(context.Context) error {
		if events := formatEvents(s.events(s.Name)); !strings.Contains(events, "its extra keys have expired") {
			return fmt.Errorf("the events are:%s", events)
		}
		return nil
	})
	if left := time.Until(lastExpiry); left > 0 {
		t.Errorf("the quarantine ended %v before the last key expired", left)
	}
	s.waitRecovered(master, 0)
}
