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
	"github.com/raftsentinel/raftsentinel/internal/harness"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// disconnectDuration is for how long a replica gets nothing: more than may be lost without waiting, by the ten seconds between two readings.
const disconnectDuration = 21 * time.Second

// immediateFailoverLimit bounds a failover that waits for nobody. One that waits takes [failoverTimeout], which is less than a cut.
const immediateFailoverLimit = 12 * time.Second

var (
	withPersistence    = []string{"appendonly yes", "appendfsync no", `save ""`, "repl-diskless-sync-delay 0", "repl-backlog-size 16kb"}
	withoutPersistence = []string{"appendonly no", `save ""`, "repl-diskless-sync-delay 0"}
)

// TestReplicaThatLacksWrites: a replica lacks what clients wrote last, and then the master is gone. What a failover would lose is weighed against waiting.
func TestReplicaThatLacksWrites(t *testing.T) {
	l := newLab(t)
	for i, r := range []struct {
		name     string
		replicas int
		config   []string
		play     func(s *group, master, replica *server)
	}{
		{"back with its data", 1, withPersistence, func(s *group, master, replica *server) {
			s.makeReplicaLag(master, replica)
			s.must(master.Kill())
			s.waitMasterAwaited()
			s.restoreReplication(replica)
			s.restartAwaitedMaster(master)
		}},
		{"gone for good", 1, withPersistence, func(s *group, master, replica *server) {
			s.makeReplicaLag(master, replica)
			s.killAndWaitLateFailover(master, replica)
		}},
		{"gone with all it had", 1, withoutPersistence, func(s *group, master, replica *server) {
			s.makeReplicaLag(master, replica)
			s.must(master.Kill())
			s.waitReplacedBy(replica)
		}},
		{"idle for long", 2, slices.Concat(withPersistence, []string{"repl-ping-replica-period 1"}), func(s *group, master, replica *server) {
			// The other one has the master send PINGs, which add to its offset.
			s.must(s.Servers[2].Client.ConfigSet(s.t.Context(), "replica-priority", "0").Err())
			s.breakReplication(replica)
			s.sleep(disconnectDuration)
			s.must(master.Kill())
			s.waitReplacedBy(replica)
		}},
		{"back without its data", 1, slices.Concat(withoutPersistence, []string{"repl-diskless-sync-delay 3"}), func(s *group, master, replica *server) {
			s.makeReplicaLag(master, replica)
			s.must(master.Kill())
			s.restoreReplication(replica)
			s.restartEmpty(master)
			s.waitReplacedBy(replica)
			s.waitSettled(replica)
			s.checkHasKey(master, "key")
		}},
		{"emptied on purpose", 1, withoutPersistence, func(s *group, master, replica *server) {
			s.breakReplication(replica)
			s.must(master.Client.FlushAll(s.t.Context()).Err())
			s.sleep(disconnectDuration)
			s.must(master.Kill())
			s.restoreReplication(replica)
			s.restartEmpty(master)
			s.waitSettled(master)
			if n, err := master.Client.DBSize(s.t.Context()).Result(); err != nil || n != 0 {
				s.t.Errorf("%d keys are back that were deleted, %v", n, err)
			}
		}},
		{"power loss, and the replica is back first with an old dump", 1, withPersistence, func(s *group, master, replica *server) {
			s.must(replica.Client.ConfigSet(s.t.Context(), "appendonly", "no").Err())
			s.must(replica.Client.ConfigRewrite(s.t.Context()).Err())
			s.save(replica)
			s.writeForDisconnectDuration(master)
			s.must(harness.KillAll(master.Process, replica.Process))
			s.must(replica.Restart(s.t.Context()))
			s.sleep(6 * time.Second)
			s.restartAwaitedMaster(master)
		}},
		{"the complete replica dies with it and returns", 2, withPersistence, func(s *group, master, replica *server) {
			complete := s.Servers[2]
			s.makeReplicaLag(master, replica)
			s.must(harness.KillAll(master.Process, complete.Process))
			s.waitMasterAwaited()
			s.must(complete.Restart(s.t.Context()))
			s.waitReplacedBy(complete)
			s.restoreReplication(replica)
			s.waitSettled(complete)
			s.checkHasKey(replica, "last")
		}},
		{"the replica waits for its copy", 1, withPersistence, func(s *group, master, replica *server) {
			s.must(master.Client.ConfigSet(s.t.Context(), "repl-diskless-sync-delay", "3600").Err())
			s.makeReplicaLag(master, replica)
			s.startFullResync(master, replica, "state=wait_bgsave")
			s.must(master.Kill())
			s.sleep(5 * time.Second)
			s.restartAwaitedMaster(master)
		}},
		{"the replica's copy never came to its end, and the master is gone for good", 1, withPersistence, func(s *group, master, replica *server) {
			s.must(master.Client.ConfigSet(s.t.Context(), "rdb-key-save-delay", "10000000").Err())
			s.makeReplicaLag(master, replica)
			s.startFullResync(master, replica, "master_sync_in_progress:1")
			s.breakReplication(replica)
			s.must(master.Client.Do(s.t.Context(), "CLIENT", "KILL", "TYPE", "replica").Err())
			s.sleep(2 * time.Second) // the nodes read the replica meanwhile
			s.killAndWaitLateFailover(master, replica)
			s.checkHasKey(replica, "key")
		}},
	} {
		t.Run(r.name, func(t *testing.T) {
			if i > 0 {
				tier.Extended(t)
			}
			t.Parallel()
			s := l.in(t).newGroup(fmt.Sprint("lacks-", i), groupOptions{replicas: r.replicas, config: r.config})
			r.play(s, s.Servers[0], s.Servers[1])
		})
	}
}

// breakReplication breaks the replication of one replica, by a password that nobody accepts.
func (s *group) breakReplication(replica *server) {
	s.t.Helper()
	s.configure(replica, "masteruser", "", "masterauth", "wrong")
	s.must(replica.Client.Do(s.t.Context(), "CLIENT", "KILL", "TYPE", "master").Err())
}

// restoreReplication lets a replica replicate again: the default user accepts any password if AUTH names it.
//
// Clearing masterauth would race with the replica's next handshake. If Redis has already sent AUTH, it takes that reply for the reply
// to the next command, and abandons a full resync that the master has begun.
func (s *group) restoreReplication(replica *server) {
	s.t.Helper()
	s.configure(replica, "masteruser", "default")
}

// writeForDisconnectDuration has clients write to a master for as long as a cut lasts. Its last key is "last".
func (s *group) writeForDisconnectDuration(master *server) {
	s.t.Helper()
	for end := time.Now().Add(disconnectDuration); time.Now().Before(end); s.sleep(100 * time.Millisecond) {
		s.must(master.Client.Set(s.t.Context(), "late", value, 0).Err())
	}
	s.must(master.Client.Set(s.t.Context(), "last", "", 0).Err())
	s.must(master.Client.Wait(s.t.Context(), len(s.Servers)-2, time.Second).Err())
}

// makeReplicaLag has a replica lack what is written in the time of a cut.
func (s *group) makeReplicaLag(master, replica *server) {
	s.t.Helper()
	s.breakReplication(replica)
	s.writeForDisconnectDuration(master)
}

// waitMasterAwaited waits until explain says that the master is waited for, and how not to.
func (s *group) waitMasterAwaited() {
	s.t.Helper()
	s.eventually("the wait is explained", waitLimit, func(context.Context) error {
		if _, said, _ := execute(s.t, paths.ctl, "--endpoints", s.Nodes[0].GRPCAddr(), "explain", s.Name); !strings.Contains(said, "sentinelctl failover "+s.Name+" --force --to") {
			return fmt.Errorf("explain says %q", said)
		}
		return nil
	})
}

// restartAwaitedMaster has a master that was waited for come back with all it had.
func (s *group) restartAwaitedMaster(master *server) {
	s.t.Helper()
	s.must(master.Restart(s.t.Context()))
	s.waitSettled(master)
	for _, v := range s.Servers {
		s.checkHasKey(v, "last")
	}
	s.checkSwitchCount(0)
}

// waitReplacedBy waits until clients are sent to a replica, which nobody had to wait for.
func (s *group) waitReplacedBy(by *server) {
	s.t.Helper()
	s.eventually(by.Name()+" takes over at once", immediateFailoverLimit, func(ctx context.Context) error { return s.masterIs(ctx, by) })
}

// checkHasKey fails the test where a server lacks a key.
func (s *group) checkHasKey(v *server, key string) {
	s.t.Helper()
	if n, err := v.Client.Exists(s.t.Context(), key).Result(); err != nil || n != 1 {
		s.t.Errorf("%s lacks %q, %v", v.Name(), key, err)
	}
}

// killAndWaitLateFailover has a master be gone for good, which its replica waits for.
func (s *group) killAndWaitLateFailover(master, by *server) {
	s.t.Helper()
	began := time.Now()
	s.must(master.Kill())
	s.eventually(by.Name()+" takes over in the end", time.Minute, func(ctx context.Context) error { return s.masterIs(ctx, by) })
	if took := time.Since(began); took < immediateFailoverLimit {
		s.t.Errorf("replaced after %v; want the master waited for as long as is at stake", took)
	}
}

// startFullResync lets a replica ask for a full copy, and waits until one of the two says how far that is.
func (s *group) startFullResync(master, replica *server, state string) {
	s.t.Helper()
	s.restoreReplication(replica)
	s.eventually(replica.Name()+" needs a full copy", waitLimit, func(ctx context.Context) error {
		own, err := master.Client.Info(ctx, "replication").Result()
		its, errs := replica.Client.Info(ctx, "replication").Result()
		if !strings.Contains(own+its, state) {
			return fmt.Errorf("they say %q and %q, %w", own, its, errors.Join(err, errs))
		}
		return nil
	})
}

// masterIs reports whether clients are sent to a server.
func (s *group) masterIs(ctx context.Context, v *server) error {
	m, err := s.Nodes[0].Master(ctx, s.Name)
	if err == nil && client.HostPort(m.GetAddress()) != v.At {
		err = fmt.Errorf("%s: clients are sent to %s", s.Name, client.HostPort(m.GetAddress()))
	}
	return err
}

// restartEmpty starts a server that was killed, without its files.
func (s *group) restartEmpty(v *server) {
	s.t.Helper()
	if err := os.Remove(filepath.Join(v.Dir(), "dump.rdb")); err != nil && !errors.Is(err, fs.ErrNotExist) { // a copy leaves one
		s.t.Fatal(err)
	}
	s.must(v.Restart(s.t.Context()))
}

// TestNobodyHasAnyData: nothing is kept on disk. Whoever is back alone is the master, empty as it is.
func TestNobodyHasAnyData(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	both, turns := l.newGroup("both", groupOptions{replicas: 1, config: withoutPersistence}), l.newGroup("turns", groupOptions{replicas: 1, config: withoutPersistence})
	for _, s := range []*group{both, turns} {
		s.waitNoPersistenceKnown()
		s.waitDataKnown(s.Servers[0])
	}
	master, replica := both.Servers[0], both.Servers[1]
	l.must(master.Kill())
	l.must(replica.Kill())
	both.restartEmpty(replica)
	l.eventually("the replica that is back is the master", waitLimit, func(ctx context.Context) error { return both.masterIs(ctx, replica) })

	master, replica = turns.Servers[0], turns.Servers[1]
	l.must(master.Kill())
	l.eventually("the replica takes over", waitLimit, func(ctx context.Context) error { return turns.masterIs(ctx, replica) })
	l.must(replica.Kill())
	turns.restartEmpty(master)
	l.eventually("the first master is the master again", waitLimit, func(ctx context.Context) error { return turns.masterIs(ctx, master) })
}

// TestWaitOutlivesLeaders: a master dies again and again while it loads, and other nodes lead, each started just now. It is waited for until the moment that
// was said first.
func TestWaitOutlivesLeaders(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("loads", groupOptions{replicas: 1, config: withPersistence})
	master, replica := s.Servers[0], s.Servers[1]
	for range 50 { // it loads all of that for 20 s at least, and answers twice a second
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
		s.eventually("the master is not held down while it loads", waitLimit, func(ctx context.Context) error {
			m, err := n.Master(ctx, s.Name)
			if err == nil && m.GetStatus() != sentinelv1.MasterStatus_MASTER_STATUS_OK {
				err = fmt.Errorf("it is %v", m.GetStatus())
			}
			return err
		})
		l.sleep(2 * time.Second) // the leader reads that it loads
		died = time.Now()
		l.must(master.Kill())
	}
	s.eventually("the replica takes over in the end", time.Minute, func(ctx context.Context) error { return s.masterIs(ctx, replica) })
	var until time.Time
	for _, e := range s.events(s.Name) {
		switch at := e.GetAt().AsTime(); {
		case e.GetKind() == "+await-master" && until.IsZero():
			words := strings.Fields(e.GetDetail())
			var err error
			until, err = time.Parse(time.RFC3339, words[len(words)-1])
			l.must(err)
		case e.GetKind() == "+switch-master" && (at.Before(until) || at.After(until.Add(died.Sub(began)/2))):
			t.Errorf("replaced at %v; want the wait to go on from when the master died first, until %v:%s", at, until, formatEvents(s.events(s.Name)))
		}
	}
}
