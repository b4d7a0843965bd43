package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// steady is a master with one replica and a down-after that is long enough to avoid failovers on a
// busy machine.
var steady = groupOptions{replicas: 1, downAfter: 10 * time.Second}

// TestGroupIncidentsAreReportedAndFixedByPrintedCommands checks that the cluster detects each incident
// automatically, that all user interfaces report it consistently, and that the printed commands fix it.
func TestGroupIncidentsAreReportedAndFixedByPrintedCommands(t *testing.T) {
	tier.LongOnly(t)
	l, turn := newLab(t), parallelLimiter(6)
	for name, incident := range map[string]func(*testLab){
		"dead master without persistence":     deadWithoutPersistence,
		"dead master with its data on disk":   deadWithDisk,
		"dead master with an outdated RDB":    deadWithOldRDB,
		"dead master and a diverged replica":  deadWithDivergedReplica,
		"paused master dies":                  pausedMasterDies,
		"client writes to a former master":    writesToFormerMaster,
		"full resyncs never finish":           resyncsNeverFinish,
		"full resyncs time out":               resyncsTimeOut,
		"writable replica hides its settings": writableReplicaHidesSettings,
		"Sentinel has a password":             sentinelWithPassword,
		"command blocks each master":          commandBlocksMasters,
		"Sentinel knows the former master":    forgottenSentinel,
		"held master is empty":                heldMasterIsEmpty,
		"replica denies a command":            replicaDeniesCommand,
		"replica has no persistence":          replicaWithoutPersistence,
		"master needs a replica that is gone": masterNeedsReplica,
		"quorum is above the voters":          quorumAboveVoters,
		"master reaches maxmemory":            masterIsFull,
		"replica has keys of its own":         replicaHasOwnKeys,
		"every replica has priority 0":        allPrioritiesZero,
		"broken replica and priority 0":       brokenReplicaAndPriorityZero,
	} {
		t.Run(name, func(t *testing.T) {
			turn(t)
			incident(l.in(t))
		})
	}
}

func (s *group) configure(v *server, setting ...string) {
	s.t.Helper()
	for i := 0; i < len(setting); i += 2 {
		s.must(v.Client.ConfigSet(s.t.Context(), setting[i], setting[i+1]).Err())
	}
}

// configureInFile is like [group.configure], but the settings survive a restart.
func (s *group) configureInFile(v *server, setting ...string) {
	s.t.Helper()
	s.configure(v, setting...)
	s.must(v.Client.ConfigRewrite(s.t.Context()).Err())
}

// waitSetting waits until a server has a value for a setting.
func (s *group) waitSetting(v *server, name, want string) {
	s.t.Helper()
	s.eventually(v.Name()+" has "+name+" "+want, waitLimit, func(ctx context.Context) error {
		if got, err := v.Client.ConfigGet(ctx, name).Result(); err != nil || got[name] != want {
			return fmt.Errorf("got %v, %w", got, err)
		}
		return nil
	})
}

// repeat calls do in a goroutine, with a pause between calls, until stop is called or the test
// ends.
func (l *testLab) repeat(every time.Duration, do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var client sync.WaitGroup
	client.Go(func() {
		for ; ctx.Err() == nil; wait.Sleep(ctx, every) {
			do(ctx)
		}
	})
	return func() {
		cancel()
		client.Wait()
	}
}

func deadWithoutPersistence(l *testLab) {
	s := l.newGroup("no-disk", groupOptions{replicas: 1, config: []string{"replica-priority 0"}})
	// Before Redis 7, INFO does not distinguish a full resync from a save.
	s.waitNoPersistenceKnown()
	l.must(s.Servers[0].Kill())
	s.resolve(s.waitFindingShown("master_down", "do not start Redis on "+s.Servers[0].At, "priority"))
	s.checkHasKey(s.waitNewMaster(s.Servers[0]), "key")
}

func deadWithDisk(l *testLab) {
	s := l.newGroup("disk",
		groupOptions{replicas: 1, config: []string{"replica-priority 0", "appendonly yes", "appendfsync always"}})
	l.must(s.Servers[0].Kill())
	s.runCommands(s.waitFindingShown("master_down", "start Redis on "+s.Servers[0].At+" first", "most recent data",
		s.Servers[1].At))
	l.must(s.Servers[0].Start(l.t.Context()))
	s.waitFindingGone("master_down")
	s.checkHasKey(s.Servers[0], "key")
}

// The master dies right after a write, so its last INFO usually shows no unsaved changes.
func deadWithOldRDB(l *testLab) {
	s := l.newServers("old-rdb", groupOptions{replicas: 1, config: []string{"replica-priority 0", "save 3600 1"}})
	ctx, master := l.t.Context(), s.Servers[0]
	s.save(master)
	s.monitor(l.Nodes[0], groupOptions{})
	s.waitSettled(master)
	l.must(master.Client.Set(ctx, "newer", "x", 0).Err())
	l.eventually("the replica has the write", waitLimit, func(ctx context.Context) error {
		return s.Servers[1].Client.Get(ctx, "newer").Err()
	})
	l.must(master.Kill())
	s.resolve(s.waitFinding("master_down", "only if it saved its data on shutdown", "back to 0 and run CONFIG REWRITE"))
	next := s.waitNewMaster(master)
	l.must(master.Start(ctx))
	s.waitSettled(next)
	s.checkHasKey(next, "newer")
	s.checkHasKey(master, "newer")
	s.configureInFile(next, "replica-priority", "0") // the last step of the advice
	l.crashAndStart(next.Process)
	s.waitSetting(next, "replica-priority", "0")
}

// newDivergedGroup starts a group whose master has an outdated RDB file and whose replicas have
// priority 0. The first replica is disconnected, and has its own replication history with the key
// "only-here".
func (l *testLab) newDivergedGroup(name string, replicas int) *group {
	s := l.newServers(name, groupOptions{replicas: replicas, config: []string{"replica-priority 0", "save 3600 1"}})
	ctx, master, replica := l.t.Context(), s.Servers[0], s.Servers[1]
	s.save(master)
	l.must(master.Client.Set(ctx, "newer", "x", 0).Err())
	s.monitor(l.Nodes[0], groupOptions{})
	s.waitSettled(master)
	s.setOption("quarantine", &sentinelv1.MasterOptions{Quarantine: new(false)})
	s.configure(replica, "masterauth", "wrong")
	// Redis runs a short pipeline without interruption, so the nodes never see a second master.
	pipeline := replica.Client.Pipeline()
	pipeline.Do(ctx, "REPLICAOF", "NO", "ONE")
	pipeline.Set(ctx, "only-here", "x", 0)
	pipeline.Do(ctx, "REPLICAOF", "127.0.0.1", master.Port())
	_, err := pipeline.Exec(ctx)
	l.must(err)
	return s
}

func deadWithDivergedReplica(l *testLab) {
	s := l.newDivergedGroup("diverged", 1)
	replica := s.Servers[1]
	l.must(s.Servers[0].Kill())
	backup := s.restoreBackup(s.waitFinding("master_down", "back up "+replica.At+" first"), replica)
	s.checkHasKey(backup, "only-here")
}

// restoreBackup runs the commands of a finding, which must make v save an RDB file. It returns a
// new server that has loaded a copy of the file.
func (s *group) restoreBackup(f *sentinelv1.Finding, v *server) *server {
	s.t.Helper()
	file := filepath.Join(v.Dir(), "dump.rdb")
	s.must(os.RemoveAll(file))
	s.runCommands(f)
	var data []byte
	s.eventually(v.Name()+" has saved its data", waitLimit, func(context.Context) (err error) {
		data, err = os.ReadFile(file)
		return err
	})
	name := s.Name + "-backup"
	backup := s.emptyGroup(name).add(launcher.RedisOptions{Name: name})
	s.must(os.WriteFile(filepath.Join(backup.Dir(), "dump.rdb"), data, 0o600))
	s.crashAndStart(backup.Process)
	s.eventually("the backup is loaded", waitLimit, func(ctx context.Context) error {
		return backup.Client.DBSize(ctx).Err()
	})
	return backup
}

func pausedMasterDies(l *testLab) {
	s := l.newGroup("$(touch${IFS}x)", groupOptions{replicas: 1})
	s.sentinelctl("pause", s.Name, "--reason", "disks")
	l.must(s.Servers[0].Kill())
	s.resolve(s.waitFindingShown("master_down", "then fails over to "+s.Servers[1].At+" immediately"))
	s.waitSettled(s.Servers[1])
}

func writesToFormerMaster(l *testLab) {
	s := l.newGroup("writable", steady)
	former, master := s.Servers[0], s.Servers[1]
	s.configureInFile(former, "replica-read-only", "no")
	s.sentinelctl("switchover", s.Name, "--to", s.Servers[1].At)
	s.waitSettled(master)
	stray := l.client(former.At, "")
	l.must(stray.Do(l.t.Context(), "CLIENT", "SETNAME", "billing").Err())
	l.must(stray.Set(l.t.Context(), "only-here", "secret", 0).Err())
	f := s.waitFindingShown("replica_written", former.At, "127.0.0.1 billing (SET)")
	s.resolve(f)
	s.checkHasKey(master, "only-here")
	if err := stray.Set(l.t.Context(), "more", "x", 0).Err(); err == nil {
		l.t.Error("the former master still accepts writes")
	}
	s.survivesRestart(f)
}

// hideSettings denies CONFIG GET to the user of the nodes, like the ACL that Redis documents for
// Sentinel.
func (s *group) hideSettings(v *server) {
	s.t.Helper()
	s.must(v.Client.Do(s.t.Context(), "ACL", "SETUSER", "default", "-config", "+config|rewrite", "+config|set").Err())
}

func writableReplicaHidesSettings(l *testLab) {
	s := l.newMisconfiguredGroup("hidden", func(s *group, _, replica *server) {
		s.configureInFile(replica, "replica-read-only", "no")
		s.hideSettings(replica)
	})
	s.waitFindingGone("not_examined")
	l.must(l.client(s.Servers[1].At, "").Set(l.t.Context(), "only-here", "x", 0).Err())
	s.resolve(s.waitFindingShown("replica_written", s.Servers[1].At, "127.0.0.1 (SET)"))
	s.checkHasKey(s.Servers[0], "only-here")
	l.crashAndStart(s.Servers[1].Process)
	s.waitSettled(s.Servers[0])
	if err := l.client(s.Servers[1].At, "").Set(l.t.Context(), "more", "x", 0).Err(); !redis.HasErrorPrefix(err,
		"READONLY") {
		l.t.Errorf("after a restart, a write to the replica returns %v; want READONLY", err)
	}
}

// replicaHasOwnKeys writes a key to a replica and makes the replica read-only again before the group
// is monitored. The group has a password, so the first suggested command prompts for it.
func replicaHasOwnKeys(l *testLab) {
	o := steady
	o.password = "hush"
	s := l.newServers("own-keys", o)
	s.configure(s.Servers[1], "replica-read-only", "no")
	l.must(s.Servers[1].Client.Set(l.t.Context(), "only-here", "x", 0).Err())
	s.configure(s.Servers[1], "replica-read-only", "yes")
	s.monitor(l.Nodes[0], o)
	f := s.waitFindingShown("replica_written", "1 key more than the master")
	ctx, cancel := context.WithTimeout(l.t.Context(), waitLimit)
	defer cancel()
	l.must(s.atTerminal(ctx, f.GetCommands()[0], "Redis password:", "hush\n"))
	s.checkHasKey(s.Servers[0], "only-here")
	s.waitFindingGone("replica_written")
}

func resyncsNeverFinish(l *testLab) {
	s := l.newGroup("copies", steady)
	master, replica := s.Servers[0], s.Servers[1]
	s.breakReplication(replica)
	s.configure(master, "repl-backlog-size", "16kb", "client-output-buffer-limit", "replica 256kb 0 0",
		"rdb-key-save-delay", "999000")
	big := strings.Repeat("x", 100_000)
	for _, key := range []string{"a", "b", "c"} { // Each key takes a second to transfer.
		l.must(master.Client.Set(l.t.Context(), key, big, 0).Err())
	}
	defer l.repeat(100*time.Millisecond, func(ctx context.Context) { master.Client.Set(ctx, "a", big, 0) })()
	s.hideSettings(master)
	s.restoreReplication(replica)
	s.runCommands(s.waitFindingShown("copies_repeat", "full resyncs since", replica.At,
		"not allowed to read the master's limits"))
	f := s.waitFindingShown("copies_repeat", "full resyncs since", replica.At,
		"client-output-buffer-limit of 262144 bytes")
	s.resolve(f)
	s.waitSettled(master)
	s.survivesRestart(f)
}

func resyncsTimeOut(l *testLab) {
	s := l.newGroup("timeout", steady)
	master, replica := s.Servers[0], s.Servers[1]
	s.breakReplication(replica)
	s.configure(master, "repl-backlog-size", "16kb", "repl-diskless-sync", "yes", "rdb-key-save-delay", "999000")
	s.configureInFile(replica, "repl-timeout", "1")
	// Each key takes a second to save, and nothing is sent before the last.
	for _, key := range []string{"a", "b", "c", "d"} {
		l.must(master.Client.Set(l.t.Context(), key, strings.Repeat("x", 100_000), 0).Err())
	}
	s.restoreReplication(replica)
	f := s.waitFindingShown("copies_repeat", "full resyncs since", "repl-timeout of "+replica.At+" is 1s")
	s.resolve(f)
	s.waitSettled(master)
	s.survivesRestart(f)
}

func commandBlocksMasters(l *testLab) {
	s := l.newGroup("blocked", groupOptions{replicas: 1})
	// The script stops when its process is frozen, so it takes no CPU from other tests.
	const script = "local t = redis.call('TIME')[1]; while redis.call('TIME')[1] - t < 2 do end; return ARGV[1]"
	master := s.Servers[0]
	for range 3 {
		c := l.client(master.At, "")
		l.must(c.Do(l.t.Context(), "CLIENT", "SETNAME", "report").Err())
		begun, cancel := context.WithTimeout(l.t.Context(), 300*time.Millisecond)
		c.Eval(begun, script, []string{"orders"}, "a-value")
		cancel()
		l.must(master.Freeze())
		next := s.waitNewMaster(master)
		l.must(master.Thaw())
		s.waitSettled(next)
		master = next
	}
	f := s.waitFindingShown("failovers_repeat", "accepted connections but did not respond",
		`EVAL "orders" from client 127.0.0.1:`, "report took")
	if containsAny(f.String(), "a-value", "redis.call") {
		l.t.Errorf("the finding reveals a value of the command: %v", f)
	}
	s.resolve(f)
}

// TestSwitchoverToReplicaWithLessMaxmemoryIsReported has its own cluster, because it changes the leader.
func TestSwitchoverToReplicaWithLessMaxmemoryIsReported(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newGroup("smaller", steady)
	small := s.Servers[1]
	s.configureInFile(small, "maxmemory", "4mb", "maxmemory-policy", "allkeys-lru")
	for _, args := range [][]string{{"explain", s.Name}, {"switchover", s.Name, "--dry-run"}} {
		s.eventually(args[0]+" warns", waitLimit, func(context.Context) error {
			if out := s.sentinelctl(args...); !strings.Contains(out, small.At+" has maxmemory 4.0 MiB") {
				return errors.New(out)
			}
			return nil
		})
	}
	s.sentinelctl("switchover", s.Name, "--to", s.Servers[1].At)
	s.waitSettled(small)
	c := l.client(small.At, "")
	n := 0
	defer l.repeat(20*time.Millisecond, func(ctx context.Context) {
		n++
		c.Set(ctx, fmt.Sprint("key", n%1000), strings.Repeat("x", 20_000), 0)
	})()
	s.waitFinding("master_smaller")
	l.must(s.Servers[0].Stop()) // Stopping the former master is the purpose of such a switchover.
	l.makeLeader(l.follower())
	s.waitFinding("instance_silent")
	f := s.waitFindingShown("master_smaller", small.At, "evicted", "allkeys-lru")
	s.resolve(f)
	s.survivesRestart(f)
}

func forgottenSentinel(l *testLab) { removeSentinel(l, "") }

func sentinelWithPassword(l *testLab) { removeSentinel(l, "hush") }

func removeSentinel(l *testLab, password string) {
	s := l.newGroup("guarded"+password, steady)
	s.sentinelctl("switchover", s.Name, "--to", s.Servers[1].At)
	s.waitSettled(s.Servers[1])
	s.waitFindingGone("not_examined")
	sentinel, err := l.stage.Sentinel(launcher.SentinelOptions{Config: []string{
		fmt.Sprintf("sentinel monitor old-name 127.0.0.1 %d 2", s.Servers[0].Port()),
		fmt.Sprintf("requirepass %q", password),
	}})
	l.must(err)
	l.must(sentinel.Start(l.t.Context()))
	began := time.Now()
	s.waitFinding("sentinels_active")
	if took := time.Since(began); took > 20*time.Second {
		l.t.Errorf("found after %v, want 20 s at most", took)
	}
	f := s.waitFindingShown("sentinels_active", sentinel.Addr())
	ctx, cancel := context.WithTimeout(l.t.Context(), waitLimit)
	defer cancel()
	shown, typed := "OK", "" // without a password, there is no prompt
	if password != "" {
		shown, typed = "password:", password+"\r"
	}
	l.must(s.atTerminal(ctx, f.GetCommands()[0], shown, typed))
	s.waitFindingGone("sentinels_active")
	l.crashAndStart(sentinel.Process)
	masters, err := l.client(sentinel.Addr(), password).Do(l.t.Context(), "SENTINEL", "MASTERS").Slice()
	if err != nil || len(masters) > 0 {
		l.t.Errorf("after a restart, the Sentinel monitors %v, %v; want no master", masters, err)
	}
}

// The only copy of the data is on a replica whose link is down, so redis-cli --rdb does not work.
func heldMasterIsEmpty(l *testLab) {
	s := l.newServers("held-empty", groupOptions{replicas: 1, config: []string{"replica-priority 0"}})
	ctx, master, replica := l.t.Context(), s.Servers[0], s.Servers[1]
	s.fill(master)
	s.monitor(l.Nodes[0], steady)
	s.waitSettled(master)
	s.setOption("quarantine", &sentinelv1.MasterOptions{Quarantine: new(false)})
	l.eventually("the replica has the keys", waitLimit, func(ctx context.Context) error {
		return checkFilled(ctx, replica)
	})
	l.must(master.Kill())
	l.must(replica.Client.Do(ctx, "REPLICAOF", "127.0.0.1", "0").Err())
	l.must(master.Start(ctx))
	adopt := "sentinelctl resume " + s.Name + " --adopt " + replica.At
	f := s.waitFinding("held", "When BGSAVE has finished on "+replica.At, "REPLICAOF NO ONE and CONFIG REWRITE", adopt)
	l.must(checkFilled(ctx, s.restoreBackup(f, replica)))
	l.must(replica.Client.Do(ctx, "REPLICAOF", "NO", "ONE").Err())
	l.must(replica.Client.ConfigRewrite(ctx).Err())
	s.sentinelctl("resume", s.Name, "--adopt", replica.At, "--yes")
	s.waitSettled(replica)
	l.eventually("the former master has the keys", waitLimit, func(ctx context.Context) error {
		return checkFilled(ctx, master)
	})
	// While the group is paused, only their configuration files give the instances their roles.
	s.sentinelctl("pause", s.Name)
	for _, v := range s.Servers {
		l.crashAndStart(v.Process)
	}
	l.eventually("the roles and the keys survive a restart", waitLimit, func(ctx context.Context) error {
		return errors.Join(s.Replicating(ctx, replica), checkFilled(ctx, master))
	})
}

// newMisconfiguredGroup starts a group, calls spoil, and only then monitors the group, so that the
// first health check finds the fault.
func (l *testLab) newMisconfiguredGroup(name string, misconfigure func(s *group, master, replica *server)) *group {
	s := l.newServers(name, steady)
	misconfigure(s, s.Servers[0], s.Servers[1])
	s.monitor(l.Nodes[0], steady)
	return s
}

func replicaDeniesCommand(l *testLab) {
	s := l.newMisconfiguredGroup("denies", func(_ *group, _, replica *server) {
		l.must(replica.Client.Do(l.t.Context(), "ACL", "SETUSER", "default", "-config", "+config|get",
			"+config|set").Err())
		l.must(replica.Client.Do(l.t.Context(), "ACL", "SETUSER", "admin", "on", ">hush", "+@all").Err())
		l.must(l.stage.Login(replica.At, "admin", "hush").ConfigRewrite(l.t.Context()).Err())
	})
	replica := s.Servers[1]
	s.resolve(s.waitFindingShown("command_denied", replica.At, "persist it with ACL SAVE or CONFIG REWRITE"))
	l.must(replica.Client.ConfigRewrite(l.t.Context()).Err())
	l.crashAndStart(replica.Process)
	l.eventually("the permission survives a restart", waitLimit, func(ctx context.Context) error {
		return replica.Client.ConfigRewrite(ctx).Err()
	})
}

func replicaWithoutPersistence(l *testLab) {
	s := l.newMisconfiguredGroup("unsaved", func(s *group, master, _ *server) {
		s.configure(master, "save", "3600 1 300 100")
	})
	f := s.waitFindingShown("persistence_missing", s.Servers[1].At)
	s.resolve(f)
	s.survivesRestart(f)
}

func allPrioritiesZero(l *testLab) {
	s := l.newMisconfiguredGroup("barred", func(s *group, _, replica *server) {
		s.configureInFile(replica, "replica-priority", "0")
	})
	f := s.waitFindingShown("no_promotable", "set replica-priority above 0 on "+s.Servers[1].At, "usually deliberate")
	s.resolve(f)
	s.survivesRestart(f)
}

func brokenReplicaAndPriorityZero(l *testLab) {
	s := l.newGroup("broken", groupOptions{downAfter: steady.downAfter})
	barred, broken := s.Servers[1], s.Servers[2]
	s.configureInFile(barred, "replica-priority", "0")
	s.configure(broken, "masterauth", "wrong")
	l.must(broken.Client.ConfigRewrite(l.t.Context()).Err())
	l.must(broken.Kill())
	l.must(os.RemoveAll(filepath.Join(broken.Dir(), "dump.rdb")))
	l.must(broken.Start(l.t.Context()))
	s.runCommands(s.waitFinding("no_promotable", "fix "+broken.At+" first", "last resort", barred.At))
	if got := barred.Client.ConfigGet(l.t.Context(), "replica-priority").Val()["replica-priority"]; got != "0" {
		l.t.Errorf("replica-priority is %q, want 0 as before", got)
	}
	s.configureInFile(broken, "masterauth", "")
	s.waitFindingGone("no_promotable")
	l.crashAndStart(broken.Process)
	l.crashAndStart(barred.Process)
	s.waitSettled(s.Servers[0])
	s.waitFindingGone("no_promotable")
	s.waitSetting(barred, "replica-priority", "0")
}

func masterNeedsReplica(l *testLab) {
	s := l.newGroup("needs", steady)
	s.configureInFile(s.Servers[0], "min-replicas-to-write", "1")
	l.must(s.Servers[1].Kill())
	s.resolve(s.waitFindingShown("min_replicas_unmet", s.Servers[0].At, "after a restart, also set it in redis.conf"))
	l.must(s.Servers[0].Client.Set(l.t.Context(), "key", "new", 0).Err())
	// The command gives up a protection, so it is deliberately temporary.
	l.crashAndStart(s.Servers[0].Process)
	s.waitSetting(s.Servers[0], "min-replicas-to-write", "1")
}

func quorumAboveVoters(l *testLab) {
	s := l.newGroup("four", steady)
	s.setOption("quorum", &sentinelv1.MasterOptions{Quorum: new(int32(4))})
	s.resolve(s.waitFindingShown("quorum_unreachable"))
}

func masterIsFull(l *testLab) {
	s := l.newMisconfiguredGroup("full", func(s *group, master, replica *server) {
		l.must(master.Client.SetRange(l.t.Context(), "big", 8<<20, "x").Err())
		s.configureInFile(master, "maxmemory", "4mb")
		s.configureInFile(replica, "maxmemory", "4mb")
	})
	s.waitFindingShown("master_full", s.Servers[0].At)
	// The first health check may have run before the replica was discovered.
	var f *sentinelv1.Finding
	l.eventually("the commands include the replica", waitLimit, func(context.Context) error {
		f = s.waitFinding("master_full")
		if !strings.Contains(strings.Join(f.GetCommands(), "\n"), fmt.Sprint("-p ", s.Servers[1].Port())) {
			return fmt.Errorf("got %q", f.GetCommands())
		}
		return nil
	})
	s.resolve(f)
	l.must(s.Servers[0].Client.Set(l.t.Context(), "key", "new", 0).Err())
	for _, v := range s.Servers {
		if got := v.Client.ConfigGet(l.t.Context(), "maxmemory").Val()["maxmemory"]; got == "4194304" {
			l.t.Errorf("%s still has the old limit", v.Name())
		}
	}
	s.survivesRestart(f)
}
