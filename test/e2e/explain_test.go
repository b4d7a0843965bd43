package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	// groupsPerLab is the number of groups that one lab has ports for. concurrentGroups is the number
	// that run at a time. It is too small to trigger the failover brake if all are down together.
	groupsPerLab     = 40
	concurrentGroups = 6
)

// replicaFaults are the faults that a replica can have when its group is explained.
var replicaFaults = []struct {
	name string
	// cause injects the fault into the replica while the group receives writes.
	cause func(ctx context.Context, v *server) error
	// silent is true if the replica stops responding.
	silent bool
}{
	{name: "behind", cause: func(ctx context.Context, v *server) error {
		// The replica cannot reconnect to its master, so it misses all later writes.
		return errors.Join(v.Client.ConfigSet(ctx, "masterauth", "wrong").Err(),
			v.Client.Do(ctx, "CLIENT", "KILL", "TYPE", "master").Err())
	}},
	{name: "dead", silent: true, cause: func(_ context.Context, v *server) error { return v.Kill() }},
	{name: "frozen", silent: true, cause: func(_ context.Context, v *server) error { return v.Freeze() }},
	{name: "restarted", cause: func(ctx context.Context, v *server) error { return v.Restart(ctx) }},
	{name: "frozen for a moment", cause: func(ctx context.Context, v *server) error {
		err := v.Freeze()
		wait.Sleep(ctx, downAfter/4)
		return errors.Join(err, v.Thaw())
	}},
}

// TestExplainPredictsThePromotedReplica checks in random groups that the replica that explain names is
// promoted when the master dies, and that no replica is promoted if explain names none. E2E_SETS sets
// the number of groups.
func TestExplainPredictsThePromotedReplica(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	groups := envInt(t, "E2E_SETS", tier.Pick(concurrentGroups, 200))
	seed := uint64(envInt(t, "E2E_SEED", rand.IntN(1<<30)))
	t.Logf("to repeat this run, set E2E_SEED=%d", seed)
	for first := 0; first < groups; first += groupsPerLab {
		t.Run(fmt.Sprintf("from %d", first), func(t *testing.T) {
			l := newLab(t)
			turn := parallelLimiter(concurrentGroups)
			for n := first; n < min(groups, first+groupsPerLab); n++ {
				t.Run(fmt.Sprint(n), func(t *testing.T) {
					turn(t)
					l.in(t).checkPrediction(fmt.Sprintf("explained-%d", n), rand.New(rand.NewPCG(seed, uint64(n))))
				})
			}
		})
	}
}

// checkPrediction starts a random group, asks which replica would be promoted, kills the
// master and compares the result.
func (l *testLab) checkPrediction(name string, r *rand.Rand) {
	// Without replication PINGs, the offsets of an idle group stay constant.
	s := l.newGroup(name, groupOptions{replicas: 2 + r.IntN(2), password: "hush", config: withoutReplPings()})
	defer s.remove()
	silent, what := s.injectReplicaFaults(r)
	// Links that broke within two seconds of each other count as having broken together. Wait, so
	// that the replicas are classified the same way before and after the crash.
	l.sleep(4 * downAfter)
	leader := l.leader()
	var x *sentinelv1.ExplainMasterResponse
	l.eventually(name+" has an up-to-date explanation", waitLimit, func(ctx context.Context) error {
		var err error
		if x, err = leader.Admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: name}); err != nil {
			return err
		}
		return s.checkExplanationCurrent(ctx, x, silent)
	})
	what = fmt.Sprintf("%s; winner %v of %v", what, x.GetWinner(), x.GetCandidates())
	l.t.Log(what)
	master := s.Servers[0]
	l.must(master.Kill())
	if !x.GetCanFailover() {
		l.sleep(3 * downAfter)
		s.checkMasterUnchanged(what)
		return
	}
	to := s.waitNewMaster(master)
	if role, err := to.Role(l.t.Context()); err != nil || role != "master" {
		l.t.Errorf("%s is reported as the master, but has the role %q, %v", to.Name(), role, err)
	}
	if to.At != client.HostPort(x.GetWinner()) {
		l.t.Errorf("%s was promoted; %s: %v; want %v", to.At, what, s.failovers(), client.HostPort(x.GetWinner()))
	}
}

// injectReplicaFaults gives every replica a random priority and some replicas a fault, and writes
// to the master in between. It returns the addresses of the unresponsive replicas and a description
// of the setup.
func (s *group) injectReplicaFaults(r *rand.Rand) (silent map[string]bool, what string) {
	s.t.Helper()
	ctx := s.t.Context()
	silent = map[string]bool{}
	for _, v := range s.Servers[1:] {
		priority := []int{0, 1, 50, 100, 100, 100}[r.IntN(6)]
		s.must(v.Client.ConfigSet(ctx, "replica-priority", strconv.Itoa(priority)).Err())
		what += fmt.Sprintf("%s priority %d", v.At, priority)
		if i := r.IntN(2 * len(replicaFaults)); i < len(replicaFaults) {
			s.must(replicaFaults[i].cause(ctx, v))
			silent[v.At] = replicaFaults[i].silent
			what += " " + replicaFaults[i].name
		}
		what += ", "
		for n := range 20 {
			s.must(s.Servers[0].Client.Set(ctx, fmt.Sprintf("%s-%d", v.At, n), "value", 0).Err())
		}
	}
	return silent, what
}

// checkExplanationCurrent returns an error unless the explanation comes from the leader and matches
// the current state of every replica.
func (s *group) checkExplanationCurrent(
	ctx context.Context,
	x *sentinelv1.ExplainMasterResponse,
	silent map[string]bool,
) error {
	if !x.GetFromLeader() || len(x.GetCandidates()) != len(s.Servers)-1 {
		return fmt.Errorf("from the leader: %v, %d candidates", x.GetFromLeader(), len(x.GetCandidates()))
	}
	for _, v := range s.Servers[1:] {
		for _, c := range x.GetCandidates() {
			if client.HostPort(c.GetAddress()) != v.At {
				continue
			}
			if silent[v.At] {
				if !strings.Contains(c.GetRejection(), "down") {
					return fmt.Errorf("%s is unresponsive, but is shown as %v", v.At, c)
				}
				continue
			}
			if c.GetRejection() == candidates.RejectStale {
				return fmt.Errorf("%s responded too late for this explanation: %v", v.At, c)
			}
			info, err := v.Client.InfoMap(ctx, "replication").Result()
			if err != nil {
				return err
			}
			if at := info["Replication"]["slave_repl_offset"]; at != strconv.FormatInt(c.GetOffsetBytes(), 10) {
				return fmt.Errorf("%s is at offset %s, and shown as %v", v.At, at, c)
			}
		}
	}
	return nil
}

// checkMasterUnchanged fails the test unless every running node still reports the first server as
// the master.
func (s *group) checkMasterUnchanged(what string) {
	s.t.Helper()
	for _, n := range s.Cluster.Running() {
		m, err := n.Master(s.t.Context(), s.Name)
		if err != nil || client.HostPort(m.GetAddress()) != s.Servers[0].At {
			s.t.Errorf("%s reports %s, %v; %s; want no error and %v", n.Name(), client.HostPort(m.GetAddress()), err,
				what, s.Servers[0].At)
		}
	}
}

// remove stops monitoring the group and kills its servers.
func (s *group) remove() {
	s.t.Helper()
	s.eventually(s.Name+" is removed", waitLimit, func(ctx context.Context) error {
		_, err := s.Nodes[0].Admin.RemoveMaster(ctx, &sentinelv1.RemoveMasterRequest{Name: s.Name, AllowMissing: true})
		return err
	})
	var all []*launcher.Process
	for _, v := range s.Servers {
		all = append(all, v.Process)
	}
	s.must(launcher.KillAll(all...))
}
