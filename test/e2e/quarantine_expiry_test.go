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
	tier.LongOnly(t)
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

// TestReleasesWithExpiringFields quarantines a replica that has only hashes with expiring fields. The quarantine lasts
// while the last field is live, and while the nodes may not read the keys.
func TestReleasesWithExpiringFields(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	for _, release := range []string{redis8, valkey9} {
		t.Run(release, func(t *testing.T) { quarantineExpiringFields(t, serverPath(t, release)) })
	}
}

func quarantineExpiringFields(t *testing.T, path string) {
	s, ctx := newLab(t).newMixedGroup("field-expiry", path, path), t.Context()
	master, kept := s.Servers[0], s.Servers[1]
	s.configure(kept, "replica-priority", "0")
	s.configureInFile(master, "repl-diskless-sync-delay", "5")

	// The second count begins after 10 s, when only one field of a large hash is live.
	lastExpiry := time.Now().Add(17 * time.Second)
	_, err := master.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.FlushAll(ctx)
		for i := range 3000 {
			p.HSet(ctx, "large", i, i)
			p.HExpire(ctx, "large", 6*time.Second, fmt.Sprint(i))
		}
		p.HPExpireAt(ctx, "large", lastExpiry, "7")
		p.HSet(ctx, "small", "a", 1)
		p.HExpire(ctx, "small", 6*time.Second, "a")
		p.Do(ctx, "WAIT", 1, 2000)
		return nil
	})
	s.must(errors.Join(err, master.Kill()))
	s.must(master.Restart(ctx))
	s.waitFinding("quarantined", kept.At)
	s.configure(master, "repl-diskless-sync-delay", "0")

	hasEnded := func() bool {
		return strings.Contains(formatEvents(s.events(s.Name)), "its extra keys have expired")
	}
	s.eventually("the last field expires", time.Until(lastExpiry)+waitLimit, func(ctx context.Context) error {
		if fields := kept.Client.HKeys(ctx, "large").Val(); len(fields) > 1 || time.Until(lastExpiry) > time.Second {
			return fmt.Errorf("%d fields are live", len(fields))
		}
		return kept.Client.Do(ctx, "ACL", "SETUSER", "default", "resetkeys").Err()
	})
	s.eventually("a count is denied", 2*waitLimit, func(ctx context.Context) error {
		if denials, err := kept.Client.ACLLog(ctx, 1).Result(); len(denials) == 0 {
			return errors.Join(err, errors.New("the ACL log is empty"))
		}
		return nil
	})
	if hasEnded() {
		t.Fatal("the quarantine ended without proof that all fields have expired")
	}
	s.must(kept.Client.Do(ctx, "ACL", "SETUSER", "default", "allkeys").Err())
	s.eventually("the quarantine ends", 2*waitLimit, func(context.Context) error {
		if !hasEnded() {
			return errors.New("no event reports its end")
		}
		return nil
	})
	s.waitRecovered(master, 0)
}

// TestReleasesWithFieldsThatExpireInARestart restarts a master from its AOF after 2,000 hashes have lost their last
// field. The replica cannot be promoted, and still counts those hashes. It must not stay quarantined for them.
func TestReleasesWithFieldsThatExpireInARestart(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	for _, release := range []string{redis8, valkey9} {
		t.Run(release, func(t *testing.T) { expireFieldsInRestart(t, serverPath(t, release)) })
	}
}

func expireFieldsInRestart(t *testing.T, path string) {
	s, ctx := newLab(t).newMixedGroup("restart-expiry", path, path), t.Context()
	master, replica := s.Servers[0], s.Servers[1]
	s.configure(replica, "replica-priority", "0")
	s.configureInFile(master, "appendonly", "yes", "repl-diskless-sync-delay", "5")
	s.writeKeys(master, "lasting:", 1000, 0)
	s.waitInfo(master, waitLimit, "persistence", "aof_rewrite_in_progress", "0")
	s.waitDataKnown(master) // An AOF counts as outdated if the nodes last saw it turned off.

	expiry := time.Now().Add(3 * time.Second)
	_, err := master.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for i := range 2000 {
			p.HSet(ctx, fmt.Sprint("hash:", i), "field", i)
			p.HPExpireAt(ctx, fmt.Sprint("hash:", i), expiry, "field")
		}
		p.Do(ctx, "WAIT", 1, 2000)
		return nil
	})
	s.must(errors.Join(err, master.Stop()))
	s.eventually("the fields expire", waitLimit, func(ctx context.Context) error {
		if fields, err := replica.Client.HKeys(ctx, "hash:0").Result(); err != nil || len(fields) > 0 {
			return errors.Join(err, fmt.Errorf("the fields %q are live", fields))
		}
		return nil
	})
	s.must(master.Restart(ctx))
	s.eventually("the replica resyncs", 2*waitLimit, func(ctx context.Context) error {
		want := master.Client.DBSize(ctx).Val()
		if got, err := replica.Client.DBSize(ctx).Result(); err != nil || got != want || want >= 2000 {
			return errors.Join(err, fmt.Errorf("the replica has %d keys, and the master %d", got, want))
		}
		return nil
	})
	s.waitSettled(master)
	s.waitFindingGone("quarantined")
}
