package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// These are directories in E2E_SERVERS.
const (
	redis6  = "bullseye-redis"
	redis8  = "trixie-redis"
	valkey8 = "trixie-valkey"
	valkey9 = "sid-valkey"
)

// serverPath returns the path of one of the servers that "make test-servers" provides.
func serverPath(t *testing.T, name string) string {
	dir := os.Getenv("E2E_SERVERS")
	if dir == "" {
		tier.Elsewhere(t, "needs Redis and Valkey; run make test-servers")
	}
	return filepath.Join(dir, name, "redis-server")
}

// newMixedGroup starts and monitors a master and a replica that run the given programs.
func (l *testLab) newMixedGroup(name, masterPath, replicaPath string) *group {
	s := l.emptyGroup(name)
	master := s.add(launcher.RedisOptions{Name: name + "-0", Binary: masterPath})
	s.add(launcher.RedisOptions{Name: name + "-1", Binary: replicaPath, ReplicaOf: master.At})
	s.monitor(l.Nodes[0], steady)
	s.waitSettled(master)
	return s
}

// Both servers report redis_version 7.2.4.
func TestReleasesOfValkeyAreCompared(t *testing.T) {
	older, newer := serverPath(t, valkey8), serverPath(t, valkey9)
	l := newLab(t)
	l.newMixedGroup("older", newer, older)
	l.newMixedGroup("newer", older, newer)
	d, _ := l.doctor(l.leader())
	if !d.hasFinding("version_older", "runs Valkey 8.", "the master runs Valkey 9.") ||
		!d.hasFinding("version_mixed", "runs Valkey 9.", "the master runs Valkey 8.") {
		t.Errorf("got %+v; want version_older and version_mixed with the versions of Valkey", d)
	}
}

func TestReleasesWithIncompatibleFormatsAreRefused(t *testing.T) {
	const incompatible = "RDB formats are incompatible"
	redisPath, valkeyPath := serverPath(t, redis8), serverPath(t, valkey9)
	l := newLab(t)
	redis, valkey := l.newMixedGroup("redis", redisPath, redisPath), l.newMixedGroup("valkey", valkeyPath, valkeyPath)
	mixed := l.newMixedGroup("mixed", serverPath(t, valkey8), redisPath)

	valkey.startRestore(redis.backUpData().Path).expectExit(exit.Refused, incompatible, "group that runs Redis 8.")
	redis.startRestore(valkey.backUpData().Path).expectExit(exit.Refused, incompatible, "group that runs Valkey 9.")
	mixed.startRestore(mixed.backUpData("--from", mixed.Servers[0].At).Path).
		expectExit(exit.Refused, incompatible, "replica that runs Valkey 8.")

	replica := redis.Servers[1]
	command := l.serviceManager("$HOST:$PORT", func(string) error {
		replica.SetProgram(valkeyPath)
		return errors.Join(replica.Stop(), os.Remove(filepath.Join(replica.Dir(), "dump.rdb")),
			replica.Start(t.Context()))
	})
	l.start("roll", redis.Name, "--force", "--exec", command).
		expectExit(5, "came back with Valkey 9.", incompatible)
}

// Redis 6 does not report the position of its RDB file, and the key counts are equal.
func TestReleasesWithoutPositionLoseNoUpdatesInAQuickRestart(t *testing.T) {
	path := serverPath(t, redis6)
	s, ctx := newLab(t).newMixedGroup("older-file", path, path), t.Context()
	master, replica := s.Servers[0], s.Servers[1]
	s.configureInFile(master, "save", "900 1", "repl-diskless-sync", "yes", "repl-diskless-sync-delay", "5")
	s.writeKeys(master, "key:", 1000, 0)
	s.must(master.Client.Save(ctx).Err())
	s.must(master.Client.Set(ctx, "key:0", "updated", 0).Err())
	s.waitCaughtUp(master, replica)

	s.must(master.Kill())
	s.must(master.Restart(ctx))
	s.waitSettled(replica)
	if got, err := master.Client.Get(ctx, "key:0").Result(); got != "updated" {
		t.Errorf("got %q, %v from the old master; want the update", got, err)
	}
}
