package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// arm restarts a node with a failpoint, at which it exits or freezes, and makes it the leader.
func (l *testLab) arm(n *node, point string) {
	l.t.Helper()
	n.SetEnv("SENTINELD_FAILPOINT=" + point)
	l.must(n.Restart(l.t.Context()))
	l.waitFormed()
	l.makeLeader(n)
}

// disarm restarts a node without its failpoint.
func (l *testLab) disarm(n *node) {
	l.t.Helper()
	n.SetEnv()
	l.must(n.Restart(l.t.Context()))
	l.waitFormed()
}

// waitExit waits until the process of a node has exited.
func (l *testLab) waitExit(n *node) {
	l.t.Helper()
	l.eventually(n.Name()+" exits at its failpoint", waitLimit, func(context.Context) error {
		if n.Running() {
			return errors.New("the node is still running")
		}
		return nil
	})
}

// TestFailoverSurvivesLeaderCrashAtEachFailpoint kills the leader between each two effects of a
// failover. The next leader must finish the failover: there is one master, all other servers replicate
// from it, and the master has changed once.
func TestFailoverSurvivesLeaderCrashAtEachFailpoint(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	var points []procedure.Point
	for _, p := range procedure.Points() {
		// The failover of a crash does not reach the points of adoption and reappointment (see
		// TestAdoptionAndReappointmentSurviveLeaderCrash) or of a switchover (see
		// TestSwitchoverSurvivesLeaderFailure).
		switch name, _, _ := strings.Cut(string(p), "."); name {
		case "adopt", "reappoint", "pause", "step-down", "check", "rollback", "move":
		default:
			points = append(points, p)
		}
	}
	half := len(points) / 2
	for name, points := range map[string][]procedure.Point{"first": points[:half], "second": points[half:]} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup(name, groupOptions{})
			master := s.Servers[0]
			for i, p := range points {
				master = s.leaderDiesAt(l.Nodes[i%len(l.Nodes)], p, master)
				if t.Failed() {
					t.Fatalf("failed at failpoint %s", p)
				}
			}
			s.checkSwitchCount(len(points))
		})
	}
}

// leaderDiesAt runs one failover in which the leader n exits at point p, and returns the new
// master.
func (s *group) leaderDiesAt(n *node, p procedure.Point, master *server) *server {
	s.t.Helper()
	s.t.Logf("point %s, leader %s, master %s", p, n.Name(), master.Name())
	s.arm(n, string(p))
	s.must(master.Kill())
	if strings.HasPrefix(string(p), "demote.") {
		// The old master is demoted when it returns.
		to := s.waitNewMaster(master)
		s.waitSettled(to)
		s.must(master.Restart(s.t.Context()))
		s.waitExit(n)
		s.waitSettled(to)
		s.disarm(n)
		s.waitSettled(to)
		return to
	}
	s.waitExit(n)
	to := s.waitNewMaster(master)
	s.waitSettled(to)
	s.disarm(n)
	s.must(master.Restart(s.t.Context()))
	s.waitSettled(to)
	return to
}

// TestFailoverAtOffsetZeroSurvivesRestartOfAllNodes restarts all nodes after the leader has chosen a replica that
// has received nothing since its first sync. No node then has a reading of the master.
func TestFailoverAtOffsetZeroSurvivesRestartOfAllNodes(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.emptyGroup("new")
	master := s.add(launcher.RedisOptions{Config: []string{"repl-ping-replica-period 3600"}})
	replica := s.add(launcher.RedisOptions{ReplicaOf: master.At})
	l.eventually("the replica is in sync", waitLimit, func(ctx context.Context) error {
		return s.Replicating(ctx, master)
	})
	leader := l.Nodes[0]
	l.arm(leader, string(procedure.AfterBegin)+":freeze")
	// Without a quorum of the other two nodes, they cannot finish the failover before they are killed.
	s.monitor(leader, groupOptions{quorum: 3})
	s.waitSettled(master)
	l.must(master.Kill())
	l.eventually("the leader has chosen the replica", waitLimit, func(ctx context.Context) error {
		if m, err := l.Nodes[1].Master(ctx, s.Name); m.GetFailover() == nil {
			return errors.Join(errors.New("no failover is open"), err)
		}
		return nil
	})
	l.must(launcher.KillAll(l.Nodes[0].Process, l.Nodes[1].Process, l.Nodes[2].Process))
	if offset, err := replica.Info(t.Context(), "replication", "slave_repl_offset"); offset != "0" {
		t.Fatalf("the replica has the offset %q, %v; want a replica at offset 0", offset, err)
	}
	leader.SetEnv()
	l.must(l.Start(t.Context()))
	s.waitSettled(replica)
	s.checkSwitchCount(1)
}

// TestFailoverRollbackSurvivesLeaderCrash kills the leader after it has promoted the candidate but before
// the switch. The old master returns before the next election, and the next leader dies while it
// demotes the candidate.
func TestFailoverRollbackSurvivesLeaderCrash(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("putback", groupOptions{})
	master := s.Servers[0]
	for _, p := range []procedure.Point{procedure.BeforeDemote, procedure.AfterDemote} {
		l.armAll(string(p))
		first := l.Nodes[0]
		l.arm(first, string(procedure.AfterPromote))
		l.must(master.Freeze())
		l.waitExit(first)
		l.must(master.Thaw())
		l.eventually("the next leader dies too", waitLimit, func(context.Context) error {
			if n := len(l.Running()); n > 1 {
				return fmt.Errorf("%d nodes are running", n)
			}
			return nil
		})
		s.waitSettledDespiteCrashes(2, master)
	}
	s.checkSwitchCount(0)
}

// TestAdoptionAndReappointmentSurviveLeaderCrash reconfigures the group manually, and kills the leader
// while it reappoints the recorded master or adopts the new one.
func TestAdoptionAndReappointmentSurviveLeaderCrash(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newGroup("byhand", groupOptions{})
	master, other := s.Servers[0], s.Servers[1]
	for _, p := range []procedure.Point{procedure.BeforeReappoint, procedure.AfterReappoint} {
		l.armAll(string(p))
		// Use an address without a server. As a replica of one of its own replicas, the master
		// would be in sync with itself.
		l.must(master.Client.Do(t.Context(), "REPLICAOF", "127.0.0.1", "1").Err())
		s.waitSettledDespiteCrashes(1, master)
	}
	for _, p := range []procedure.Point{procedure.BeforeAdopt, procedure.AfterAdopt} {
		// Otherwise nothing would prove that the new master was one of the replicas, and the group
		// would be held.
		s.waitReplIDKnown(master)
		for _, n := range l.Nodes {
			l.must(n.Kill())
		}
		l.must(other.ReplicaOf(t.Context(), nil))
		for _, v := range s.Servers {
			if v != other {
				l.must(v.ReplicaOf(t.Context(), other))
			}
		}
		for _, n := range l.Nodes {
			n.SetEnv("SENTINELD_FAILPOINT=" + string(p))
			l.must(n.Launch())
		}
		s.waitSettledDespiteCrashes(1, other)
		master, other = other, master
	}
}

// waitReplIDKnown waits until every running node knows the master's current replication ID.
func (s *group) waitReplIDKnown(master *server) {
	s.t.Helper()
	s.eventually("every node knows the replication ID of "+s.Name, waitLimit, func(ctx context.Context) error {
		info, err := master.Client.Info(ctx, "replication").Result()
		if err != nil {
			return err
		}
		for _, n := range s.Cluster.Running() {
			m, err := n.Master(ctx, s.Name)
			if err != nil {
				return err
			}
			for _, in := range m.GetInstances() {
				if client.HostPort(in.GetAddress()) == master.At &&
					!strings.Contains(info, "master_replid:"+in.GetReplId()) {
					return fmt.Errorf("%s has the replication ID %s", n.Name(), in.GetReplId())
				}
			}
		}
		return nil
	})
}

// armAll restarts every node with the failpoint.
func (l *testLab) armAll(point string) {
	l.t.Helper()
	for _, n := range l.Nodes {
		n.SetEnv("SENTINELD_FAILPOINT=" + point)
		l.must(n.Restart(l.t.Context()))
		l.waitFormed()
	}
}

// waitSettledDespiteCrashes waits until at least deaths nodes have exited at their failpoints and
// the group is settled. It restarts each such node without its failpoint.
func (s *group) waitSettledDespiteCrashes(deaths int, master *server) {
	s.t.Helper()
	died := 0
	s.eventually(s.Name+" is settled despite the crashes", waitLimit, func(ctx context.Context) error {
		for _, n := range s.Nodes {
			if !n.Running() {
				died++
				n.SetEnv()
				return errors.Join(errors.New(n.Name()+" had died"), n.Launch())
			}
		}
		if died < deaths {
			return fmt.Errorf("%d nodes have died", died)
		}
		for _, n := range s.Nodes {
			if err := n.Settled(ctx, s.Group, master); err != nil {
				return err
			}
		}
		return s.Replicating(ctx, master)
	})
}

// TestStaleCommandOfThawedLeaderHasNoEffect freezes a leader between its check and its command, and
// thaws it after another leader has done the failover. The stale command must have no effect.
func TestStaleCommandOfThawedLeaderHasNoEffect(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("asleep", groupOptions{})
	master := s.Servers[0]
	sleeper := l.Nodes[0]
	l.arm(sleeper, string(procedure.AfterFence)+":freeze")
	l.must(master.Kill())
	awake := s.withoutNode(sleeper)
	to := awake.waitNewMaster(master)
	awake.waitSettled(to)
	l.must(sleeper.Thaw())
	l.waitFormed()
	l.must(master.Restart(t.Context()))
	s.waitSettled(to)
	l.sleep(3 * downAfter)
	s.waitSettled(to)
	s.checkSwitchCount(1)
}
