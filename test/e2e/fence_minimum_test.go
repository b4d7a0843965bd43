package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

const ownMinimum = "min-replicas-to-write 1"

// TestFenceKeepsMinimumOfEarlierPromotion turns the fence on after a switchover, while the only replica is down.
func TestFenceKeepsMinimumOfEarlierPromotion(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("minimum", groupOptions{replicas: 1, config: []string{ownMinimum}})
	old, master := s.Servers[0], s.Servers[1]
	s.switchover("earlier", nil)
	s.waitSwitchoverEnd("earlier")
	s.waitSettled(master)
	s.must(old.Kill())
	s.waitNoReplicasError(master)
	s.setFence(true)
	s.waitMinReplicas(master, "1 4")
	if f := s.waitFinding("min_replicas_unmet"); f.GetSettling() {
		t.Errorf("got %v; want a finding that needs an operator", f)
	}
}

// TestFenceSuspendsMinimumUntilAnyReplicaIsInSync changes the leader during and after the suspension, which a
// replica with priority 0 ends.
func TestFenceSuspendsMinimumUntilAnyReplicaIsInSync(t *testing.T) {
	tier.Extended(t)
	s, old, master := newGroupWithSuspendedMinimum(t)
	s.makeLeader(s.follower())
	s.waitStatusWarning("min_replicas_suspended", ownMinimum)
	s.must(master.Client.Set(t.Context(), "k", 1, 0).Err())
	s.must(master.Client.ConfigRewrite(t.Context()).Err())

	s.must(old.Restart(t.Context()))
	s.waitMinReplicas(master, "1 4")
	s.waitMinimumSaved(master)
	s.waitFindingGone("min_replicas_suspended")

	s.must(old.Kill())
	s.makeLeader(s.follower())
	s.waitNoReplicasError(master)
}

// TestRestartEndsSuspensionOfMinimum restarts a new master after another client has saved the value 0.
func TestRestartEndsSuspensionOfMinimum(t *testing.T) {
	tier.Extended(t)
	s, _, master := newGroupWithSuspendedMinimum(t)
	s.must(master.Client.ConfigRewrite(t.Context()).Err())
	s.save(master)
	s.must(master.Kill())
	s.must(master.Restart(t.Context()))
	s.waitMinReplicas(master, "1 4")
	s.waitMinimumSaved(master)
}

// newGroupWithSuspendedMinimum returns a fenced group of two after a failover. The old master is down, and has
// priority 0.
func newGroupWithSuspendedMinimum(t *testing.T) (s *group, old, master *server) {
	t.Helper()
	s = newLab(t).newGroup("minimum", groupOptions{replicas: 1, config: []string{ownMinimum}})
	old = s.Servers[0]
	s.must(old.Client.ConfigSet(t.Context(), "replica-priority", "0").Err())
	s.must(old.Client.ConfigRewrite(t.Context()).Err())
	s.setFence(true)
	s.waitMinReplicas(old, "1 4")
	s.must(old.Kill())
	master = s.waitNewMaster(old)
	s.waitMinimumSaved(master)
	s.waitMinReplicas(master, "0 4")
	s.waitStatusWarning("min_replicas_suspended", ownMinimum)
	return s, old, master
}

// waitMinimumSaved waits until the master's configuration file has its role and the operator's minimum.
func (s *group) waitMinimumSaved(master *server) {
	s.t.Helper()
	s.eventually("the role and the minimum are saved", waitLimit, func(context.Context) error {
		file, err := os.ReadFile(filepath.Join(master.Dir(), "redis.conf"))
		if text := string(file); !strings.Contains(text, ownMinimum) || strings.Contains(text, "replicaof ") {
			return fmt.Errorf("the file has %q, %w", text, err)
		}
		return nil
	})
}

// waitNoReplicasError waits until the master rejects writes with NOREPLICAS.
func (s *group) waitNoReplicasError(master *server) {
	s.t.Helper()
	s.eventually("writes are rejected", waitLimit, func(ctx context.Context) error {
		if err := master.Client.Set(ctx, "k", 2, 0).Err(); !redis.HasErrorPrefix(err, "NOREPLICAS") {
			return fmt.Errorf("got %w; want NOREPLICAS", err)
		}
		return nil
	})
}
