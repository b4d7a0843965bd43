package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// recover runs sentineld recover with the node's configuration file, and checks the exit status and
// output.
func (l *testLab) recover(n *node, status int, want string, args ...string) {
	l.t.Helper()
	code, stdout, stderr := execute(l.t, paths.node, append([]string{"recover", n.ConfigPath()}, args...)...)
	if code != status || !strings.Contains(stdout+stderr, want) {
		l.t.Fatalf("recover %v: status %d, want %d with %q; %s%s", args, code, status, want, stdout, stderr)
	}
}

// clusterID returns the cluster ID in a node's local state.
func clusterID(ctx context.Context, n *node) (string, error) {
	s, err := n.Cluster.GetStatus(ctx,
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	return s.GetClusterId(), err
}

// TestRecoverRebuildsClusterFromOneSurvivor permanently loses two of three nodes after a switchover that
// the survivor missed. The recovered survivor must not undo the switchover. Two empty nodes then join, a
// failover succeeds, and a lost node that returns learns that it was removed.
func TestRecoverRebuildsClusterFromOneSurvivor(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("kept", groupOptions{})
	second := s.Servers[1]
	survivor, lost := l.Nodes[0], l.Nodes[1:]
	before, err := clusterID(t.Context(), survivor)
	l.must(err)
	l.must(survivor.Stop())
	l.ctl(lost[0], 0, "switchover", s.Name, "--to", second.At)
	s.waitSettled(second)
	replID, err := second.Info(t.Context(), "replication", "master_replid")
	l.must(err)
	l.must(launcher.KillAll(lost[0].Process, lost[1].Process))
	old := filepath.Join(t.TempDir(), "old")
	l.must(os.Rename(dataDir(lost[0]), old))
	l.must(os.RemoveAll(dataDir(lost[1])))

	l.recover(survivor, 2, "usage: sentineld recover --force-new-cluster")
	l.must(survivor.Start(t.Context()))
	l.recover(survivor, 4, "; stop it first", "--force-new-cluster", "--yes")
	alone := filepath.Join(t.TempDir(), "alone.backup")
	if said := l.ctl(survivor, 0, "backup", alone); !strings.Contains(said, "local") {
		t.Errorf("a backup without a leader printed %q", said)
	}
	if stdout := l.ctl(survivor, 0, "inspect", alone); !strings.Contains(stdout, "local state (no leader)") ||
		!strings.Contains(stdout, s.Servers[0].At) {
		t.Errorf(`inspect printed %s; want it to contain "local state (no leader)" and %v`, stdout, s.Servers[0].At)
	}
	l.must(survivor.Stop())
	l.recover(survivor, 2, "cannot ask for confirmation without a terminal", "--force-new-cluster")
	l.recover(survivor, 4, "there is nothing to recover", "--force-new-cluster", "--yes", "--dir", t.TempDir())
	l.recover(survivor, 0, "cluster "+before+" was recovered as cluster ", "--force-new-cluster", "--yes")
	l.recover(survivor, 0, "nothing was changed", "--force-new-cluster", "--yes")

	// The single node becomes the leader immediately, and adopts the master that the lost nodes
	// promoted.
	l.must(survivor.Restart(t.Context()))
	s.waitSettled(second)
	if now, err := second.Info(t.Context(), "replication", "master_replid"); err != nil || now != replID {
		t.Errorf("%s was demoted in between: replication ID %s, then %s, %v", second.Name(), replID, now, err)
	}
	m, err := survivor.Master(t.Context(), s.Name)
	l.must(err)
	after, err := clusterID(t.Context(), survivor)
	l.must(err)
	if m.GetEpoch() < 1_000_000 || after == before || after == "" {
		t.Errorf("epoch %d, cluster %s, before %s", m.GetEpoch(), after, before)
	}
	if events := s.events(""); countEvents(events, "+recovered") != 1 || countEvents(events, "+adopt-master") != 1 ||
		countEvents(events, "+odown") != 0 {
		t.Errorf("events:%s", formatEvents(events))
	}

	for _, n := range lost {
		l.must(os.Mkdir(dataDir(n), 0o700))
		l.must(n.Start(t.Context()))
	}
	l.waitFormed()
	l.must(second.Kill())
	third := s.waitNewMaster(second)
	l.must(second.Restart(t.Context()))
	s.waitSettled(third)
	if third == second || m.GetEpoch() >= s.failovers()[0].GetEpoch() {
		t.Errorf("%s, %v after epoch %d", third.Name(), s.failovers()[0], m.GetEpoch())
	}

	n := lost[0]
	l.must(n.Stop())
	l.must(os.RemoveAll(dataDir(n)))
	l.must(os.Rename(old, dataDir(n)))
	l.must(n.Start(t.Context()))
	l.eventually("the lost node knows that it was removed", waitLimit, func(ctx context.Context) error {
		st, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err == nil && st.GetRole() != sentinelv1.NodeRole_NODE_ROLE_REMOVED {
			err = fmt.Errorf("its role is %v", st.GetRole())
		}
		return err
	})
	if err := l.client(n.Addr(), "").Do(t.Context(), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", s.Name).Err(); err == nil {
		t.Error("the removed node serves lookups; want an error")
	}
	for _, other := range []*node{survivor, lost[1]} {
		st, err := other.Cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
		if err != nil || st.GetClusterId() != after || st.GetLeaderNodeId() == "" {
			t.Errorf("%s: got %v, %v; want cluster %s with a leader", other.Name(), st, err, after)
		}
	}
	if err := s.Replicating(t.Context(), third); err != nil {
		t.Error(err)
	}
}

// TestRestoreOfOutdatedBackupAdoptsActualMaster restores a backup that predates the last switchover.
// Nothing is reconfigured while the master is paused. On resume, the actual master is adopted without a
// demotion or any change to its replicas. The backup also restores a user.
func TestRestoreOfOutdatedBackupAdoptsActualMaster(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("old", groupOptions{password: "correct-horse-battery"})
	first, second := s.Servers[0], s.Servers[1]
	l.ctl(l.Nodes[0], 0, "user", "set", "ada", "on", ">late", "+ping")
	file := filepath.Join(t.TempDir(), "a.backup")
	var stdout string
	// Retry, because an election may be in progress.
	l.eventually("a backup", waitLimit, func(context.Context) error {
		code, out, stderr := execute(t, paths.ctl, "backup", file, "--force", "--endpoints="+l.follower().GRPCAddr())
		if code != 0 || stderr != "" {
			return fmt.Errorf("status %d, %s", code, stderr)
		}
		stdout = out
		return nil
	})
	if !strings.Contains(stdout, "1 master of cluster sentineld") {
		t.Errorf("backup printed %q; want \"1 master of cluster sentineld\" in it", stdout)
	}
	if stdout = l.ctl(l.Nodes[0], 0, "inspect", file); !strings.Contains(stdout, first.At) ||
		strings.Contains(stdout, s.Password) || !strings.Contains(stdout, "ada") {
		t.Errorf("inspect printed %s", stdout)
	}
	l.ctl(l.Nodes[0], 4, "restore", file, "--yes") // The cluster still has masters.
	l.ctl(l.follower(), 0, "switchover", s.Name, "--to", second.At)
	s.waitSettled(second)
	before, err := clusterID(t.Context(), l.Nodes[0])
	l.must(err)
	epoch := s.failovers()[0].GetEpoch()
	type untouched struct{ replID, full, partial string }
	look := func() (u untouched) {
		t.Helper()
		var errs [3]error
		u.replID, errs[0] = second.Info(t.Context(), "replication", "master_replid")
		u.full, errs[1] = second.Info(t.Context(), "stats", "sync_full")
		u.partial, errs[2] = second.Info(t.Context(), "stats", "sync_partial_ok")
		for _, err := range errs {
			l.must(err)
		}
		return u
	}
	seen := look()
	l.ctl(l.Nodes[0], 0, "remove", s.Name, "--yes")
	l.ctl(l.Nodes[0], 0, "user", "remove", "ada")
	l.ctl(l.Nodes[1], 2, "restore", file) // There is no terminal to ask for confirmation.
	if stdout = l.ctl(l.follower(), 0, "restore", file, "--yes"); !strings.HasPrefix(stdout, "restored: 1 master") {
		t.Errorf("restore printed %q; want \"restored: 1 master\" at its beginning", stdout)
	}
	if stdout = l.ctl(l.follower(), 0, "restore", file, "--yes"); !strings.Contains(stdout, "nothing was changed") {
		t.Errorf("restored again: %q; want \"nothing was changed\" in it", stdout)
	}
	for _, n := range l.Nodes {
		l.eventually("the user ada authenticates at "+n.Name(), waitLimit, func(ctx context.Context) error {
			return l.stage.Login(n.Addr(), "ada", "late").Ping(ctx).Err()
		})
		l.eventually(n.Name()+" has the restored master as paused", waitLimit, func(ctx context.Context) error {
			m, err := n.Master(ctx, s.Name)
			if err != nil {
				return err
			}
			id, err := clusterID(ctx, n)
			if client.HostPort(m.GetAddress()) != first.At ||
				!strings.HasPrefix(m.GetPause().GetReason(), "restored from a backup of ") || m.GetEpoch() <= epoch ||
				len(m.GetInstances()) != 3 || id == before {
				return fmt.Errorf("%v, cluster %s, %w", m, id, err)
			}
			return nil
		})
	}
	l.sleep(3 * downAfter)
	if err := s.Replicating(t.Context(), second); err != nil {
		t.Errorf("the group was reconfigured while it was paused: %v", err)
	}
	l.ctl(l.follower(), 0, "resume", s.Name)
	s.waitSettled(second)
	l.sleep(2 * downAfter)
	s.waitSettled(second)
	if now := look(); now != seen {
		t.Errorf("%s was reconfigured: %+v, then %+v", second.Name(), seen, now)
	}
	if events := s.events(s.Name); countEvents(events, "+adopt-master") != 1 ||
		countEvents(events, "+convert-to-slave") != 0 || countEvents(events, "+fix-slave-config") != 0 {
		t.Errorf("events:%s", formatEvents(events))
	}
	// The restored group fails over normally.
	l.must(second.Kill())
	to := s.waitNewMaster(second)
	l.must(second.Restart(t.Context()))
	s.waitSettled(to)
}
