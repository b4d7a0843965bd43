package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// disconnectDuration is how long a replica receives no writes. It exceeds the loss that a failover
// accepts without waiting, plus the ten seconds between two INFO readings.
const disconnectDuration = 21 * time.Second

// immediateFailoverLimit is the time limit for a failover that does not wait for the master. A
// failover that waits takes [failoverTimeout], which is less than [disconnectDuration].
const immediateFailoverLimit = 12 * time.Second

var (
	withPersistence = []string{
		"appendonly yes", "appendfsync no", `save ""`, "repl-diskless-sync-delay 0", "repl-backlog-size 16kb",
	}
	withoutPersistence = []string{"appendonly no", `save ""`, "repl-diskless-sync-delay 0"}
)

// TestFailoverToLaggingReplicaWaitsOnlyIfDataIsAtRisk kills a master whose replica is missing the latest writes. It checks
// that the cluster weighs the data loss of a failover against waiting for the master.
func TestFailoverToLaggingReplicaWaitsOnlyIfDataIsAtRisk(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	for i, r := range []struct {
		name     string
		replicas int
		config   []string
		play     func(s *group, master, replica *server)
	}{
		{"master restarts with its data", 1, withPersistence, func(s *group, master, replica *server) {
			s.makeReplicaLag(master, replica)
			s.must(master.Kill())
			s.waitMasterAwaited()
			s.restoreReplication(replica)
			s.restartAwaitedMaster(master)
		}},
		{"master never returns", 1, withPersistence, func(s *group, master, replica *server) {
			s.makeReplicaLag(master, replica)
			s.killAndWaitLateFailover(master, replica)
		}},
		{"master without persistence dies", 1, withoutPersistence, func(s *group, master, replica *server) {
			s.makeReplicaLag(master, replica)
			s.must(master.Kill())
			s.waitReplacedBy(replica)
		}},
		{"idle master dies", 2, slices.Concat(withPersistence, []string{"repl-ping-replica-period 1"}), func(s *group, master, replica *server) {
			// The other replica makes the master send PINGs, which advance its offset.
			s.must(s.Servers[2].Client.ConfigSet(s.t.Context(), "replica-priority", "0").Err())
			s.breakReplication(replica)
			s.sleep(disconnectDuration)
			s.must(master.Kill())
			s.waitReplacedBy(replica)
		}},
		{"master restarts empty", 1, slices.Concat(withoutPersistence, []string{"repl-diskless-sync-delay 3"}), func(s *group, master, replica *server) {
			s.makeReplicaLag(master, replica)
			s.must(master.Kill())
			s.restoreReplication(replica)
			s.restartEmpty(master)
			s.waitReplacedBy(replica)
			s.waitSettled(replica)
			s.checkHasKey(master, "key")
		}},
		{"flushed master restarts empty", 1, withoutPersistence, func(s *group, master, replica *server) {
			s.breakReplication(replica)
			s.must(master.Client.FlushAll(s.t.Context()).Err())
			s.sleep(disconnectDuration)
			s.must(master.Kill())
			s.restoreReplication(replica)
			s.restartEmpty(master)
			s.waitSettled(master)
			if n, err := master.Client.DBSize(s.t.Context()).Result(); err != nil || n != 0 {
				s.t.Errorf("got %d keys, %v; want none after FLUSHALL", n, err)
			}
		}},
		{"replica with an old RDB file restarts first", 1, withPersistence, func(s *group, master, replica *server) {
			s.must(replica.Client.ConfigSet(s.t.Context(), "appendonly", "no").Err())
			s.configure(replica, "save", "3600 1")
			s.must(replica.Client.ConfigRewrite(s.t.Context()).Err())
			s.save(replica)
			s.writeForDisconnectDuration(master)
			s.must(launcher.KillAll(master.Process, replica.Process))
			s.must(replica.Restart(s.t.Context()))
			s.sleep(6 * time.Second)
			s.restartAwaitedMaster(master)
		}},
		{"in-sync replica dies too and restarts", 2, withPersistence, func(s *group, master, replica *server) {
			complete := s.Servers[2]
			s.makeReplicaLag(master, replica)
			s.must(launcher.KillAll(master.Process, complete.Process))
			s.waitMasterAwaited()
			s.must(complete.Restart(s.t.Context()))
			s.waitReplacedBy(complete)
			s.restoreReplication(replica)
			s.waitSettled(complete)
			s.checkHasKey(replica, "last")
		}},
		{"replica waits for a full resync", 1, withPersistence, func(s *group, master, replica *server) {
			s.must(master.Client.ConfigSet(s.t.Context(), "repl-diskless-sync-delay", "3600").Err())
			s.makeReplicaLag(master, replica)
			s.startFullResync(master, replica, "state=wait_bgsave")
			s.must(master.Kill())
			s.sleep(5 * time.Second)
			s.restartAwaitedMaster(master)
		}},
		{"aborted full resync, master never returns", 1, withPersistence, func(s *group, master, replica *server) {
			// The disconnection may reach 30 s, after which a group that keeps its writes waits for an operator.
			s.start("set", s.Name, "keep-lost-writes=off").expectExit(exit.OK)
			s.must(master.Client.ConfigSet(s.t.Context(), "rdb-key-save-delay", "10000000").Err())
			s.makeReplicaLag(master, replica)
			s.startFullResync(master, replica, "master_sync_in_progress:1")
			s.breakReplication(replica)
			s.must(master.Client.Do(s.t.Context(), "CLIENT", "KILL", "TYPE", "replica").Err())
			s.sleep(2 * time.Second) // Let the nodes read the replica's state.
			s.killAndWaitLateFailover(master, replica)
			s.checkHasKey(replica, "key")
		}},
	} {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			s := l.in(t).newGroup(fmt.Sprint("lacks-", i), groupOptions{replicas: r.replicas, config: r.config})
			r.play(s, s.Servers[0], s.Servers[1])
		})
	}
}

// breakReplication disconnects a replica from its master by giving it a wrong password.
func (s *group) breakReplication(replica *server) {
	s.t.Helper()
	s.configure(replica, "masteruser", "", "masterauth", "wrong")
	s.must(replica.Client.Do(s.t.Context(), "CLIENT", "KILL", "TYPE", "master").Err())
}

// restoreReplication lets a replica replicate again. The default user accepts any password if AUTH
// names that user.
//
// Clearing masterauth would race with the replica's next handshake. If Redis has already sent AUTH,
// it takes that reply for the reply to the next command, and abandons a full resync that the master
// has begun.
func (s *group) restoreReplication(replica *server) {
	s.t.Helper()
	s.configure(replica, "masteruser", "default")
}

// writeForDisconnectDuration writes to a master for [disconnectDuration]. The last key that it
// writes is "last".
func (s *group) writeForDisconnectDuration(master *server) {
	s.t.Helper()
	for end := time.Now().Add(disconnectDuration); time.Now().Before(end); s.sleep(100 * time.Millisecond) {
		s.must(master.Client.Set(s.t.Context(), "late", value, 0).Err())
	}
	s.must(master.Client.Set(s.t.Context(), "last", "", 0).Err())
	s.must(master.Client.Wait(s.t.Context(), len(s.Servers)-2, time.Second).Err())
}

// makeReplicaLag disconnects a replica and then writes to the master for [disconnectDuration].
func (s *group) makeReplicaLag(master, replica *server) {
	s.t.Helper()
	s.breakReplication(replica)
	s.writeForDisconnectDuration(master)
}

// waitMasterAwaited waits until explain prints the command that forces a failover instead of
// waiting for the master.
func (s *group) waitMasterAwaited() {
	s.t.Helper()
	s.eventually("the wait is explained", waitLimit, func(context.Context) error {
		if _, said, _ := execute(s.t, paths.ctl, "--endpoints", s.Nodes[0].GRPCAddr(), "explain",
			s.Name); !strings.Contains(said, "sentinelctl failover "+s.Name+" --force --to") {
			return fmt.Errorf("explain prints %q", said)
		}
		return nil
	})
}

// restartAwaitedMaster restarts a master that the cluster is waiting for. It checks that there was
// no failover and that every server has the last write.
func (s *group) restartAwaitedMaster(master *server) {
	s.t.Helper()
	s.must(master.Restart(s.t.Context()))
	s.waitSettled(master)
	for _, v := range s.Servers {
		s.checkHasKey(v, "last")
	}
	s.checkSwitchCount(0)
}

// waitReplacedBy waits until clients are sent to the given replica. That must happen within
// [immediateFailoverLimit].
func (s *group) waitReplacedBy(by *server) {
	s.t.Helper()
	s.eventually(by.Name()+" takes over immediately",
		immediateFailoverLimit, func(ctx context.Context) error { return s.masterIs(ctx, by) })
}

// checkHasKey fails the test if the server does not have the key.
func (s *group) checkHasKey(v *server, key string) {
	s.t.Helper()
	if n, err := v.Client.Exists(s.t.Context(), key).Result(); err != nil || n != 1 {
		s.t.Errorf("%s is missing the key %q, %v", v.Name(), key, err)
	}
}

// killAndWaitLateFailover kills the master permanently, and checks that the replica takes over only
// after the cluster has waited for the master.
func (s *group) killAndWaitLateFailover(master, by *server) {
	s.t.Helper()
	began := time.Now()
	s.must(master.Kill())
	s.eventually(by.Name()+" takes over after the wait",
		time.Minute, func(ctx context.Context) error { return s.masterIs(ctx, by) })
	if took := time.Since(began); took < immediateFailoverLimit {
		s.t.Errorf("replaced after %v; want a wait as long as the replication lag", took)
	}
}

// startFullResync reconnects a replica that needs a full resync, and waits until INFO replication
// of the master or the replica contains state.
func (s *group) startFullResync(master, replica *server, state string) {
	s.t.Helper()
	s.restoreReplication(replica)
	s.eventually(replica.Name()+" needs a full resync", waitLimit, func(ctx context.Context) error {
		own, err := master.Client.Info(ctx, "replication").Result()
		its, errs := replica.Client.Info(ctx, "replication").Result()
		if !strings.Contains(own+its, state) {
			return fmt.Errorf("the master reports %q and the replica %q, %w", own, its, errors.Join(err, errs))
		}
		return nil
	})
}

// masterIs returns an error unless the first node reports v as the master.
func (s *group) masterIs(ctx context.Context, v *server) error {
	m, err := s.Nodes[0].Master(ctx, s.Name)
	if err == nil && client.HostPort(m.GetAddress()) != v.At {
		err = fmt.Errorf("%s: clients are sent to %s", s.Name, client.HostPort(m.GetAddress()))
	}
	return err
}

// restartEmpty deletes the RDB file of a killed server and starts the server again.
func (s *group) restartEmpty(v *server) {
	s.t.Helper()
	// A full resync leaves an RDB file even without persistence.
	if err := os.Remove(filepath.Join(v.Dir(), "dump.rdb")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.t.Fatal(err)
	}
	s.must(v.Restart(s.t.Context()))
}

// TestEmptyInstanceBecomesMasterIfNoInstanceHasData checks that, in a group without persistence, the only instance that comes
// back becomes the master although it is empty.
func TestEmptyInstanceBecomesMasterIfNoInstanceHasData(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	both, turns := l.newGroup("both", groupOptions{replicas: 1, config: withoutPersistence}),
		l.newGroup("turns", groupOptions{replicas: 1, config: withoutPersistence})
	for _, s := range []*group{both, turns} {
		s.waitNoPersistenceKnown()
		s.waitDataKnown(s.Servers[0])
	}
	master, replica := both.Servers[0], both.Servers[1]
	l.must(master.Kill())
	l.must(replica.Kill())
	both.restartEmpty(replica)
	l.eventually("the restarted replica is the master", waitLimit, func(ctx context.Context) error {
		return both.masterIs(ctx, replica)
	})

	master, replica = turns.Servers[0], turns.Servers[1]
	l.must(master.Kill())
	l.eventually("the replica takes over", waitLimit, func(ctx context.Context) error {
		return turns.masterIs(ctx, replica)
	})
	l.must(replica.Kill())
	turns.restartEmpty(master)
	l.eventually("the first master is the master again", waitLimit, func(ctx context.Context) error {
		return turns.masterIs(ctx, master)
	})
}

// TestDeadlineOfWaitForMasterSurvivesLeaderChanges repeatedly kills a master while it loads its data, each time under a new
// leader that has just restarted. The cluster must keep the deadline that it announced first.
func TestDeadlineOfWaitForMasterSurvivesLeaderChanges(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("loads", groupOptions{replicas: 1, config: withPersistence})
	master, replica := s.Servers[0], s.Servers[1]
	// Loading these writes takes at least 20 s, during which the master responds twice a second.
	for range 50 {
		l.must(master.Client.Eval(t.Context(), "for i = 1, 1000 do redis.call('SET', i, '') end return 1", nil).Err())
	}
	s.makeReplicaLag(master, replica)
	l.must(master.Client.ConfigSet(t.Context(), "key-load-delay", "400").Err())
	l.must(master.Client.ConfigRewrite(t.Context()).Err())
	began := time.Now()
	l.must(master.Kill())
	s.waitMasterAwaited()
	var died time.Time
	for range 2 {
		l.must(master.Restart(t.Context()))
		n := l.follower()
		l.must(n.Restart(t.Context()))
		l.waitFormed()
		l.makeLeader(n)
		s.eventually("the master is not considered down while it loads", waitLimit, func(ctx context.Context) error {
			m, err := n.Master(ctx, s.Name)
			if err == nil && m.GetStatus() != sentinelv1.MasterStatus_MASTER_STATUS_OK {
				err = fmt.Errorf("its status is %v", m.GetStatus())
			}
			return err
		})
		l.sleep(2 * time.Second) // Let the leader see that the master is loading.
		died = time.Now()
		l.must(master.Kill())
	}
	s.eventually("the replica takes over after the wait", time.Minute, func(ctx context.Context) error {
		return s.masterIs(ctx, replica)
	})
	var until time.Time
	for _, e := range s.events(s.Name) {
		switch at := e.GetAt().AsTime(); {
		case e.GetKind() == "+await-master" && until.IsZero():
			words := strings.Fields(e.GetDetail())
			var err error
			until, err = time.Parse(time.RFC3339, words[len(words)-1])
			l.must(err)
		case e.GetKind() == "+switch-master" && (at.Before(until) || at.After(until.Add(died.Sub(began)/2))):
			t.Errorf("replaced at %v; want the deadline from the master's first crash, %v:%s", at, until,
				formatEvents(s.events(s.Name)))
		}
	}
}
