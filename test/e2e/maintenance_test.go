package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestReplicaInMaintenanceIsNotPromotedOrReconfigured checks that a replica in maintenance mode is not
// reported down, promoted or reconfigured, even after a leader change. When the maintenance ends, it
// must replicate from the new master.
func TestReplicaInMaintenanceIsNotPromotedOrReconfigured(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("aside", groupOptions{})
	master, aside, other := s.Servers[0], s.Servers[1], s.Servers[2]
	// Retry until the feature level allows maintenance mode.
	l.eventually("maintenance begins", waitLimit, func(ctx context.Context) error {
		_, err := l.follower().Admin.StartMaintenance(ctx,
			&sentinelv1.StartMaintenanceRequest{Instance: lab.Address(aside.At), Reason: "new memory"})
		return err
	})
	l.must(aside.Kill())
	s.eventually("every node sees that it is down", waitLimit, func(ctx context.Context) error {
		for _, n := range s.Cluster.Running() {
			in, err := s.instance(ctx, n, aside)
			if err != nil || !in.GetObservation().GetDown() {
				return fmt.Errorf("%s: %v, %w", n.Name(), in, err)
			}
		}
		return nil
	})
	old := l.leader()
	l.must(old.Kill())
	l.leader()
	l.sleep(2 * downAfter)
	for _, n := range s.Cluster.Running() {
		in, err := s.instance(t.Context(), n, aside)
		if err != nil || len(in.GetVotes()) > 0 || in.GetMaintenance().GetReason() != "new memory" {
			t.Errorf("%s: got %v, %v; want no votes, and a maintenance for new memory", n.Name(), in, err)
		}
	}
	if events := s.events(s.Name); countEvents(events, "+sdown") > 0 || countEvents(events, "+maintenance") != 1 {
		t.Errorf("the replica in maintenance mode was reported down:%s", formatEvents(events))
	}
	l.must(old.Restart(t.Context()))
	l.waitFormed()
	l.must(aside.Restart(t.Context()))
	s.eventually("the restarted replica keeps its master", waitLimit, func(ctx context.Context) error {
		return s.Replicating(ctx, master)
	})

	l.must(master.Kill())
	if to := s.waitNewMaster(master); to != other {
		t.Fatalf("%s was promoted; want %s", to.Name(), other.Name())
	}
	s.eventually("the failover finishes without that replica", waitLimit, func(context.Context) error {
		if f := s.failovers()[0]; f.GetOutcome() != sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED {
			return fmt.Errorf("%v", f)
		}
		return nil
	})
	if role, err := aside.Role(t.Context()); err != nil || !strings.HasPrefix(role, "slave "+master.At) {
		t.Errorf("the replica was reconfigured: %q, %v; want no error and the prefix %v", role, err, "slave "+master.At)
	}
	l.must(master.Restart(t.Context()))
	code, _, stderr := execute(t, paths.ctl, "--endpoints", l.follower().GRPCAddr(), "maintenance", "end", aside.At)
	if code != 0 {
		t.Fatalf("exit %d: %s; want exit code 0", code, stderr)
	}
	s.waitSettled(other)
	s.checkSwitchCount(1)
}

// instance returns a node's view of one server of the group.
func (s *group) instance(ctx context.Context, n *node, v *server) (*sentinelv1.Instance, error) {
	m, err := n.Master(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	if in := v.In(m); in != nil {
		return in, nil
	}
	return nil, fmt.Errorf("%s does not know %s", n.Name(), v.Name())
}

// TestHostDrainMovesMastersDespiteLeaderCrash checks that host drain moves the masters off a host and
// puts its instances into maintenance mode, even if the leader dies meanwhile. The last replica of a
// group is refused. The test then undrains the host.
func TestHostDrainMovesMastersDespiteLeaderCrash(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	const near, far = "127.0.0.1", "127.0.0.2"
	var groups []*group
	for i, hosts := range [][]string{{far, near, near}, {far, near, far, near}, {near, far, near}, {near, far}} {
		s := l.emptyGroup(fmt.Sprintf("drain%d", i))
		for k, host := range hosts {
			o := launcher.RedisOptions{Name: fmt.Sprintf("%s-%d", s.Name, k), Host: host}
			if k > 0 {
				o.ReplicaOf = s.Servers[0].At
			}
			s.add(o)
		}
		l.eventually(s.Name+" is in sync", waitLimit, func(ctx context.Context) error {
			return errors.Join(s.Replicating(ctx, s.Servers[0]), s.Servers[0].Client.Set(ctx, "key", "value", 0).Err())
		})
		s.monitor(l.Nodes[0], groupOptions{})
		groups = append(groups, s)
	}
	for _, s := range groups {
		s.waitSettled(s.Servers[0])
	}
	leader := l.leader()
	asked := l.follower()
	drain := []string{"--endpoints", asked.GRPCAddr(), "--timeout", "20s", "host", "drain", far, "--reason", "kernel"}
	l.eventually("a dry run sees the last replica", waitLimit, func(context.Context) error {
		code, stdout, stderr := execute(t, paths.ctl, append(drain, "--dry-run")...)
		if code != 4 || strings.Count(stdout, "in maintenance") != 4 || strings.Count(stdout, "refused") != 1 {
			return fmt.Errorf("exit %d: %s %s", code, stdout, stderr)
		}
		return nil
	})
	dead := make(chan error, 1)
	go func() {
		// Kill the leader as soon as the first switchover begins.
		for ctx := t.Context(); ; {
			m, err := asked.Master(ctx, groups[0].Name)
			if err == nil && m.GetFailover() != nil || m.GetEpoch() > 0 || ctx.Err() != nil {
				dead <- leader.Kill()
				return
			}
		}
	}()
	code, stdout, stderr := execute(t, paths.ctl, drain...)
	if code != 4 || strings.Count(stdout, "in maintenance") != 4 || strings.Count(stdout, "refused") != 1 {
		t.Fatalf("exit %d: %s %s", code, stdout, stderr)
	}
	l.must(<-dead)
	l.must(leader.Restart(t.Context()))
	l.waitFormed()
	for i, s := range groups {
		r, err := asked.Masters.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: s.Name})
		if err != nil || r.GetMaster().GetAddress().GetHost() != near {
			t.Fatalf("%s: got %v, %v; want the master on %s", s.Name, r, err, near)
		}
		for _, in := range r.GetMaster().GetInstances() {
			drained := in.GetAddress().GetHost() == far && i != 3
			if p := in.GetMaintenance(); (p != nil) != drained || drained && p.GetReason() != "kernel" {
				t.Errorf("%s: got %v; want a maintenance for the kernel: %t", s.Name, in, drained)
			}
		}
	}
	code, _, stderr = execute(t, paths.ctl, "--endpoints", asked.GRPCAddr(), "host", "undrain", far, "--wait",
		"--max-wait", "30s")
	if code != 0 {
		t.Fatalf("exit %d: %s; want exit code 0", code, stderr)
	}
	for i, s := range groups {
		if i < 2 {
			s.checkSwitchCount(1)
			s.waitSettled(s.waitNewMaster(s.Servers[0]))
		} else {
			s.waitSettled(s.Servers[0])
			s.checkNoFailover()
		}
	}
}
