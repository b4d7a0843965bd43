package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestMasterFailureCausesExactlyOneFailover checks that there is exactly one failover however the master fails, and that the
// former master returns as a replica. The replicas reject most commands while their master is down.
func TestMasterFailureCausesExactlyOneFailover(t *testing.T) {
	l := newLab(t)
	config := []string{"replica-serve-stale-data no"}
	if l.hasDebugDirective() {
		config = append(config, "enable-debug-command yes")
	}
	for _, tt := range []struct {
		name  string
		end   func(s *group, master *server) error
		again func(master *server) error
	}{
		{
			"sigkill",
			func(_ *group, m *server) error { return m.Kill() },
			func(m *server) error { return m.Restart(t.Context()) },
		},
		{
			"sigstop",
			func(_ *group, m *server) error { return m.Freeze() },
			func(m *server) error { return m.Thaw() },
		},
		{
			"shutdown",
			func(_ *group, m *server) error {
				// The server exits without a reply.
				_ = m.Client.Do(t.Context(), "SHUTDOWN", "NOSAVE").Err()
				select {
				case <-m.Ended():
					return nil
				case <-time.After(waitLimit):
					return errors.New("the server did not shut down")
				}
			},
			func(m *server) error { return m.Restart(t.Context()) },
		},
		{
			"sleep",
			func(_ *group, m *server) error {
				// The server replies only after 30 s.
				if err := m.Client.Do(t.Context(), "DEBUG", "SLEEP", "30").Err(); err != nil && !isTimeout(err) {
					return err
				}
				return nil
			},
			func(*server) error { return nil },
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.name == "sleep" { // it takes 30 s
				tier.Extended(t)
			}
			t.Parallel()
			l := l.in(t)
			s := l.newGroup(tt.name, groupOptions{config: config})
			master := s.Servers[0]
			l.must(tt.end(s, master))
			to := s.waitNewMaster(master)
			s.waitReplicasListed(to)
			if tt.name == "sleep" {
				// The server accepts connections but does not respond for 30 s.
				l.eventually("DEBUG SLEEP finishes", time.Minute, func(ctx context.Context) error {
					_, err := master.Role(ctx)
					return err
				})
			}
			l.must(tt.again(master))
			s.waitSettled(to)
			s.checkSwitchCount(1)
		})
	}
}

// TestWritesResumeAfterManualReplicaofDuringFailover simulates an operator who interferes with a
// failover by making the new master a replica of the other replica. One of the two must accept writes
// again within seconds, regardless of down-after.
func TestWritesResumeAfterManualReplicaofDuringFailover(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	for _, after := range []time.Duration{0, 150 * time.Millisecond, 2 * time.Second} {
		t.Run(after.String(), func(t *testing.T) {
			t.Parallel()
			l := l.in(t)
			s := l.newGroup(fmt.Sprint("crossed-", after.Milliseconds()), groupOptions{downAfter: 30 * time.Second})
			s.setCrashAfter(500)
			old := s.Servers[0]
			s.must(old.Kill())
			to := s.waitNewMaster(old)
			other := s.Servers[1]
			if other == to {
				other = s.Servers[2]
			}
			l.sleep(after)
			s.must(to.ReplicaOf(t.Context(), other))
			began := time.Now()
			s.eventually("one of the two servers accepts writes", 4*time.Second, func(ctx context.Context) error {
				err := to.Client.Set(ctx, "crossed", "", 0).Err()
				if err != nil {
					err = other.Client.Set(ctx, "crossed", "", 0).Err()
				}
				return err
			})
			t.Logf("%v after the failover: the write outage was %v", after, time.Since(began).Round(time.Millisecond))
			s.must(old.Restart(t.Context()))
			s.waitSettled(s.waitAgreedMaster(nil))
		})
	}
}

// TestMasterWhosePortDropsPacketsIsFailedOver checks the failover of a master that keeps running while
// all traffic to its port is dropped.
func TestMasterWhosePortDropsPacketsIsFailedOver(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	var p *faultProxy
	s := l.newGroup("dropped", groupOptions{proxied: func(addr string) string {
		p = newFaultProxy(t, addr)
		return p.addr()
	}})
	master := s.Servers[0]
	p.block(allClients)
	to := s.waitNewMaster(master)
	p.block(noClients)
	s.waitSettled(to)
	s.checkSwitchCount(1)
}

// TestPauseShorterThanDownAfterCausesNoFailover checks that a pause shorter than down-after causes no
// failover.
func TestPauseShorterThanDownAfterCausesNoFailover(t *testing.T) {
	tier.Extended(t)
	runAlone(t)
	l := newLab(t)
	const after = 2 * time.Second
	s := l.newGroup("pausing", groupOptions{downAfter: after})
	for range rounds(t, 2) {
		l.must(s.Servers[0].Freeze())
		l.sleep(after / 2)
		l.must(s.Servers[0].Thaw())
		l.sleep(after / 4)
	}
	s.waitSettled(s.Servers[0])
	s.checkNoFailover()
}

// TestLeaderAndMasterCrashCausesExactlyOneFailover checks that losing the leader and the master at the
// same time results in exactly one failover.
func TestLeaderAndMasterCrashCausesExactlyOneFailover(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("both", groupOptions{})
	leader, master := l.leader(), s.Servers[0]
	l.must(launcher.KillAll(leader.Process, master.Process))
	to := s.waitNewMaster(master)
	l.must(leader.Restart(t.Context()))
	l.must(master.Restart(t.Context()))
	l.waitFormed()
	s.waitSettled(to)
	s.checkSwitchCount(1)
}

// TestOtherReplicaIsPromotedIfCandidateDies kills a replica as soon as it is promoted. The other replica must become the
// master in a new epoch.
func TestOtherReplicaIsPromotedIfCandidateDies(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("candidate", groupOptions{})
	master := s.Servers[0]
	l.must(master.Kill())
	var candidate *server
	l.eventually("a replica is promoted", waitLimit, func(ctx context.Context) error {
		for _, v := range s.Servers[1:] {
			if role, err := v.Role(ctx); err == nil && role == "master" {
				candidate = v
				return v.Kill()
			}
		}
		return errors.New("both are replicas")
	})
	other := s.Servers[1]
	if other == candidate {
		other = s.Servers[2]
	}
	s.waitSettled(other)
	l.must(master.Restart(t.Context()))
	l.must(candidate.Restart(t.Context()))
	s.waitSettled(other)

	epochs := map[uint64]string{}
	for _, f := range s.failovers() {
		epochs[f.GetEpoch()] += client.HostPort(f.GetTo())
		if f.GetOutcome() == 0 {
			t.Errorf("failover %d is open", f.GetEpoch())
		}
	}
	if len(epochs) != 2 || epochs[newest(epochs)] != other.At {
		t.Errorf("epochs and their candidates: %v; want two, the last for %s", epochs, other.At)
	}
}

func newest(epochs map[uint64]string) uint64 {
	var n uint64
	for e := range epochs {
		n = max(n, e)
	}
	return n
}

// TestRestartedNodesDoNotFailOverRecoveredMaster kills all nodes at the start of a failover and restarts them
// after the master has recovered. They must not replace the master.
func TestRestartedNodesDoNotFailOverRecoveredMaster(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("late", groupOptions{})
	master := s.Servers[0]
	l.arm(l.leader(), "begin.after-commit")
	l.must(master.Freeze())
	// The leader exits after committing the failover. The other nodes must be killed before they
	// elect a new leader.
	l.eventually("the leader exits during the failover", waitLimit, func(context.Context) error {
		if len(l.Running()) == len(l.Nodes) {
			return errors.New("all nodes are running")
		}
		return nil
	})
	for _, n := range l.Running() {
		l.must(n.Kill())
	}
	l.must(master.Thaw())
	for _, v := range s.Servers[1:] {
		if role, err := v.Role(t.Context()); err != nil || role == "master" {
			t.Fatalf("%s has the role %s, %v: the nodes were killed too late", v.Name(), role, err)
		}
	}
	for _, n := range l.Nodes {
		n.SetEnv()
		l.must(n.Launch())
	}
	l.waitFormed()
	s.waitSettled(master)
	for _, f := range s.failovers() {
		if f.GetSwitched() {
			t.Errorf("failover %d switched a master that was up", f.GetEpoch())
		}
	}
}

// TestNeverSyncedReplicaIsNotPromoted checks that a replica that still waits for its first full resync is not
// promoted, because that would empty the group.
func TestNeverSyncedReplicaIsNotPromoted(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.emptyGroup("unsynced")
	// The master lists its replica, but delays the full resync by a minute.
	master := s.add(redisOptions("unsynced-0", "", "repl-diskless-sync-delay 60"))
	replica := s.add(redisOptions("unsynced-1", master.At))
	l.must(master.Client.Set(t.Context(), "key", "value", 0).Err())
	s.monitor(l.Nodes[0], groupOptions{})
	l.eventually("the replica is known", waitLimit, func(ctx context.Context) error {
		for _, n := range l.Nodes {
			m, err := n.Master(ctx, s.Name)
			if err != nil || len(m.GetInstances()) != 2 {
				return fmt.Errorf("%s: %v, %w", n.Name(), m.GetInstances(), err)
			}
		}
		return nil
	})
	l.must(master.Kill())
	s.waitODown()
	l.sleep(3 * downAfter)
	if role, err := replica.Role(t.Context()); err != nil || role == "master" {
		t.Errorf("the replica has the role %q, %v; want it to stay a replica", role, err)
	}
	s.waitReplicaRejected(replica)
	l.must(master.Restart(t.Context()))
	l.must(master.Client.ConfigSet(t.Context(), "repl-diskless-sync-delay", "0").Err())
	s.waitSettled(master)
	s.checkSwitchCount(0)
}
