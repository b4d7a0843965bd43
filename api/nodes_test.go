package api

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// at registers a node at a gRPC address of its own.
func (r *harness) at(t *testing.T, id string, port uint32) {
	t.Helper()
	a := &raftlogv1.Address{Host: "127.0.0.1", Port: port}
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
		RaftId: id + "-1", NodeId: id, MaxLevel: raftfsm.Level, Grpc: a,
	}}})
}

// TestListNodesQueriesEachMemberForItsStatus checks that any node queries every member for its
// status, and omits the status of a member that is unreachable or responds with another identity.
func TestListNodesQueriesEachMemberForItsStatus(t *testing.T) {
	leader := newHarness(t, func(o *Options) { o.Fleet = fakeFleet{"10.0.0.1:6379": {}, "10.0.0.2:6379": {}} })
	leader.node.Set(func(b *fakenode.Behavior) {
		b.Status.Term, b.Status.CommitIndex, b.Status.AppliedIndex = 7, 1000, 998
	})
	other := newHarness(t)
	other.node.Set(func(b *fakenode.Behavior) {
		b.Status.RaftID, b.Status.NodeID, b.Status.Role = "z-1", "z", "follower"
	})
	queried := newHarness(t)
	queried.at(t, "a", 1)
	queried.at(t, "c", 3)
	queried.node.Set(func(b *fakenode.Behavior) {
		b.Status.RaftID, b.Status.NodeID, b.Status.Role, b.Status.LeaderID, b.Status.LastContact = "b-1", "b",
			"follower", "", -1
		b.Status.Term, b.Status.CommitIndex, b.Status.AppliedIndex = 6, 900, 900
		b.Peers = map[string]*grpc.ClientConn{"a-1": leader.conn, "c-1": other.conn}
	})
	queried.server.reader.createdAt = time.Now().Add(-time.Minute)
	queried.server.reporter.StartedAt = queried.server.reader.createdAt
	resp, err := queried.cluster.ListNodes(t.Context(),
		&sentinelv1.ListNodesRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil || len(resp.GetNodes()) != 3 {
		t.Fatalf("got %v, %v; want 3 nodes", resp, err)
	}
	na, nb, nc := resp.GetNodes()[0], resp.GetNodes()[1], resp.GetNodes()[2]
	if na.GetRole() != sentinelv1.NodeRole_NODE_ROLE_LEADER || na.GetTerm() != 7 || na.GetAppliedIndex() != 998 ||
		na.LagEntries == nil ||
		na.GetLagEntries() != 2 || na.GetInstancesProbed() != 2 || na.UptimeMs == nil || na.GetUptimeMs() > 30000 {
		t.Errorf("a: got %v; "+
			"want the leader in term 7, 2 entries behind at index 998, probing 2 instances, and up for at most 30 s",
			na)
	}
	if nb.GetRole() != sentinelv1.NodeRole_NODE_ROLE_FOLLOWER || nb.GetTerm() != 6 || nb.GetLagEntries() != 100 ||
		nb.InstancesProbed == nil ||
		nb.GetUptimeMs() < 60000 {
		t.Errorf("b: got %v, want what it reports itself", nb)
	}
	if nc.Role != nil || nc.Term != nil || nc.AppliedIndex != nil || nc.LagEntries != nil || nc.UptimeMs != nil ||
		nc.InstancesProbed != nil {
		t.Errorf(
			"c, whose address another node responds at: got %v; want no status fields",
			nc,
		)
	}
}

func (r *harness) drain(t *testing.T, node, reason string) (*sentinelv1.DrainNodeResponse, error) {
	t.Helper()
	return r.cluster.DrainNode(t.Context(), &sentinelv1.DrainNodeRequest{Node: node, Reason: reason})
}

func TestDrainNodeIsIdempotentAndRequiresAnotherEligibleLeader(t *testing.T) {
	r := newHarness(t)
	setReachable := func(ids ...string) {
		contacts := map[string]Contact{}
		for _, id := range ids {
			contacts[id] = Contact{Reachable: true}
		}
		r.node.SetContacts(contacts)
	}
	setReachable("a-1", "b-1", "c-1")
	_, err := r.drain(t, "nobody", "")
	wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_NODE_NOT_FOUND)
	_, err = r.drain(t, "", "")
	wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
	_, err = r.drain(t, "b", "two\nlines")
	wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
	before := r.node.proposed()
	resp, err := r.cluster.DrainNode(t.Context(), &sentinelv1.DrainNodeRequest{Node: "b", ValidateOnly: true})
	if err != nil || !resp.GetChanged() || r.node.proposed() != before {
		t.Fatalf("a dry run: got %v, %v; want a preview of the change, and no proposal", resp, err)
	}
	for _, changed := range []bool{true, false} {
		if resp, err = r.drain(t, "b", "new disk"); err != nil || resp.GetChanged() != changed ||
			resp.GetLeaderNodeId() != "a" {
			t.Fatalf("%v, %v; want changed %v", resp, err, changed)
		}
	}
	nodes, err := r.cluster.ListNodes(t.Context(), &sentinelv1.ListNodesRequest{})
	if err != nil || nodes.GetNodes()[1].GetDrain().GetReason() != "new disk" || nodes.GetNodes()[0].Drain != nil {
		t.Errorf(`got %v, %v; want only the second node to be drained, with the reason "new disk"`, nodes, err)
	}
	st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if err != nil || strings.Join(st.GetDrained(), " ") != "b" || !st.GetHealthy() {
		t.Errorf("got %v, %v; want a healthy cluster with node b drained", st, err)
	}
	_, err = r.cluster.TransferLeadership(t.Context(), &sentinelv1.TransferLeadershipRequest{Node: "b"})
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	// Only c could become the leader, and c is unreachable.
	setReachable("a-1", "b-1")
	_, err = r.drain(t, "a", "")
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	if want := "no voter other than node a is reachable and able to become the leader"; !strings.Contains(err.Error(),
		want) {
		t.Errorf("got %v; want it to contain %q", err, want)
	}
	setReachable("a-1", "b-1", "c-1")
	// The response waits until another node is the leader.
	go func() {
		for !r.node.State().Drained("a-1") {
			<-r.node.Changed()
		}
		r.node.Set(func(b *fakenode.Behavior) {
			b.Status.LeaderID, b.Status.Role = "c-1", "follower"
		})
		r.node.Publish(r.node.State())
	}()
	if resp, err = r.drain(t, "a", ""); err != nil || !resp.GetChanged() || resp.GetLeaderNodeId() != "c" {
		t.Fatalf("got %v, %v; want the leadership to move to c", resp, err)
	}
	r.node.Set(func(b *fakenode.Behavior) { b.Status.LeaderID, b.Status.Role = "a-1", RoleLeader })
	_, err = r.drain(t, "c", "")
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	for _, changed := range []bool{true, false} {
		back, err := r.cluster.UndrainNode(t.Context(), &sentinelv1.UndrainNodeRequest{Node: "b-1"})
		if err != nil || back.GetChanged() != changed {
			t.Errorf("%v, %v; want changed %v", back, err, changed)
		}
	}
	_, err = r.cluster.UndrainNode(t.Context(), &sentinelv1.UndrainNodeRequest{Node: "nobody"})
	wantError(t, err, codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_NODE_NOT_FOUND)
}

// TestRemoveNodeKeepsQuorumsReachable checks that a refused removal names the affected masters, and
// that force overrides their quorums but not Raft's requirements.
func TestRemoveNodeKeepsQuorumsReachable(t *testing.T) {
	r := newHarness(t)
	for name, quorum := range map[string]int32{"m": 2, "wide": 3, "wider": 3, "x": 3, "y": 3, "impossible": 4} {
		r.monitorAt(t, name, quorum)
	}
	remove := func(force bool) error {
		_, err := r.cluster.RemoveNode(t.Context(), &sentinelv1.RemoveNodeRequest{Node: "c", Force: force})
		return err
	}
	err := remove(false)
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	if !strings.Contains(
		err.Error(),
		"2 voters would remain after removing node c, which is below the failover quorum of these masters: wide, wider, x and 1 more; nothing was changed",
	) {
		t.Error(err)
	}
	r.node.raftErr = errRefused
	err = remove(true)
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	if len(r.node.removed) != 0 || !strings.Contains(err.Error(), "lose its quorum: nothing was changed") {
		t.Errorf("got %v, removed %v; want no removal, and an error that contains %q",
			err, r.node.removed, "lose its quorum: nothing was changed")
	}
	r.node.raftErr = nil
	if err := remove(true); err != nil || len(r.node.removed) != 1 || r.node.removed[0] != "c-1" {
		t.Errorf("got %v, removed %v; want only c-1 to be removed", err, r.node.removed)
	}
}

// The second of two concurrent removals is checked against the result of the first.
func TestConcurrentNodeRemovalIsCheckedAgain(t *testing.T) {
	r := newHarness(t)
	r.monitorAt(t, "m", 2)
	r.node.beforeRemove = func() { r.node.SetVoters("a-1", "c-1") }
	_, err := r.cluster.RemoveNode(t.Context(), &sentinelv1.RemoveNodeRequest{Node: "c"})
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
	if len(r.node.removed) != 0 || !strings.Contains(err.Error(), "1 voter would remain after removing node c") {
		t.Errorf("got %v, removed %v; want no removal, and an error that contains %q",
			err, r.node.removed, "1 voter would remain after removing node c")
	}
}

func TestTransferLeadership(t *testing.T) {
	r := newHarness(t)
	for _, c := range []struct {
		node    string
		changed bool
	}{{"", true}, {"b", true}, {"a", false}} {
		resp, err := r.cluster.TransferLeadership(t.Context(), &sentinelv1.TransferLeadershipRequest{Node: c.node})
		if err != nil || resp.GetChanged() != c.changed {
			t.Errorf("to %q: got %v, %v; want success (change: %t)", c.node, resp, err, c.changed)
		}
	}
	if got := strings.Join(r.node.transferred, " "); got != " b-1" {
		t.Errorf("got the transfer targets %q; want an empty one and b-1", got)
	}
	r.node.raftErr = errRefused
	_, err := r.cluster.TransferLeadership(t.Context(), &sentinelv1.TransferLeadershipRequest{})
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT)
}

// monitorAt monitors a master with the given name at its own address.
func (r *harness) monitorAt(t *testing.T, name string, quorum int32) {
	t.Helper()
	_, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
		Name: name, Address: addr(name+".example", 6379),
		Options: &sentinelv1.MasterOptions{Quorum: &quorum}, Force: true,
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestListNodesReportsTheIntegrityOfEachMember(t *testing.T) {
	damaged := newHarness(t)
	damaged.node.Set(func(b *fakenode.Behavior) {
		b.Status.RaftID, b.Status.Integrity.DamagedFile = "b-1", "/d/raft.db"
	})
	queried := newHarness(t)
	queried.at(t, "b", 2)
	queried.node.Set(func(b *fakenode.Behavior) {
		b.Status.Integrity.VerifiedAt, b.Status.Integrity.Diverged = time.Now().Add(-time.Minute), true
		b.Peers = map[string]*grpc.ClientConn{"b-1": damaged.conn}
	})
	resp, err := queried.cluster.ListNodes(t.Context(), &sentinelv1.ListNodesRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if a := resp.GetNodes()[0]; a.GetLastVerifiedMs() < 60_000 || !a.GetDiverged() || a.GetDamaged() {
		t.Errorf("a: got %v, want a diverged node that was verified a minute ago", a)
	}
	if b := resp.GetNodes()[1]; b.LastVerifiedMs != nil || b.GetDiverged() || !b.GetDamaged() {
		t.Errorf("b: got %v, want a damaged node that was never verified", b)
	}
}
