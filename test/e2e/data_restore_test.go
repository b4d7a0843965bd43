package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// dataLab is a cluster that the groups of several data tests share.
type dataLab struct {
	*testLab
	// config has the configuration lines of every server.
	config []string
}

func newDataLab(t *testing.T) dataLab {
	t.Helper()
	l := dataLab{testLab: newLab(t)}
	if l.hasDebugDirective() {
		l.config = append(l.config, "enable-debug-command yes")
	}
	return l
}

// newDataGroup starts a group whose down-after is long enough to tolerate a slow load.
func (l dataLab) newDataGroup(t *testing.T, name string, o groupOptions) *group {
	t.Helper()
	o.config, o.downAfter = append(o.config, l.config...), 5*time.Second
	return l.in(t).newGroup(name, o)
}

// savedBackup is the JSON output of "data backup".
type savedBackup struct {
	Path, Source string
	Keys         int64
}

// backUpData backs up the group to a new directory.
func (s *group) backUpData(flags ...string) (saved savedBackup) {
	s.t.Helper()
	r := s.start(append([]string{"data", "backup", s.Name, s.t.TempDir(), "-o", "json"}, flags...)...)
	s.must(json.Unmarshal(r.expectExit(exit.OK).stdout.Bytes(), &saved))
	return saved
}

// startRestore starts to restore a file without a confirmation.
func (s *group) startRestore(path string, flags ...string) *runningCommand {
	s.t.Helper()
	return s.start(append([]string{"data", "restore", s.Name, path, "--yes"}, flags...)...)
}

// digest returns a hash of the keys of a server. The cluster may be closing the connections of its clients.
func (s *group) digest(v *server) (digest string) {
	s.t.Helper()
	s.eventually(v.Name()+" returns its digest", waitLimit, func(ctx context.Context) (err error) {
		digest, err = v.Client.Do(ctx, "DEBUG", "DIGEST").Text()
		return err
	})
	return digest
}

// waitDigest waits until every server of the group has the given digest.
func (s *group) waitDigest(want string) {
	s.t.Helper()
	for _, v := range s.Servers {
		s.eventually(v.Name()+" has the expected data", waitLimit, func(ctx context.Context) error {
			if got, err := v.Client.Do(ctx, "DEBUG", "DIGEST").Text(); got != want {
				return errors.Join(fmt.Errorf("got the digest %q; want %s", got, want), err)
			}
			return nil
		})
	}
}

// waitRestored waits until the group is healthy with the given master and data, and checks that it
// had exactly one restore and no quarantine.
func (s *group) waitRestored(master *server, digest string) {
	s.t.Helper()
	s.waitDigest(digest)
	s.waitGroupHealthy(master)
	events := s.events(s.Name)
	if countEvents(events, "+data-restored") != 1 || countEvents(events, "+quarantine") > 0 {
		s.t.Errorf("want one restore and no quarantine in:%s", formatEvents(events))
	}
}

// waitGroupHealthy waits until the group is settled, has no problem and no instance in maintenance
// mode. It ignores the other groups of the cluster.
func (s *group) waitGroupHealthy(master *server) {
	s.t.Helper()
	s.waitSettled(master)
	s.eventually(s.Name+" is healthy", waitLimit, func(ctx context.Context) error {
		for _, in := range s.masterAtLeader().GetInstances() {
			if in.GetMaintenance() != nil || in.GetQuarantine() != nil {
				return fmt.Errorf("an instance is out of service: %v", in)
			}
		}
		if v, err := s.verdict(ctx, s.leader()); err != nil || v.GetProblems() > 0 {
			return fmt.Errorf("%v, %w", v, err)
		}
		return nil
	})
}

// writeEveryType writes all data types, TTLs and several databases. It returns the commands that
// read what DEBUG DIGEST does not cover, as far as the server supports them.
func (s *group) writeEveryType(master *server) (reads [][]any) {
	s.t.Helper()
	ctx := s.t.Context()
	for _, command := range [][]any{
		{"SET", "string", strings.Repeat("\x00\xff\r\n", 1000)},
		{"SET", "expiring", 1, "EX", 3600},
		{"RPUSH", "list", "a", "b"},
		{"SADD", "set", "a", "b"},
		{"SADD", "numbers", 1, 2},
		{"ZADD", "sorted", 1.5, "a"},
		{"HSET", "hash", "a", 1, "b", 2},
		{"PFADD", "distinct", "a"},
		{"GEOADD", "places", 13.4, 52.5, "Berlin"},
		{"XADD", "stream", "*", "a", 1},
		{"XGROUP", "CREATE", "stream", "readers", 0},
		{"SET", "moved", 1},
		{"MOVE", "moved", 3},
		{"SET", "moved", 2},
		{"MOVE", "moved", 15},
	} {
		s.must(master.Client.Do(ctx, command...).Err())
	}
	const library = "#!lua name=library\nredis.register_function('one', function() return 1 end)"
	for _, optional := range []struct{ write, read []any }{
		{[]any{"FUNCTION", "LOAD", library}, []any{"FUNCTION", "LIST", "WITHCODE"}},
		{[]any{"HEXPIRE", "hash", 3600, "FIELDS", 1, "a"}, []any{"HPEXPIRETIME", "hash", "FIELDS", 1, "a"}},
	} {
		if err := master.Client.Do(ctx, optional.write...).Err(); !redis.HasErrorPrefix(err, "unknown command") {
			s.must(err)
			reads = append(reads, optional.read)
		}
	}
	return reads
}

// replies returns the server's replies to the commands as text.
func (s *group) replies(v *server, commands [][]any) (all string) {
	for _, command := range commands {
		all += v.Client.Do(s.t.Context(), command...).String() + "\n"
	}
	return all
}

// TestDataRestoreUndoesFlushAll backs up a group under writes, flushes it, and restores it under
// writes. Every instance must end with exactly the data of the backup.
func TestDataRestoreUndoesFlushAll(t *testing.T) {
	s := newDataLab(t).newDataGroup(t, "m", groupOptions{})
	ctx, old := t.Context(), s.Servers[0]
	reads := s.writeEveryType(old)
	s.must(old.Client.Set(ctx, "busy", "same", 0).Err())
	digest, replies := s.digest(old), s.replies(old, reads)
	s.waitDigest(digest)

	// The writes are replicated but change nothing, so the digest of the backup is known.
	w := s.startWriter(writer.Options{Interval: busyInterval}, func(context.Context, *writer.Write) error {
		return old.Client.Set(ctx, "busy", "same", 0).Err()
	})
	s.eventually("writes have begun", waitLimit, w.Progress(1))
	saved := s.backUpData()
	w.Stop()
	if n, first := w.Failures(); n > 0 || saved.Source == old.At || saved.Keys != 14 {
		t.Errorf("got %+v and %d failed writes (%v); want 14 keys from a replica, and none", saved, n, first.Err)
	}
	s.start("data", "verify", saved.Path).expectExit(exit.OK, "is intact")
	s.waitHealthy(old)
	if events := s.events(s.Name); countEvents(events, "+slave") != 2 {
		t.Errorf("the download was discovered as a replica:%s", formatEvents(events))
	}

	s.must(old.Client.FlushAll(ctx).Err())
	if len(reads) > 0 {
		s.must(old.Client.FunctionFlush(ctx).Err())
	}
	w, failure := s.writeDuringRestore(old.Client)
	s.startRestore(saved.Path).expectExit(exit.OK, "restored 14 keys", "if you need the previous data")
	w.Stop()

	master := s.waitNewMaster(old)
	s.waitRestored(master, digest)
	s.waitHealthy(master)
	for _, v := range s.Servers {
		if got := s.replies(v, reads); got != replies {
			t.Errorf("%s: got\n%swant\n%s", v.Name(), got, replies)
		}
	}
	s.checkNoFailureBeforeSwitch(failure)
	s.start("history", s.Name).expectExit(exit.OK, "data restore from m-")
}

// firstFailure records when the first write of a writer failed. Read it after the writer has stopped.
type firstFailure struct {
	at  time.Time
	err error
}

// writeDuringRestore starts a writer, and waits for its first acknowledged write.
func (s *group) writeDuringRestore(c *redis.Client) (*writer.Writer, *firstFailure) {
	s.t.Helper()
	first, send := &firstFailure{}, writer.To(c)
	options := writer.Options{Prefix: "later", Interval: busyInterval, StopOnError: true}
	w := s.startWriter(options, func(ctx context.Context, write *writer.Write) error {
		first.err = send(ctx, write)
		first.at = time.Now()
		return first.err
	})
	s.eventually("writes have begun", waitLimit, w.Progress(1))
	return w, first
}

// checkNoFailureBeforeSwitch fails the test if a write failed before the last step of the restore.
func (s *group) checkNoFailureBeforeSwitch(first *firstFailure) {
	s.t.Helper()
	for _, e := range s.events(s.Name) {
		if at := e.GetAt().AsTime(); e.GetKind() == "+data-restored" && first.err != nil && first.at.Before(at) {
			s.t.Errorf("a write failed at %v, before the switch at %v: %v", first.at, at, first.err)
		}
	}
}

// TestDataRestoreInOtherSetups restores groups that differ from a plain master with two replicas.
func TestDataRestoreInOtherSetups(t *testing.T) {
	tier.Extended(t)
	l := newDataLab(t)
	for name, test := range map[string]func(*testing.T, dataLab, string){
		"alone": restoresWithoutReplica, "strict": restoresInStrictMode, "fence": restoresWithFence,
		"fence-one": restoresWithFenceAndOneReplica, "one-replica": warnsIfWritesNeedTheReplica,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, l, name)
		})
	}
}

// newLoneMaster starts a group without a replica.
func (l dataLab) newLoneMaster(t *testing.T, name string, config ...string) *group {
	t.Helper()
	s := l.in(t).emptyGroup(name)
	master := s.add(redisOptions(name, "", append(config, l.config...)...))
	s.must(master.Client.Set(t.Context(), "key", "value", 0).Err())
	s.monitor(l.Nodes[0], groupOptions{downAfter: 5 * time.Second})
	s.waitSettled(master)
	return s
}

func restoresWithoutReplica(t *testing.T, l dataLab, name string) {
	c := newRestoreCase(l.newLoneMaster(t, name))
	c.startRestore(c.file, "--skip-backup").expectExit(exit.Usage, "has no replica")
	c.startRestore(c.file).expectExit(exit.OK, "clients get errors", "restored 1 key")
	c.waitDigest(c.restored)
	c.waitSettled(c.master)
	c.must(c.master.Client.Set(t.Context(), "writable", 1, 0).Err())
}

// restoreWithoutFailedWrites checks that a client can write until the last step of a restore.
func (c *restoreCase) restoreWithoutFailedWrites(client *redis.Client) {
	c.t.Helper()
	w, failure := c.writeDuringRestore(client)
	c.configure(c.target, "key-load-delay", "200000") // Many writes fall into the load.
	r := c.startRestore(c.file, "--to", c.target.At).expectExit(exit.OK)
	w.Stop()
	if out := r.stderr.String(); strings.Count(out, "warning") > strings.Count(out, "warning: after the switch") {
		c.t.Errorf("want no warning about the time before the switch in:\n%s", &r.stderr)
	}
	c.checkNoFailureBeforeSwitch(failure)
}

func restoresInStrictMode(t *testing.T, l dataLab, name string) {
	c := newRestoreCase(l.newDataGroup(t, name, groupOptions{}))
	p := c.newProxyClient()
	c.reloadWith(c.Nodes[0], "proxy "+name+" "+p.port())
	p.waitRoutesTo(c.master)
	c.ctl(c.Nodes[0], exit.OK, "set", name, "sync-replication", "strict")
	c.waitMembers(c.others(c.master)...)
	c.restoreWithoutFailedWrites(p.Client)
	c.waitMembers(c.others(c.target)...)
	// The proxy may have sent later writes to the new master.
	if n, err := c.target.Client.Exists(t.Context(), "key", "newer").Result(); err != nil || n != 1 {
		t.Errorf("got %d keys, %v; want only the key of the backup", n, err)
	}
	c.waitRestored(c.target, c.digest(c.target))
	if at := c.masterAtLeader().GetSyncSet().GetResetAt(); at != nil {
		t.Errorf("the restore was recorded as a loss of acknowledged writes at %v", at.AsTime())
	}
}

func restoresWithFence(t *testing.T, l dataLab, name string) {
	c := newRestoreCase(l.newDataGroup(t, name, groupOptions{}))
	c.setFence(true)
	c.waitMinReplicas(c.master, "2 4")
	c.restoreWithoutFailedWrites(c.master.Client)
	c.waitRestored(c.target, c.restored)
	c.waitMinReplicas(c.target, "2 4")
}

func restoresWithFenceAndOneReplica(t *testing.T, l dataLab, name string) {
	c := newRestoreCase(l.newDataGroup(t, name, groupOptions{replicas: 1}))
	c.setFence(true)
	c.waitMinReplicas(c.master, "1 4")
	c.restoreWithoutFailedWrites(c.master.Client)
	c.waitRestored(c.target, c.restored)
}

func warnsIfWritesNeedTheReplica(t *testing.T, l dataLab, name string) {
	c := newRestoreCase(l.newDataGroup(t, name, groupOptions{replicas: 1}))
	c.configure(c.master, "min-replicas-to-write", "1")
	c.startRestore(c.file, "--dry-run").expectExit(exit.OK, "min-replicas-to-write is 1 and needs "+c.target.At)
	c.configure(c.master, "min-replicas-to-write", "0")
	c.ctl(c.Nodes[0], exit.OK, "set", name, "sync-replication", "strict", "--force")
	c.waitMembers(c.target)
	c.startRestore(c.file).expectExit(exit.OK, "sync-replication strict needs "+c.target.At)
	c.waitDigest(c.restored)
	c.waitMembers(c.master)
	c.waitSettled(c.target)
}

// TestDataRestoreAcrossZones restores a group whose instances have different IP addresses and zones.
func TestDataRestoreAcrossZones(t *testing.T) {
	tier.Extended(t)
	s := newGroupInZones(t)
	old, target := s.Servers[0], s.Servers[1]
	s.must(old.Client.Set(t.Context(), "key", "value", 0).Err())
	s.must(old.Client.Wait(t.Context(), 2, callLimit/2).Err())
	file := s.backUpData("--from", old.At).Path
	s.must(old.Client.FlushAll(t.Context()).Err())
	// A connection between loopback addresses comes from 127.0.0.1, as if through NAT.
	s.startRestore(file, "--to", target.At, "--allow-from", "127.0.0.1").expectExit(exit.OK, "restored 1 key")
	s.waitGroupHealthy(target)
	for _, v := range s.Servers {
		s.must(v.Client.Get(t.Context(), "key").Err())
	}
}
