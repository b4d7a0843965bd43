package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/failover/executor"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// arm has a node die, or freeze, at a point of its next failover as the leader, and makes it the leader.
func (l *testLab) arm(n *node, point string) {
	l.t.Helper()
	n.SetEnv("SENTINELD_FAILPOINT=" + point)
	l.must(n.Restart(l.t.Context()))
	l.waitFormed()
	l.makeLeader(n)
}

// disarm lets a node that died at its point live again.
func (l *testLab) disarm(n *node) {
	l.t.Helper()
	n.SetEnv()
	l.must(n.Restart(l.t.Context()))
	l.waitFormed()
}

// waitExit waits until a node has died at its point.
func (l *testLab) waitExit(n *node) {
	l.t.Helper()
	l.eventually(n.Name()+" dies at its point", waitLimit, func(context.Context) error {
		if n.Running() {
			return errors.New("it lives")
		}
		return nil
	})
}

// TestLeaderDiesAtEachPoint: the leader of a failover dies between two of its effects. Another finishes the work: one
// master, everyone follows it, the failover is closed, and the master moved once.
func TestLeaderDiesAtEachPoint(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	var points []executor.Point
	for _, p := range executor.Points() {
		// Adopting and reappointing are no steps of a crash's failover: see TestLeaderDiesWhileCorrecting. Nor are those of a switchover:
		// see TestSwitchoverLosesItsLeader.
		switch name, _, _ := strings.Cut(string(p), "."); name {
		case "adopt", "reappoint", "pause", "step-down", "check", "rollback", "move":
		default:
			points = append(points, p)
		}
	}
	half := len(points) / 2
	for name, points := range map[string][]executor.Point{"first": points[:half], "second": points[half:]} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup(name, groupOptions{})
			master := s.Servers[0]
			for i, p := range points {
				master = s.leaderDiesAt(l.Nodes[i%len(l.Nodes)], p, master)
				if t.Failed() {
					t.Fatalf("at point %s", p)
				}
			}
			s.checkSwitchCount(len(points))
		})
	}
}

// leaderDiesAt goes through one failover, and gives the master that it made.
func (s *group) leaderDiesAt(n *node, p executor.Point, master *server) *server {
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

// TestLeaderDiesWhilePuttingBack: the leader dies with the candidate promoted and nothing switched, the old master is
// back before another leads, and that one dies while it makes the candidate a replica again.
func TestLeaderDiesWhilePuttingBack(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("putback", groupOptions{})
	master := s.Servers[0]
	for _, p := range []executor.Point{executor.BeforeDemote, executor.AfterDemote} {
		l.armAll(string(p))
		first := l.Nodes[0]
		l.arm(first, string(executor.AfterPromote))
		l.must(master.Freeze())
		l.waitExit(first)
		l.must(master.Thaw())
		l.eventually("the next leader dies too", waitLimit, func(context.Context) error {
			if n := len(l.Running()); n > 1 {
				return fmt.Errorf("%d nodes live", n)
			}
			return nil
		})
		s.waitSettledDespiteCrashes(2, master)
	}
	s.checkSwitchCount(0)
}

// TestLeaderDiesWhileCorrecting: the group was changed by hand, and the leader dies while it makes the master a master again,
// or adopts the new one.
func TestLeaderDiesWhileCorrecting(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("byhand", groupOptions{})
	master, other := s.Servers[0], s.Servers[1]
	for _, p := range []executor.Point{executor.BeforeReappoint, executor.AfterReappoint} {
		l.armAll(string(p))
		// A replica of nobody: of one of its own replicas it would be in sync with itself.
		l.must(master.Client.Do(t.Context(), "REPLICAOF", "127.0.0.1", "1").Err())
		s.waitSettledDespiteCrashes(1, master)
	}
	for _, p := range []executor.Point{executor.BeforeAdopt, executor.AfterAdopt} {
		// Without that, nothing would show that the new master was promoted from among the replicas, and the group would be held.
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

// waitReplIDKnown waits until every node knows the replication id that the master has by now.
func (s *group) waitReplIDKnown(master *server) {
	s.t.Helper()
	s.eventually("the history of "+s.Name, waitLimit, func(ctx context.Context) error {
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
				if client.HostPort(in.GetAddress()) == master.At && !strings.Contains(info, "master_replid:"+in.GetReplId()) {
					return fmt.Errorf("%s knows %s", n.Name(), in.GetReplId())
				}
			}
		}
		return nil
	})
}

// armAll has every node die at a point.
func (l *testLab) armAll(point string) {
	l.t.Helper()
	for _, n := range l.Nodes {
		n.SetEnv("SENTINELD_FAILPOINT=" + point)
		l.must(n.Restart(l.t.Context()))
		l.waitFormed()
	}
}

// waitSettledDespiteCrashes waits until the group is at rest although nodes die at their points: each lives again without its point.
// At least as many must have died.
func (s *group) waitSettledDespiteCrashes(deaths int, master *server) {
	s.t.Helper()
	died := 0
	s.eventually(s.Name+" is at rest in spite of deaths", waitLimit, func(ctx context.Context) error {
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

// TestFrozenLeaderWakes: a leader stops between its check and its command, is overtaken, and wakes. Its command takes no effect.
func TestFrozenLeaderWakes(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("asleep", groupOptions{})
	master := s.Servers[0]
	sleeper := l.Nodes[0]
	l.arm(sleeper, string(executor.AfterFence)+":freeze")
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
