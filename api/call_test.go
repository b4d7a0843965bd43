package api

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

func TestFailoverMasterChecksPreconditionsAndIsIdempotent(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	call := func(alter func(*sentinelv1.FailoverMasterRequest)) (*sentinelv1.FailoverMasterResponse, error) {
		req := &sentinelv1.FailoverMasterRequest{Name: "m", RequestId: "op-1", Force: true}
		alter(req)
		return r.admin.FailoverMaster(t.Context(), req)
	}
	same := func(*sentinelv1.FailoverMasterRequest) {}
	_, err := call(same)
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA)
	r.replica(t, "10.0.0.2")
	_, err = call(func(q *sentinelv1.FailoverMasterRequest) { q.Force = false })
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_HEALTHY)
	if !strings.Contains(err.Error(), "use a switchover to move it without losing writes") {
		t.Errorf("got error %v, want one that names switchover", err)
	}
	same1, err := call(func(q *sentinelv1.FailoverMasterRequest) { q.To, q.Force = addr("10.0.0.1", 6379), false })
	if err != nil || same1.GetChanged() || same1.GetFailover() != nil {
		t.Errorf("to the master: got %v, %v; want no change and no failover", same1, err)
	}
	_, err = call(func(q *sentinelv1.FailoverMasterRequest) { q.To = addr("10.0.0.9", 6379) })
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA)
	_, err = call(func(q *sentinelv1.FailoverMasterRequest) { q.Name = "x" })
	wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND)
	before := r.policy.begun
	dry, err := call(func(q *sentinelv1.FailoverMasterRequest) { q.ValidateOnly = true })
	if err != nil || dry.GetFailover().GetTo().GetHost() != "10.0.0.2" || r.policy.begun != before {
		t.Fatalf("validate only: got %v, %v; want a preview of a failover to 10.0.0.2 that does not begin", dry, err)
	}
	first, err := call(same)
	if err != nil || !first.GetChanged() || first.GetEpoch() == 0 ||
		first.GetFailover().GetTo().GetHost() != "10.0.0.2" {
		t.Fatalf("got %v, %v; want a failover to 10.0.0.2 with a new epoch", first, err)
	}
	again, err := call(same)
	if err != nil || again.GetChanged() || again.GetEpoch() != first.GetEpoch() || r.policy.begun != before+1 {
		t.Fatalf("repeated: got %v, %v; want the first failover, in epoch %v, and no second one",
			again, err, first.GetEpoch())
	}
	_, err = call(func(q *sentinelv1.FailoverMasterRequest) { q.RequestId = "op-2" })
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FAILOVER_IN_PROGRESS)
	r.monitor(t, "other", "10.0.1.1")
	_, err = call(func(q *sentinelv1.FailoverMasterRequest) { q.Name = "other" })
	wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
	// The failover stays in the history, so that a repeated request is still recognized after its
	// end.
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
		Master: "m", Epoch: first.GetEpoch(), Outcome: raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED,
		Reason: "test",
	}}})
	again, err = call(same)
	if err != nil || again.GetChanged() ||
		again.GetFailover().GetOutcome() != sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED {
		t.Fatalf("repeated after its end: got %v, %v; want no change, and the aborted failover", again, err)
	}
}

// TestFailoverInODownNeedsNoForce checks that force is needed only if the master is not objectively
// down.
func TestFailoverInODownNeedsNoForce(t *testing.T) {
	fleet := fakeFleet{}
	r := newHarness(t, func(o *Options) { o.Fleet = fleet })
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	call := func() error {
		_, err := r.admin.FailoverMaster(t.Context(), &sentinelv1.FailoverMasterRequest{Name: "m"})
		return err
	}
	// Only this node observes this.
	for _, cause := range []raftfsm.Cause{raftfsm.CauseAuth, raftfsm.CauseTimeout} {
		fleet["10.0.0.1:6379"] = detector.Observation{Down: true, Cause: cause}
		wantError(t, call(), codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_HEALTHY)
	}
	r.report(t, "a-1", raftfsm.CauseTimeout)
	wantError(t, call(), codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_HEALTHY)
	r.report(t, "b-1", raftfsm.CauseTimeout)
	if err := call(); err != nil {
		t.Error(err)
	}
}

// TestExplainMasterReportsFailoverPossibleOnlyWithoutBlockers checks that a failover is reported as
// possible only if there are no blockers, and not merely if a replica would be selected.
func TestExplainMasterReportsFailoverPossibleOnlyWithoutBlockers(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	explain := func() *sentinelv1.ExplainMasterResponse {
		t.Helper()
		x, err := r.admin.ExplainMaster(t.Context(), &sentinelv1.ExplainMasterRequest{Name: "m"})
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	if x := explain(); x.GetCanFailover() || x.GetCanSwitchover() || x.GetWinner() != nil ||
		x.GetFailoverBlockers()[0].GetCode() != "no_replica" {
		t.Errorf("without a replica: got %v; want no winner, and no_replica to block a failover and a switchover", x)
	}
	r.replica(t, "10.0.0.2")
	if x := explain(); !x.GetCanFailover() || !x.GetCanSwitchover() || x.GetWinner() == nil ||
		len(x.GetFailoverBlockers()) != 0 {
		t.Errorf("ready: got %v; want both possible, with a winner and without blockers", x)
	}
	r.replica(t, "10.0.0.3")
	if x := explain(); x.GetWinner().GetHost() != "10.0.0.2" || x.GetPlannedWinner().GetHost() != "10.0.0.3" ||
		!x.GetPlannedCandidates()[0].GetChosen() {
		t.Errorf("a switchover prefers another replica: got %v; "+
			"want 10.0.0.2 to win a failover, and 10.0.0.3 to be chosen for a switchover",
			x)
	}
	r.node.MustCommit(t, &raftlogv1.Command{
		Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "disks"}},
	})
	if x := explain(); x.GetCanFailover() || !x.GetCanSwitchover() || x.GetWinner() == nil ||
		x.GetObstacles()[0] != "disks" {
		t.Errorf("paused: got %v; want a switchover possible, and a failover blocked by disks", x)
	}
}

// TestUnknownLossIsNullInJSON checks that an unknown loss is null instead of 0.
func TestUnknownLossIsNullInJSON(t *testing.T) {
	for _, c := range []struct {
		loss raftfsm.Loss
		want string
	}{
		{raftfsm.Loss{}, `"loss_kind":"LOSS_KIND_UNSPECIFIED","loss_bytes":null`},
		{raftfsm.Loss{Kind: raftfsm.LossUnknown}, `"loss_kind":"LOSS_KIND_UNKNOWN","loss_bytes":null`},
		{raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 12}, `"loss_kind":"LOSS_KIND_LOWER_BOUND","loss_bytes":12`},
		{raftfsm.Loss{Kind: raftfsm.LossExact}, `"loss_kind":"LOSS_KIND_EXACT","loss_bytes":0`},
	} {
		r := newHarness(t)
		r.monitor(t, "m", "10.0.0.1")
		r.replica(t, "10.0.0.2")
		r.policy.loss = c.loss
		x, err := r.admin.ExplainMaster(t.Context(), &sentinelv1.ExplainMasterRequest{Name: "m"})
		if err != nil {
			t.Fatal(err)
		}
		if got := string(sentinelv1.JSON(x)); !strings.Contains(strings.ReplaceAll(got, "predicted_", ""), c.want) {
			t.Errorf("predicted: %s, want %s", got, c.want)
		}
		message := view{st: r.node.State()}.failover("m", &raftfsm.Failover{Loss: c.loss})
		if got := string(sentinelv1.JSON(message)); !strings.Contains(got, c.want) {
			t.Errorf("recorded: %s, want %s", got, c.want)
		}
	}
}

// TestFollowerForwardsLeaderOnlyRequestsOnce checks that a follower forwards leader-only requests,
// and only once.
func TestFollowerForwardsLeaderOnlyRequestsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newHarness(t)
		leader.monitor(t, "m", "10.0.0.1")
		leader.replica(t, "10.0.0.2")
		follower := newHarness(t)
		follower.node.Set(func(b *fakenode.Behavior) { b.Status.Role = "follower" })
		explain := &sentinelv1.ExplainMasterRequest{Name: "m"}
		_, err := follower.admin.ExplainMaster(t.Context(), explain)
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
		follower.node.Set(func(b *fakenode.Behavior) { b.Leader = leader.conn })
		x, err := follower.admin.ExplainMaster(t.Context(), explain)
		if !x.GetCanSwitchover() || x.GetPredictedLossKind() != sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND ||
			x.GetPredictedLossBytes() != 12 || x.GetMasterAgeMs() != 7 {
			t.Errorf("got %v; want a possible switchover, a predicted loss of kind %v and 12 bytes, master age 7 ms",
				x, sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND)
		}
		if err != nil || !x.GetFromLeader() || x.GetWinner().GetHost() != "10.0.0.2" {
			t.Fatalf("got %v, %v; want the leader's explanation, with the winner 10.0.0.2", x, err)
		}
		_, err = follower.admin.FailoverMaster(t.Context(), &sentinelv1.FailoverMasterRequest{Name: "m"})
		wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_HEALTHY)
		if _, err := follower.cluster.RemoveNode(t.Context(), &sentinelv1.RemoveNodeRequest{Node: "c"}); err != nil ||
			leader.node.removed[0] != "c-1" {
			t.Errorf("removed %v, %v; want c-1 to be removed", leader.node.removed, err)
		}
		// A LOCAL read is not forwarded.
		explain.Consistency = sentinelv1.Consistency_CONSISTENCY_LOCAL
		_, err = follower.admin.ExplainMaster(t.Context(), explain)
		wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND)
		// The node that the follower considers the leader is no longer the leader, and does not forward
		// the request again.
		explain.Consistency = 0
		leader.node.Set(func(b *fakenode.Behavior) {
			b.Status.Role = "follower"
			b.Leader = follower.conn
		})
		_, err = follower.admin.ExplainMaster(t.Context(), explain)
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
		// If the connection breaks, the outcome of a change is unknown.
		_ = leader.conn.Close()
		_, err = follower.admin.FailoverMaster(
			t.Context(),
			&sentinelv1.FailoverMasterRequest{Name: "m", RequestId: "op"},
		)
		wantError(t, err, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME)
	})
}

func TestProtectedMode(t *testing.T) {
	node := false
	r := newHarness(t, func(o *Options) {
		o.Protected = true
		o.FromNode = func(context.Context) bool { return node }
	})
	from := func(ip string) context.Context {
		return peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.ParseIP(ip), Port: 1}})
	}
	for _, ip := range []string{"127.0.0.1", "::1", "127.9.9.9", "::ffff:127.0.0.1"} {
		if _, err := r.server.auth.authorize(from(ip),
			sentinelv1.SentinelService_GetMaster_FullMethodName); err != nil {
			t.Errorf("%s: got %v; want no error", ip, err)
		}
	}
	_, err := r.server.auth.authorize(from("192.0.2.1"), sentinelv1.SentinelService_GetMaster_FullMethodName)
	wantError(t, err, codes.PermissionDenied, sentinelv1.ErrorReason_ERROR_REASON_PROTECTED_MODE)
	if !strings.Contains(err.Error(), "192.0.2.1") || !strings.Contains(err.Error(), "protected-mode no") {
		t.Errorf("got error %q, want one with the caller's address and the remedy", err)
	}
	if _, err := r.server.auth.authorize(from(""), sentinelv1.SentinelService_GetMaster_FullMethodName); err == nil {
		t.Error("a caller with an unknown address was accepted, want a refusal")
	}
	node = true
	if _, err := r.server.auth.authorize(from("192.0.2.1"),
		sentinelv1.SentinelService_GetMaster_FullMethodName); err != nil {
		t.Errorf("a node: got %v; want no error", err)
	}
}

// TestOnlyANodeCanSetTheActor checks that a client cannot choose its actor name, and that a node
// can name the caller of a forwarded request.
func TestOnlyANodeCanSetTheActor(t *testing.T) {
	node := false
	r := newHarness(t, func(o *Options) { o.FromNode = func(context.Context) bool { return node } })
	ctx := metadata.NewIncomingContext(peer.NewContext(t.Context(),
		&peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 9)}}),
		metadata.Pairs(actorKey, "root"))
	if got := r.server.auth.actor(ctx); got != "10.0.0.9" {
		t.Errorf("got the actor %q for a client; want 10.0.0.9", got)
	}
	node = true
	if got := r.server.auth.actor(ctx); got != "root" {
		t.Errorf("got the actor %q for a forwarded request; want root", got)
	}
}

func TestListMastersReturnsEachMasterOnceAcrossPages(t *testing.T) {
	r := newHarness(t)
	for i := range 25 {
		r.monitor(t, fmt.Sprintf("m%02d", i), fmt.Sprintf("10.0.0.%d", i+1))
	}
	var names []string
	token := ""
	for pages := 1; ; pages++ {
		resp, err := r.app.ListMasters(t.Context(), &sentinelv1.ListMastersRequest{PageSize: 10, PageToken: token})
		if err != nil || resp.GetTotal() != 25 {
			t.Fatalf("got %v, %v; want a total of 25", resp.GetTotal(), err)
		}
		for _, m := range resp.GetMasters() {
			names = append(names, m.GetName())
		}
		if token = resp.GetNextPageToken(); token == "" {
			if pages != 3 {
				t.Errorf("got %d pages; want 3", pages)
			}
			break
		}
		if pages == 1 {
			// A removal between two pages does not shift the second page.
			r.remove(t, "m03")
			r.monitor(t, "m03", "10.0.1.3")
		}
	}
	for i, name := range names {
		if name != fmt.Sprintf("m%02d", i) {
			t.Fatalf("got names %v, want each master once, in order", names)
		}
	}
	first, _ := r.app.ListMasters(t.Context(), &sentinelv1.ListMastersRequest{PageSize: 1})
	_, err := r.admin.ListFailovers(t.Context(), &sentinelv1.ListFailoversRequest{PageToken: first.GetNextPageToken()})
	wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
}

// TestPageFitsAMessage checks that a page of long histories stays below gRPC's 4 MiB limit.
func TestPageFitsAMessage(t *testing.T) {
	long := &sentinelv1.Failover{Reason: strings.Repeat("x", 1<<20)}
	items := func(yield func(int) bool) {
		for i := range 10 {
			if !yield(i) {
				return
			}
		}
	}
	out, more, err := paginate(items, 0, "", "x", func(int, string) bool { return true },
		func(i int) string { return fmt.Sprint(i) }, func(int) *sentinelv1.Failover { return long })
	if err != nil || len(out) != 2 || more == "" {
		t.Errorf("got %d items, %q, %v; want 2 items and a token for the next page", len(out), more, err)
	}
}

func TestStatusNodesAndQuorum(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if err != nil || st.GetHealthy() || st.GetMastersUnknown() != 1 ||
		!strings.Contains(st.GetProblems()[0], "never been reached") {
		t.Errorf("before the master was reached: got %v, %v; want one unknown master", st, err)
	}
	r.reached(t, "run1")
	st, err = r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if err != nil || !st.GetHealthy() || st.GetLeaderNodeId() != "a" || st.GetVoters() != 3 || st.GetMastersOk() != 1 {
		t.Errorf("got %v, %v; want a healthy cluster with leader a, 3 voters and one healthy master", st, err)
	}
	r.report(t, "b-1", raftfsm.CauseAuth)
	r.report(t, "c-1", raftfsm.CauseTimeout)
	st, _ = r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if st.GetHealthy() || len(st.GetProblems()) != 2 || st.GetMastersSdown() != 1 {
		t.Errorf("problems %q; want an unhealthy cluster with 2 problems and one master in SDOWN", st.GetProblems())
	}
	if code := st.GetProblemDetails()[0].GetCode(); code != "master_sdown" {
		t.Errorf("got the problem %s first, want master_sdown", code)
	}
	withholding := newHarness(t, func(o *Options) { o.Fleet = braked{} })
	if st, _ = withholding.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{}); st.GetHealthy() ||
		!strings.Contains(st.GetProblems()[0], "node a is withholding its down votes: 12 of 12 masters") {
		t.Errorf("problems %q; want an unhealthy cluster whose first problem contains %q",
			st.GetProblems(), "node a is withholding its down votes: 12 of 12 masters")
	}
	nodes, err := r.cluster.ListNodes(t.Context(), &sentinelv1.ListNodesRequest{})
	if err != nil || len(nodes.GetNodes()) != 3 || !nodes.GetNodes()[0].GetSelf() || !nodes.GetNodes()[0].GetLeader() ||
		nodes.GetNodes()[1].GetVotes() != 1 {
		t.Errorf("got %v, %v; want 3 nodes: first this node as the leader, then a node with one vote", nodes, err)
	}
	check := func(heard ...string) *sentinelv1.CheckQuorumResponse {
		t.Helper()
		r.node.Set(func(b *fakenode.Behavior) {
			b.Status.Heard = heard
		})
		q, err := r.admin.CheckQuorum(t.Context(), &sentinelv1.CheckQuorumRequest{Name: "m"})
		if err != nil {
			t.Fatal(err)
		}
		return q
	}
	if q := check("a-1", "b-1", "c-1"); !q.GetOk() ||
		q.GetMessage() != "3 usable Sentinels. Quorum and failover authorization can be reached" {
		t.Errorf("got %v; want success with 3 usable Sentinels", q)
	}
	if q := check("a-1", "unknown"); q.GetOk() || q.GetUsable() != 1 ||
		q.GetMessage() != "1 usable Sentinels. Not enough available Sentinels "+
			"to reach the specified quorum for this master. Not enough available Sentinels to reach the majority and authorize a failover" {
		t.Errorf(
			"got %v; want a failure with 1 usable Sentinel, which is too few for both the quorum and the majority",
			q,
		)
	}
	r.node.SetVoters("a-1")
	_, err = r.cluster.RemoveNode(t.Context(), &sentinelv1.RemoveNodeRequest{Node: "a"})
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	_, err = r.cluster.RemoveNode(t.Context(), &sentinelv1.RemoveNodeRequest{Node: "nobody"})
	wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_NODE_NOT_FOUND)
}

// TestObservationsAreListedButNotWatched checks that this node's observations are returned with
// their age, and never appear in a watch.
func TestObservationsAreListedButNotWatched(t *testing.T) {
	fleet := fakeFleet{
		"10.0.0.1:6379": {Connected: true, Info: &detector.Info{Role: raftfsm.RoleMaster, ReplID: "r", Offset: 100}},
		"10.0.0.2:6379": {
			Connected: true,
			LastReply: time.Now().Add(-time.Second),
			PingTime:  time.Millisecond,
			Info: &detector.Info{
				Role: raftfsm.RoleReplica, ReplID: "r", Offset: 90, MasterHost: "10.0.0.1", MasterPort: 6379,
				MasterLinkUp: true,
			},
		},
	}
	r := newHarness(t, func(o *Options) { o.Fleet = fleet })
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	resp, err := r.app.ListReplicas(t.Context(), &sentinelv1.ListReplicasRequest{Name: "m"})
	if err != nil {
		t.Fatal(err)
	}
	o := resp.GetReplicas()[0].GetObservation()
	if o.GetLagBytes() != 10 || o.GetLastReplyAgeMs() < 1000 || o.GetPingMs() != 1 || o.GetPingPendingMs() != -1 ||
		!o.GetLinkUp() {
		t.Errorf(
			"got %v; want a link that is up and lags by 10 bytes, a last reply at least 1 s ago, a 1 ms PING and none pending",
			o,
		)
	}
	st := r.node.State()
	m, _ := st.Master("m")
	f, _ := encodeMaster(st, m, acl.NoSecrets)
	var msg sentinelv1.WatchMastersResponse
	if err := proto.Unmarshal(f[0].ReadOnlyData(), &msg); err != nil ||
		msg.GetMaster().GetInstances()[0].GetObservation() != nil {
		t.Errorf("got %v, %v; want the instance without an observation", &msg, err)
	}
}

// TestGetMasterReturnsCurrentStateAndItsAge checks that the response has the current state of the named
// master and the age of that state.
func TestGetMasterReturnsCurrentStateAndItsAge(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	r.monitor(t, "n", "10.0.0.2")
	for i, c := range []struct {
		consistency sentinelv1.Consistency
		ageMs       int64
	}{{sentinelv1.Consistency_CONSISTENCY_LOCAL, 7}, {sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE, 0}} {
		r.quorum(t, "m", 3+i)
		resp, err := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "m", Consistency: c.consistency})
		if err != nil || resp.GetClusterId() != "c1" || resp.GetRevision() != r.node.State().Index() ||
			resp.GetAgeMs() != c.ageMs ||
			resp.GetMaster().GetName() != "m" || resp.GetMaster().GetOptions().GetQuorum() != int32(3+i) {
			t.Errorf("%v: got %v, %v; want cluster c1 at revision %v and %v ms old, with quorum %v for master m",
				c.consistency, resp, err, r.node.State().Index(), c.ageMs, int32(3+i))
		}
		_, err = r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "none", Consistency: c.consistency})
		wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND)
	}
}

func TestGRPCHealthReportsAdminNotServingWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		client := healthv1.NewHealthClient(r.conn)
		check := func(service string) healthv1.HealthCheckResponse_ServingStatus {
			resp, err := client.Check(t.Context(), &healthv1.HealthCheckRequest{Service: service})
			if err != nil {
				t.Fatal(err)
			}
			return resp.GetStatus()
		}
		synctest.Wait()
		if check("") != healthv1.HealthCheckResponse_SERVING ||
			check(adminHealthService) != healthv1.HealthCheckResponse_SERVING {
			t.Error("a service is not serving, want both to serve")
		}
		r.node.Set(func(b *fakenode.Behavior) {
			b.Status.LeaderID = ""
		})
		time.Sleep(healthInterval + 1)
		synctest.Wait()
		if check("") != healthv1.HealthCheckResponse_SERVING ||
			check(adminHealthService) != healthv1.HealthCheckResponse_NOT_SERVING {
			t.Error("wrong health status without a leader, want only local reads to be served")
		}
	})
}
