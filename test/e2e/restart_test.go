package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// filledKeys is the number of keys that [group.fill] writes.
const filledKeys = 500

// save makes a server write its RDB file. It retries, because Redis rejects SAVE until it has
// reaped the child process of a full resync, up to 0.1 s after the resync.
func (s *group) save(v *server) {
	s.t.Helper()
	s.eventually(v.Name()+" has saved", waitLimit, func(ctx context.Context) error { return v.Client.Save(ctx).Err() })
}

// fill writes keys, and waits until every replica has them in its append-only file.
func (s *group) fill(master *server) {
	s.t.Helper()
	pipe := master.Client.Pipeline()
	for n := range filledKeys {
		pipe.Set(s.t.Context(), fmt.Sprint("kept-", n), n, 0)
	}
	_, err := pipe.Exec(s.t.Context())
	s.must(err)
	s.eventually("all replicas have the keys", waitLimit, func(ctx context.Context) error {
		for _, v := range s.Servers {
			text, err := v.Client.Info(ctx, "persistence").Result()
			if err != nil {
				return err
			}
			if !strings.Contains(text, "aof_rewrite_in_progress:0") ||
				!strings.Contains(text, "aof_rewrite_scheduled:0") {
				return fmt.Errorf("%s is rewriting its AOF", v.Name())
			}
			if err := checkFilled(ctx, v); err != nil {
				return err
			}
		}
		return nil
	})
}

// checkFilled returns an error unless the server has all keys that [group.fill] writes.
func checkFilled(ctx context.Context, v *server) error {
	var keys []string
	for n := range filledKeys {
		keys = append(keys, fmt.Sprint("kept-", n))
	}
	n, err := v.Client.Exists(ctx, keys...).Result()
	if err == nil && n != filledKeys {
		err = fmt.Errorf("%s has %d of %d keys", v.Name(), n, filledKeys)
	}
	return err
}

// TestReplicaTakesOverFromAOFAfterPowerLoss kills all instances at the same time and restarts only the replicas. One of them
// must take over with the data from its append-only file.
func TestReplicaTakesOverFromAOFAfterPowerLoss(t *testing.T) {
	l := newLab(t)
	s := l.newGroup("power", groupOptions{config: []string{"appendonly yes"}})
	master := s.Servers[0]
	s.fill(master)
	s.waitDataKnown(master)
	for _, v := range s.Servers {
		l.must(v.Kill())
	}
	for _, v := range s.Servers[1:] {
		l.must(v.Restart(t.Context()))
	}
	to := s.waitNewMaster(master)
	s.waitSettled(to)
	l.must(checkFilled(t.Context(), to))
	l.must(master.Restart(t.Context()))
	s.waitSettled(to)
	l.must(checkFilled(t.Context(), to))
}

// TestRolesAreRestoredIfAllInstancesRestartAsMasters restarts a group whose instances cannot save their roles, so that each
// comes back as a master. The cluster must restore the previous roles without data loss.
func TestRolesAreRestoredIfAllInstancesRestartAsMasters(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.emptyGroup("roles")
	for i := range 3 {
		s.add(launcher.RedisOptions{
			Name: fmt.Sprint("roles-", i), Config: []string{"appendonly yes", `rename-command CONFIG ""`},
		})
	}
	master := s.Servers[0]
	for _, v := range s.Servers[1:] {
		l.must(v.ReplicaOf(t.Context(), master))
	}
	l.eventually("the replicas are connected", waitLimit, func(ctx context.Context) error {
		return s.Replicating(ctx, master)
	})
	s.monitor(l.Nodes[0], groupOptions{})
	s.fill(master)
	s.waitSettled(master)
	s.waitDataKnown(master)
	for _, v := range s.Servers {
		l.must(v.Kill())
	}
	for _, v := range s.Servers {
		l.must(v.Restart(t.Context()))
	}
	s.waitSettled(master)
	for _, v := range s.Servers {
		l.must(checkFilled(t.Context(), v))
	}
}

// waitDataKnown waits until the group is settled and every node has read every instance again. The
// nodes then know which data the instances have.
func (s *group) waitDataKnown(master *server) {
	s.t.Helper()
	s.waitSettled(master)
	began := time.Now()
	for _, n := range s.Nodes {
		s.eventually(n.Name()+" has read the instances again", waitLimit, func(ctx context.Context) error {
			// ExplainMaster makes the node read the instances now. Otherwise it reads them every 10
			// s.
			if _, err := n.Admin.ExplainMaster(ctx,
				&sentinelv1.ExplainMasterRequest{
					Name: s.Name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL,
				}); err != nil {
				return err
			}
			most := time.Since(began).Milliseconds()
			m, err := n.Master(ctx, s.Name)
			for _, in := range m.GetInstances() {
				if age := in.GetObservation().GetInfoAgeMs(); age < 0 || age >= most {
					return fmt.Errorf("%s was read %d ms ago", client.HostPort(in.GetAddress()), age)
				}
			}
			return err
		})
	}
}

// waitNoPersistenceKnown waits until every node knows that the instances have no persistence. A
// node checks that within a second.
func (s *group) waitNoPersistenceKnown() {
	s.t.Helper()
	for _, n := range s.Nodes {
		s.eventually(n.Name()+" knows that persistence is off", waitLimit, func(ctx context.Context) error {
			m, err := n.Master(ctx, s.Name)
			for _, in := range m.GetInstances() {
				if !in.GetObservation().GetSavesNothing() {
					return fmt.Errorf("the persistence of %s is not known to be off", client.HostPort(in.GetAddress()))
				}
			}
			return err
		})
	}
}
