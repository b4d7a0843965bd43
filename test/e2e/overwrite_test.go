package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// newSlowResyncGroup returns a settled group with one replica, and Redis's default delay of a full resync.
func (l *testLab) newSlowResyncGroup(name string, config ...string) (s *group, master, replica *server) {
	l.t.Helper()
	s = l.newGroup(name, groupOptions{replicas: 1, config: config})
	for _, v := range s.Servers {
		s.configureInFile(v, "repl-diskless-sync-delay", "5")
	}
	return s, s.Servers[0], s.Servers[1]
}

// writeKeys writes keys to the master, and waits until its replica has them.
func (s *group) writeKeys(master *server, prefix string, keys int, ttl time.Duration) {
	s.t.Helper()
	ctx, p := s.t.Context(), master.Client.Pipeline()
	for i := range keys {
		p.Set(ctx, fmt.Sprint(prefix, i), i, ttl)
	}
	p.Do(ctx, "WAIT", 1, 2000)
	_, err := p.Exec(ctx)
	s.must(err)
}

func TestReplicaInMaintenanceKeepsLastCopyOfData(t *testing.T) {
	tier.Extended(t)
	s, master, replica := newLab(t).newSlowResyncGroup("maintenance")
	s.writeKeys(master, "old:", quarantinedKeys-1, 0)
	s.sentinelctl("maintenance", "start", replica.At, "--force")
	s.must(master.Kill())
	s.must(master.Restart(t.Context()))
	s.waitQuarantined(replica)
}

func TestFunctionLibrariesSurviveARestart(t *testing.T) {
	tier.Extended(t)
	s, master, replica := newLab(t).newSlowResyncGroup("functions")
	ctx := t.Context()
	const library = "#!lua name=limits\nredis.register_function('hit', function() return 1 end)"
	p := master.Client.Pipeline()
	p.FunctionLoad(ctx, library)
	p.FlushAll(ctx)
	p.Do(ctx, "WAIT", 1, 2000)
	_, err := p.Exec(ctx)
	s.must(errors.Join(err, master.Kill()))
	s.must(master.Restart(ctx))
	s.waitSettled(replica)
	s.must(replica.Client.FCall(ctx, "hit", nil).Err())
}

func TestDataFromRepairedAOFIsNotOverwritten(t *testing.T) {
	tier.Extended(t)
	s, master, replica := newLab(t).newSlowResyncGroup("repaired", "appendonly yes", "appendfsync always")
	ctx := t.Context()
	s.writeKeys(master, "old:", quarantinedKeys-1, 0)
	files, err := filepath.Glob(filepath.Join(master.Dir(), "appendonlydir", "*.incr.aof"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got the files %v, %v; want one", files, err)
	}
	beforeFlush, err := os.Stat(files[0])
	s.must(errors.Join(err, master.Client.FlushAll(ctx).Err()))
	s.eventually("the replica is empty", waitLimit, func(ctx context.Context) error {
		if keys, err := replica.Client.DBSize(ctx).Result(); err != nil || keys > 0 {
			return fmt.Errorf("it has %d keys, %w", keys, err)
		}
		return nil
	})
	s.must(master.Kill())
	s.waitNewMaster(master)

	s.must(os.Truncate(files[0], beforeFlush.Size()))
	s.must(master.Restart(ctx))
	first := s.waitFinding("quarantined", master.At, "its AOF has brought back keys").GetCommands()[0]
	if !strings.Contains(first, "--force --to "+master.At) {
		t.Fatalf("the first command is %q, want one that makes the repaired instance the master", first)
	}
	s.runAndConfirm(first, "replaces the data of the current master")
	s.waitRecovered(master, quarantinedKeys)
}

// The replica's old RDB file has expired and live keys, and the empty master rejects writes without a replica.
func TestCacheRecoversFromARebootOfBothHosts(t *testing.T) {
	tier.LongOnly(t)
	s, master, replica := newLab(t).newSlowResyncGroup("cache")
	ctx := t.Context()
	s.writeKeys(master, "short:", 1000, 5*time.Second)
	s.writeKeys(master, "long:", 1000, time.Hour)
	s.must(replica.Client.Save(ctx).Err())
	for _, v := range s.Servers {
		s.configureInFile(v, "min-replicas-to-write", "1")
	}
	s.must(errors.Join(replica.Kill(), master.Kill()))
	s.must(master.Restart(ctx))
	s.sleep(12 * time.Second) // longer than the restart guard's usual window
	s.must(replica.Restart(ctx))
	s.eventually("the cache accepts writes", 10*time.Second, func(ctx context.Context) error {
		return replica.Client.Set(ctx, "probe", 1, 0).Err()
	})
	s.must(replica.Client.Get(ctx, "long:1").Err())
}
