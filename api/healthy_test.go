package api

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// connectThirdVoter starts node c, and makes it reachable from the others. Two voters are never healthy.
func connectThirdVoter(t *testing.T, others ...*harness) {
	t.Helper()
	third := newHarness(t)
	third.node.Set(func(b *fakenode.Behavior) {
		b.Status.Role, b.Status.RaftID, b.Status.NodeID = "follower", "c-1", "c"
	})
	for _, r := range others {
		r.node.Set(func(b *fakenode.Behavior) {
			b.Status.Heard, b.Peers["c-1"] = append(b.Status.Heard, "c-1"), third.conn
		})
	}
}

// TestHealthyMeansThatAFailoverWouldSucceed checks that every node reports a master as healthy
// according to the leader's readiness check.
func TestHealthyMeansThatAFailoverWouldSucceed(t *testing.T) {
	stalled := Blocker{Code: "replication", Detail: "10.0.0.2:6379 is not replicating"}
	for name, c := range map[string]struct {
		noReplica          bool
		blockers, warnings []Blocker
		healthy            bool
	}{
		"healthy":                         {healthy: true},
		"replication has stalled":         {blockers: []Blocker{stalled}},
		"one of two replicas has stalled": {warnings: []Blocker{stalled}, healthy: true},
		"no replica at all":               {noReplica: true, healthy: true},
	} {
		t.Run(name, func(t *testing.T) {
			leader, follower := newHarness(t), newHarness(t)
			for _, r := range []*harness{leader, follower} {
				r.monitor(t, "m", "10.0.0.1")
				if !c.noReplica {
					r.replica(t, "10.0.0.2")
				}
				r.reached(t, "run1")
			}
			leader.policy.blockers, leader.policy.warnings = c.blockers, c.warnings
			leader.node.Set(func(b *fakenode.Behavior) {
				b.Status.Heard, b.Peers = []string{"a-1", "b-1"}, map[string]*grpc.ClientConn{"b-1": follower.conn}
			})
			follower.node.Set(func(b *fakenode.Behavior) {
				b.Status.Role, b.Status.RaftID, b.Status.NodeID, b.Leader = "follower", "b-1", "b", leader.conn
				b.Peers = map[string]*grpc.ClientConn{"a-1": leader.conn}
			})
			connectThirdVoter(t, leader, follower)
			for _, r := range []*harness{leader, follower} {
				st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
				if err != nil || st.GetHealthy() != c.healthy || !c.healthy &&
					!slices.Contains(st.GetProblems(), "master m has no up-to-date replica: "+stalled.Detail) {
					t.Errorf(
						"status of %s: got %t, %q, %v; want healthy to be %t, and the stalled replica as the problem if it is false",
						st.GetNodeId(),
						st.GetHealthy(),
						st.GetProblems(),
						err,
						c.healthy,
					)
				}
				if got := st.GetWarnings(); len(got) != len(c.warnings) ||
					len(got) > 0 && got[0] != "master m: "+stalled.Detail {
					t.Errorf("status of %s: got warnings %q; want %v warnings", st.GetNodeId(), got, len(c.warnings))
				}
				if got := st.GetMastersWithoutReplica(); (got == 1) != c.noReplica {
					t.Errorf("status of %s: got %d masters without a replica, want 1: %v", st.GetNodeId(), got,
						c.noReplica)
				}
			}
			q, err := leader.admin.CheckQuorum(t.Context(), &sentinelv1.CheckQuorumRequest{Name: "m"})
			if err != nil || q.GetOk() != c.healthy || strings.Contains(q.GetMessage(), stalled.Detail) == c.healthy {
				t.Errorf("got %v, %v; want ok to be %t, and the stalled replica in the message only if it is false",
					q, err, c.healthy)
			}
			e, err := leader.admin.ExplainMaster(t.Context(), &sentinelv1.ExplainMasterRequest{Name: "m"})
			if err != nil || e.GetCanFailover() != (c.healthy && !c.noReplica) ||
				len(e.GetWarnings()) != len(c.warnings) {
				t.Errorf("got %v, %v; want %d warnings (failover possible: %t)",
					e, err, len(c.warnings), c.healthy && !c.noReplica)
			}
			all, err := leader.admin.CheckFailovers(t.Context(),
				&sentinelv1.CheckFailoversRequest{Names: []string{"m", "none"}})
			if err != nil || !all.GetFromLeader() ||
				len(all.GetMasters()) != min(1, len(c.blockers)+len(c.warnings)+len(e.GetFailoverBlockers())) {
				t.Fatalf("got %v, %v; want the leader's response, with %d masters",
					all, err, min(1, len(c.blockers)+len(c.warnings)+len(e.GetFailoverBlockers())))
			}
			for _, m := range all.GetMasters() {
				if m.GetName() != "m" || len(m.GetBlockers()) != len(e.GetFailoverBlockers()) ||
					len(m.GetWarnings()) != len(c.warnings) {
					t.Errorf("got %v; want master m with %d blockers and %d warnings",
						m, len(e.GetFailoverBlockers()), len(c.warnings))
				}
			}
		})
	}
}

// TestAMasterThatRefusesWritesIsNotHealthy checks that rejected writes are a problem, even if a
// failover would succeed.
func TestAMasterThatRefusesWritesIsNotHealthy(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	r.reached(t, "run1")
	r.policy.warnings = []Blocker{{Code: "writes_refused", Detail: "it rejects all writes"}}
	st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if err != nil || st.GetHealthy() || !slices.Contains(st.GetProblems(), "master m: it rejects all writes") ||
		len(st.GetWarnings()) > 0 {
		t.Errorf("got healthy %t, %q, warnings %q, %v; want the problem and no warning", st.GetHealthy(),
			st.GetProblems(),
			st.GetWarnings(), err)
	}
	q, err := r.admin.CheckQuorum(t.Context(), &sentinelv1.CheckQuorumRequest{Name: "m"})
	if err != nil || !q.GetOk() {
		t.Errorf("got %v, %v; want ok", q, err)
	}
}

// TestAPausedMasterIsNotHealthy checks that a pause is a problem, because a paused master is not
// failed over.
func TestAPausedMasterIsNotHealthy(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	r.reached(t, "run1")
	if _, err := r.admin.PauseMaster(t.Context(),
		&sentinelv1.PauseMasterRequest{Name: "m", Reason: "disks"}); err != nil {
		t.Fatal(err)
	}
	st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if err != nil || st.GetHealthy() || !strings.Contains(strings.Join(st.GetProblems(), "; "), "disks") {
		t.Errorf("got %t %q, %v; want an unhealthy cluster, with a problem about the disks",
			st.GetHealthy(), st.GetProblems(), err)
	}
	q, err := r.admin.CheckQuorum(t.Context(), &sentinelv1.CheckQuorumRequest{Name: "m"})
	if err != nil || q.GetOk() || !q.GetQuorumReachable() || len(q.GetBlockers()) != 1 ||
		q.GetBlockers()[0].GetCode() != "paused" {
		t.Errorf("got %v, %v; want a failed check although the quorum is reachable, with the pause as the only blocker",
			q, err)
	}
	_, err = r.admin.CheckQuorum(t.Context(), &sentinelv1.CheckQuorumRequest{Name: "none"})
	wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND)
}

// TestNodeWithoutProbeResultsIsAProblem checks that a node reports a master for which it has no probe
// result, and that other nodes pass the report on.
func TestNodeWithoutProbeResultsIsAProblem(t *testing.T) {
	queried, notProbing := newHarness(t), newHarness(t, func(o *Options) { o.Fleet = fakeFleet{} })
	for _, r := range []*harness{queried, notProbing} {
		r.monitor(t, "m", "10.0.0.1")
		r.reached(t, "run1")
	}
	queried.node.Set(func(b *fakenode.Behavior) {
		b.Status.Heard, b.Peers = []string{"a-1", "b-1"}, map[string]*grpc.ClientConn{"b-1": notProbing.conn}
	})
	notProbing.node.Set(func(b *fakenode.Behavior) {
		b.Status.Role, b.Status.RaftID, b.Status.NodeID = "follower", "b-1", "b"
	})
	connectThirdVoter(t, queried)
	st, err := queried.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	const want = "node b has no response yet from 1 of 1 masters, and would not detect their failure"
	if err != nil || st.GetHealthy() || !slices.Equal(st.GetProblems(), []string{want}) {
		t.Errorf("got %t %q, %v; want an unhealthy cluster whose only problem is %q",
			st.GetHealthy(), st.GetProblems(), err, want)
	}
}
