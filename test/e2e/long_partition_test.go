package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// partitionUpdates is the number of writes that a partitioned master accepts. They all update one key, so key
// counts do not reveal them.
const partitionUpdates = 300

// TestWritesOfAPartitionAreKeptByDefault partitions a master that was idle, so that any write exceeds a short tail.
func TestWritesOfAPartitionAreKeptByDefault(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	t.Run("in a file", func(t *testing.T) {
		t.Parallel()
		s, heal := l.in(t).partitionMaster("file")
		s.updateCounter(s.Servers[0], "")
		heal()
		s.waitSettled(s.Servers[1])
		s.eventually("the history names the file", waitLimit, func(context.Context) error {
			files := s.failovers()[0].GetKeptFiles()
			if len(files) != 1 {
				return fmt.Errorf("got the files %q", files)
			}
			return nil
		})
		kept := s.failovers()[0].GetKeptWrites()
		if want := fmt.Sprint(2*partitionUpdates, " commands"); !strings.HasPrefix(kept, want) {
			t.Errorf("got %q, want %s", kept, want)
		}
	})
	t.Run("beyond the backlog", func(t *testing.T) {
		t.Parallel()
		s, heal := l.in(t).partitionMaster("overflow")
		s.updateCounter(s.Servers[0], strings.Repeat("x", 8000))
		heal()
		s.checkQuarantinedWithUpdates(s.Servers[0])
	})
	t.Run("after the backlog was freed", func(t *testing.T) {
		t.Parallel()
		s, heal := l.in(t).partitionMaster("freed", "repl-backlog-ttl 1")
		old := s.Servers[0]
		s.must(old.Client.ClientKillByFilter(t.Context(), "TYPE", "replica").Err())
		s.eventually("the old master has no backlog", waitLimit, func(ctx context.Context) error {
			if active, err := old.Info(ctx, "replication", "repl_backlog_active"); active != "0" {
				return fmt.Errorf("repl_backlog_active is %q, %w", active, err)
			}
			return nil
		})
		s.updateCounter(old, "")
		heal()
		s.checkQuarantinedWithUpdates(old)
	})
	t.Run("after a restart from the AOF", func(t *testing.T) {
		t.Parallel()
		s, heal := l.in(t).partitionMaster("restarted", "appendonly yes", "appendfsync always")
		s.updateCounter(s.Servers[0], "")
		s.crashAndStart(s.Servers[0].Process)
		heal()
		s.checkQuarantinedWithUpdates(s.Servers[0])
	})
	t.Run("after a rewrite of the AOF and a restart", func(t *testing.T) {
		t.Parallel()
		// The first reading of the nodes shows a file that is larger than its rewritten form.
		s, heal := l.in(t).partitionMasterAfter(func(s *group) {
			for range 10 {
				s.must(s.Servers[0].Client.Set(t.Context(), "padding", strings.Repeat("x", 8000), 0).Err())
			}
			s.replicateFirstWrite(s.Servers[0])
		}, "rewritten", "appendonly yes", "appendfsync always")
		old := s.Servers[0]
		s.updateCounter(old, "")
		s.must(old.Client.BgRewriteAOF(t.Context()).Err())
		s.eventually("the rewrite has finished", waitLimit, func(ctx context.Context) error {
			if running, err := old.Info(ctx, "persistence", "aof_rewrite_in_progress"); running != "0" {
				return fmt.Errorf("aof_rewrite_in_progress is %q, %w", running, err)
			}
			return nil
		})
		s.crashAndStart(old.Process)
		heal()
		s.checkQuarantinedWithUpdates(old)
	})
}

// TestCrashOfAnIdleMasterCausesNoQuarantine restarts the process that has created the AOF. The next process reports
// a larger size for the same files.
func TestCrashOfAnIdleMasterCausesNoQuarantine(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("idle", groupOptions{replicas: 1, config: []string{"appendonly yes"}})
	old := s.Servers[0]
	s.must(old.Kill())
	to := s.waitNewMaster(old)
	s.must(old.Start(t.Context()))
	s.waitSettled(to)
}

// TestHangOfABusyMasterCausesNoQuarantine denies PSYNC, as the ACL user of Redis Sentinel does, so that the writes
// after the hang cannot be saved.
func TestHangOfABusyMasterCausesNoQuarantine(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("busy", groupOptions{replicas: 1})
	old := s.Servers[0]
	s.must(old.Client.Do(t.Context(), "ACL", "SETUSER", "default", "-psync").Err())
	w := s.startWriter(writer.Options{Period: 5 * time.Millisecond}, func(ctx context.Context, _ *writer.Write) error {
		return old.Client.Incr(ctx, "counter").Err()
	})
	defer w.Stop()
	s.eventually("the master has been busy for a while", waitLimit, func(ctx context.Context) error {
		if n, err := old.Client.Get(ctx, "counter").Int(); n < 400 {
			return fmt.Errorf("the counter is %d, %w", n, err)
		}
		return nil
	})
	s.must(old.Freeze())
	to := s.waitNewMaster(old)
	s.must(old.Thaw())
	s.waitSettled(to)
	if events := formatEvents(s.events(s.Name)); strings.Contains(events, "quarantin") {
		t.Errorf("got a quarantine:%s", events)
	}
}

// partitionMaster starts a master and one replica, and partitions the master until the replica has replaced it. Only
// the test still reaches the old master, until it calls heal.
func (l *testLab) partitionMaster(name string, config ...string) (s *group, heal func()) {
	return l.partitionMasterAfter(func(*group) {}, name, config...)
}

// partitionMasterAfter is [testLab.partitionMaster], and calls prepare before the group is monitored.
func (l *testLab) partitionMasterAfter(prepare func(*group), name string, config ...string) (s *group, heal func()) {
	var p *faultProxy
	o := groupOptions{replicas: 1, config: config, proxied: func(addr string) string {
		p = newFaultProxy(l.t, addr)
		return p.addr()
	}}
	s = l.newServers(name, o)
	prepare(s)
	s.monitor(l.Nodes[0], o)
	s.waitSettled(s.Servers[0])
	p.block(allClients)
	s.waitNewMaster(s.Servers[0])
	return s, func() { p.block(noClients) }
}

// updateCounter increments a counter [partitionUpdates] times, and each time sets another key to padding.
func (s *group) updateCounter(v *server, padding string) {
	ctx := s.t.Context()
	_, err := v.Client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for range partitionUpdates {
			p.Incr(ctx, "counter")
			p.Set(ctx, "padding", padding, 0)
		}
		return nil
	})
	s.must(err)
}

// checkQuarantinedWithUpdates checks that an old master keeps the writes of [group.updateCounter], and was never
// pointed at its successor.
func (s *group) checkQuarantinedWithUpdates(old *server) {
	s.t.Helper()
	s.eventually(old.Name()+" is quarantined", waitLimit, func(ctx context.Context) error {
		in, err := s.instance(ctx, s.leader(), old)
		if in.GetQuarantine().GetCause() != sentinelv1.QuarantineCause_QUARANTINE_CAUSE_UNSAVED_WRITES {
			return fmt.Errorf("got %v, %w", in, err)
		}
		if role, err := old.Role(ctx); !strings.HasPrefix(role, "slave 127.0.0.1:1 ") {
			return fmt.Errorf("it reports %q, %w", role, err)
		}
		return nil
	})
	if n, err := old.Client.Get(s.t.Context(), "counter").Int(); n != partitionUpdates {
		s.t.Errorf("got the counter %d, %v; want %d", n, err, partitionUpdates)
	}
	if strings.Contains(old.Log(1<<20), "Connecting to MASTER "+s.Servers[1].At) {
		s.t.Errorf("%s was pointed at the new master", old.Name())
	}
}
