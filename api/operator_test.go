package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

func (r *harness) tryMonitor(
	ctx context.Context,
	name, host string,
	force bool,
) (*sentinelv1.MonitorMasterResponse, error) {
	return r.admin.MonitorMaster(ctx, &sentinelv1.MonitorMasterRequest{
		Name: name, Address: addr(host, 6379), Options: &sentinelv1.MasterOptions{Quorum: proto.Int32(2)}, Force: force,
	})
}

// TestInstanceCannotBelongToTwoMasters checks that an instance of another master is recognized by
// its run ID, regardless of how its address is spelled.
func TestInstanceCannotBelongToTwoMasters(t *testing.T) {
	master := preflight.Inspection{Info: &detector.Info{Role: raftfsm.RoleMaster, RunID: "run1"}}
	replica := preflight.Inspection{
		Info: &detector.Info{Role: raftfsm.RoleReplica, RunID: "10.0.0.2", MasterHost: "10.0.0.1", MasterPort: 6379},
	}
	r := newHarness(t, func(o *Options) {
		o.Inspector = fakeInspector{"10.0.0.1:6379": master, "LOCALHOST:6379": master, "again:6379": replica}
	})
	r.monitor(t, "m", "10.0.0.1")
	r.reached(t, "run1")
	r.replica(t, "10.0.0.2")
	before := r.node.proposed()
	for host, at := range map[string]string{"LOCALHOST": "10.0.0.1:6379", "again": "10.0.0.2:6379"} {
		for _, force := range []bool{false, true} {
			_, err := r.tryMonitor(t.Context(), "other", host, force)
			wantError(t, err, codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_ADDRESS_TAKEN)
			for _, w := range []string{host, at, "belongs to master m and", "master other"} {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("got error %q, want it to contain %q", err, w)
				}
			}
		}
	}
	if r.node.proposed() != before {
		t.Error("a refused change is in the log")
	}
}

// TestUnspecifiedAndMalformedHostsAreRefused checks that addresses that identify no single machine
// are refused before any other check.
func TestUnspecifiedAndMalformedHostsAreRefused(t *testing.T) {
	r := newHarness(t)
	for _, host := range []string{
		"0.0.0.0", "::", "::ffff:0.0.0.0", "300.1.1.1", "127.1", "127.1.", "10.0.0.1.5", "1234",
	} {
		_, err := r.tryMonitor(t.Context(), "m", host, true)
		wantError(t, err, codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT)
		if !strings.Contains(err.Error(), host) {
			t.Errorf("%s: got error %q, want one that names the host", host, err)
		}
	}
	for _, host := range []string{"10.0.0.1", "fd00::1", "1.redis.example", "redis-1", "r1.", "127.0.0.1"} {
		if err := raftfsm.CheckHost(host); err != nil {
			t.Errorf("%s: got %v; want no error", host, err)
		}
	}
}

func TestSentinelCannotBeMonitoredAsAMaster(t *testing.T) {
	r := newHarness(t, func(o *Options) { o.Inspector = fakeInspector{"10.0.0.1:6379": {IsSentinel: true}} })
	_, err := r.tryMonitor(t.Context(), "m", "10.0.0.1", true)
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER)
	if !strings.Contains(err.Error(), "is a Sentinel, not a Redis server") {
		t.Error(err)
	}
}

// TestForcedPasswordChangeWarnsInsteadOfRefusing checks that a refusal states that nothing was
// changed, and that a warning never does.
func TestForcedPasswordChangeWarnsInsteadOfRefusing(t *testing.T) {
	r := newHarness(t, func(o *Options) { o.Inspector = fakeInspector{"10.0.0.1:6379": {AuthRejected: "WRONGPASS"}} })
	r.monitor(t, "m", "10.0.0.1")
	req := &sentinelv1.UpdateMasterRequest{Name: "m", Options: &sentinelv1.MasterOptions{AuthPass: new("geheim")}}
	_, err := r.admin.UpdateMaster(t.Context(), req)
	if err == nil || !strings.HasSuffix(err.Error(), ": nothing was changed"+apierror.ForceHint) {
		t.Errorf("refused: got %v; want an error that ends with %q", err, ": nothing was changed"+apierror.ForceHint)
	}
	if got := apierror.MetaOf(err, apierror.WithoutHintKey); err != nil &&
		got+apierror.ForceHint != status.Convert(err).Message() {
		t.Errorf("refused: got metadata %q; want the message of %q without the hint", got, err)
	}
	req.Force = true
	resp, err := r.admin.UpdateMaster(t.Context(), req)
	if err != nil || !resp.GetChanged() ||
		strings.Contains(strings.Join(resp.GetWarnings(), ""), "nothing was changed") {
		t.Errorf("forced: got %v, %v; want a change, and no warning that contains %q", resp, err, "nothing was changed")
	}
}

// TestMasterProblemSeenByOneNodeIsUnhealthy checks that a problem makes the status unhealthy even
// if only one node observes or reports it.
func TestMasterProblemSeenByOneNodeIsUnhealthy(t *testing.T) {
	const at = "10.0.0.1:6379"
	up := detector.Observation{Connected: true, LastReply: time.Now(), Info: &detector.Info{Role: raftfsm.RoleMaster}}
	for name, c := range map[string]struct {
		seen     detector.Observation
		vote     raftfsm.Cause
		fresh    bool
		want     sentinelv1.MasterStatus
		wantText string
	}{
		"healthy": {seen: up, want: sentinelv1.MasterStatus_MASTER_STATUS_OK},
		"never reached": {
			fresh: true, want: sentinelv1.MasterStatus_MASTER_STATUS_UNKNOWN, wantText: "has never been reached",
		},
		"reached just now": {fresh: true, seen: up, want: sentinelv1.MasterStatus_MASTER_STATUS_OK},
		"down for this node": {
			seen:     detector.Observation{Down: true, Cause: raftfsm.CauseTimeout},
			want:     sentinelv1.MasterStatus_MASTER_STATUS_SDOWN,
			wantText: "appears down to node a",
		},
		"rejects this node": {
			seen: detector.Observation{Down: true, Cause: raftfsm.CauseAuth, AuthRejected: true},
			want: sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED, wantText: "requires a password from node a",
		},
		"TLS handshake fails": {
			seen:     detector.Observation{AuthRejected: true, TLSError: "it ended"},
			want:     sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED,
			wantText: "fails the TLS handshake with node a: it ended",
		},
		"rejects another node": {
			seen: up, vote: raftfsm.CauseAuth, want: sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED,
			wantText: "rejects the credentials or the TLS handshake of node b",
		},
		"down for another node": {
			seen: up, vote: raftfsm.CauseTimeout, want: sentinelv1.MasterStatus_MASTER_STATUS_SDOWN,
			wantText: "1 vote, quorum 2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newHarness(t, func(o *Options) { o.Fleet = fakeFleet{at: c.seen} })
			r.monitor(t, "m", "10.0.0.1")
			if !c.fresh {
				r.reached(t, "run1")
			}
			if c.vote != 0 {
				r.report(t, "b-1", c.vote)
			}
			got, err := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "m"})
			if err != nil || got.GetMaster().GetStatus() != c.want {
				t.Errorf("%v, %v; want %v", got.GetMaster().GetStatus(), err, c.want)
			}
			st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
			if err != nil || st.GetHealthy() != (c.wantText == "") ||
				!strings.Contains(strings.Join(st.GetProblems(), "; "), c.wantText) {
				t.Errorf("healthy %t, %q, %v; want %q", st.GetHealthy(), st.GetProblems(), err, c.wantText)
			}
		})
	}
}

func TestAddressConflictsAreReportedAsProblems(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	r.reached(t, "run1")
	r.monitor(t, "other", "10.0.0.5")
	r.replica(t, "10.0.0.5") // The master of m lists an instance of the other master.
	m, _ := r.node.State().Master("m")
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: "m", Generation: m.Generation,
		Instances: []*raftlogv1.InstanceFacts{
			{Address: &raftlogv1.Address{Host: "redis-0", Port: 6379}, RunId: "run1"},
		},
	}}}) // It also lists itself by its host name.
	st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if want := "10.0.0.5:6379 is listed as a replica of m, but belongs to master other"; err != nil ||
		!slices.Contains(st.GetProblems(), want) || strings.Contains(strings.Join(st.GetProblems(), ""), "redis-0") {
		t.Errorf("got %q, %v; want the problem %q, and no mention of redis-0", st.GetProblems(), err, want)
	}
	if m, _ := r.node.State().Master("m"); len(m.Conflicts) != 2 {
		t.Errorf("got %+v; want 2 conflicts", m.Conflicts)
	}
}

// TestStatusIsUnhealthyIfStoppingANodeIsUnsafe checks the status that an upgrade requests before it
// stops the next node.
func TestStatusIsUnhealthyIfStoppingANodeIsUnsafe(t *testing.T) {
	all := []string{"a-1", "b-1", "c-1"}
	for name, c := range map[string]struct {
		status, third func(*NodeStatus) // The statuses of the leader and of node c.
		unresponsive  bool              // Node c is the unresponsive one.
		begin         raftlogv1.FailoverKind
		wantText      string
	}{
		"healthy": {},
		"node is loading": {
			third: func(s *NodeStatus) { s.Loading = true }, wantText: "node c has not caught up since it started",
		},
		"node has no leader":   {third: func(s *NodeStatus) { s.LeaderID = "" }, wantText: "node c knows of no leader"},
		"node is unresponsive": {unresponsive: true, wantText: "node c does not respond at 127.0.0.1:3"},
		"node is unreachable": {status: func(s *NodeStatus) {
			s.Heard = all[:2]
			s.Lagging = all[2:]
		}, wantText: "node c is unreachable"},
		"node lags": {
			status:   func(s *NodeStatus) { s.Lagging = all[2:] },
			wantText: "node c has not caught up with the leader's log",
		},
		"node is not a voter yet": {
			status: func(s *NodeStatus) { s.Joining = all[2:] }, wantText: "node c is not a voter yet",
		},
		"node has not joined yet": {status: func(s *NodeStatus) {
			s.Awaited = []string{"d"}
		}, wantText: "node d agreed to join the new cluster, but has not joined yet"},
		"peer of another cluster": {status: func(s *NodeStatus) {
			s.ForeignNodes = []string{"d (h:1), of cluster c2"}
		}, wantText: "cluster-peers lists a node of another cluster: d (h:1), of cluster c2"},
		"clock skew": {status: func(s *NodeStatus) {
			s.SkewedClocks = map[string]time.Duration{"b-1": -2 * time.Hour}
		}, wantText: "the clocks of node b and the leader a differ by 2h0m0s"},
		"a failover": {
			begin: raftlogv1.FailoverKind_FAILOVER_KIND_FORCED, wantText: "failover 1 of master m is still in progress",
		},
		"a switchover": {
			begin:    raftlogv1.FailoverKind_FAILOVER_KIND_PLANNED,
			wantText: "switchover 1 of master m is still in progress",
		},
	} {
		t.Run(name, func(t *testing.T) {
			leader, follower, third := newHarness(t), newHarness(t), newHarness(t)
			for _, r := range []*harness{leader, follower, third} {
				r.at(t, "c", 3)
				r.monitor(t, "m", "10.0.0.1")
				r.replica(t, "10.0.0.2")
				r.reached(t, "run1")
			}
			leader.node.Set(func(b *fakenode.Behavior) {
				b.Status.Heard = all
				b.Peers = map[string]*grpc.ClientConn{"b-1": follower.conn, "c-1": third.conn}
				if c.status != nil {
					c.status(&b.Status)
				}
				if c.unresponsive || !slices.Contains(b.Status.Heard, "c-1") {
					delete(b.Peers, "c-1")
				}
			})
			follower.node.Set(func(b *fakenode.Behavior) {
				b.Status.Role, b.Status.RaftID, b.Status.NodeID, b.Leader = "follower", "b-1", "b", leader.conn
				b.Peers = map[string]*grpc.ClientConn{"a-1": leader.conn}
				if to, err := leader.node.NodeConn(t.Context(), "c-1"); err == nil {
					b.Peers["c-1"] = to
				}
			})
			third.node.Set(func(b *fakenode.Behavior) {
				b.Status.Role, b.Status.RaftID, b.Status.NodeID = "follower", "c-1", "c"
				if c.third != nil {
					c.third(&b.Status)
				}
			})
			if c.begin != 0 {
				begin, err := leader.policy.command(Order{
					Master: "m", Kind: c.begin, MaxWait: time.Minute, OperationID: "op",
				})
				if err != nil {
					t.Fatal(err)
				}
				leader.node.MustCommit(t, begin)
			}
			for _, r := range []*harness{leader, follower} {
				st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
				if got := strings.Join(st.GetProblems(), "; "); err != nil || got != c.wantText ||
					st.GetHealthy() != (c.wantText == "") {
					t.Errorf("node %s: %v, %q, %v; want %q", st.GetNodeId(), st.GetHealthy(), got, err, c.wantText)
				}
			}
		})
	}
}

// TestStatusListsVersions checks that the status lists the members' registered versions, lowest
// feature level first.
func TestStatusListsVersions(t *testing.T) {
	r := newHarness(t)
	register := func(id, version string, level uint32) {
		r.node.MustCommit(t,
			&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
				RaftId: id + "-1", NodeId: id, Version: version, MaxLevel: level,
			}}})
	}
	versions := func() string {
		st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		var out []string
		for _, v := range st.GetVersions() {
			out = append(out, fmt.Sprint(v.GetVersion(), " ", v.GetFeatureLevel(), " ", v.GetNodeIds()))
		}
		return strings.Join(out, "; ")
	}
	register("a", "2.0.0", raftfsm.Level+1)
	register("b", "1.0.0", raftfsm.Level)
	register("c", "2.0.0", raftfsm.Level+1)
	r.node.SetVoters("a-1", "b-1", "c-1", "d-1") // This member has not registered.
	want := fmt.Sprintf("1.0.0 %d [b]; 2.0.0 %d [a c]", raftfsm.Level, raftfsm.Level+1)
	if got := versions(); got != want {
		t.Errorf("%q, want %q", got, want)
	}
	register("b", "2.0.0", raftfsm.Level+1)
	if got, want := versions(), fmt.Sprintf("2.0.0 %d [a b c]", raftfsm.Level+1); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestFollowerStatusIncludesTheLeadersProblems checks that a follower reports the problems that
// only the leader knows, or that the leader is unresponsive.
func TestFollowerStatusIncludesTheLeadersProblems(t *testing.T) {
	leader, follower := newHarness(t), newHarness(t)
	leader.node.Set(func(b *fakenode.Behavior) { b.Status.Heard = []string{"a-1", "b-1"} })
	leader.node.SetContacts(map[string]Contact{
		"a-1": {true, time.Now()}, "b-1": {true, time.Now()}, "c-1": {false, time.Now().Add(-time.Hour)}, "d-1": {},
	})
	leader.node.SetVoters("a-1", "b-1", "c-1", "d-1")
	follower.node.SetVoters("a-1", "b-1", "c-1", "d-1")
	follower.node.Set(func(b *fakenode.Behavior) {
		b.Status.Role, b.Status.RaftID, b.Status.NodeID, b.Leader = "follower", "b-1", "b", leader.conn
	})
	st, err := follower.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if err != nil || st.GetHealthy() || st.GetLocal() || st.GetNodeId() != "b" ||
		!slices.Contains(st.GetProblems(), "node c is unreachable") {
		t.Errorf(
			"got %v, %v; want node b to report an unhealthy cluster, not only its local view, with node c unreachable",
			st,
			err,
		)
	}
	nodes, err := follower.cluster.ListNodes(t.Context(), &sentinelv1.ListNodesRequest{})
	if err != nil || !nodes.GetNodes()[1].GetHeard() || nodes.GetNodes()[2].Heard == nil ||
		nodes.GetNodes()[2].GetHeard() {
		t.Errorf("got %v, %v; want b to be reachable and c unreachable", nodes, err)
	}
	const hour = int64(time.Hour / time.Millisecond)
	if b, c, d := nodes.GetNodes()[1], nodes.GetNodes()[2], nodes.GetNodes()[3]; b.LastContactMs == nil ||
		b.GetLastContactMs() > hour/2 ||
		c.GetLastContactMs() < hour-1000 || c.GetLastContactMs() > hour*3/2 || d.Heard == nil ||
		d.LastContactMs != nil {
		t.Errorf("last contacts: got %v; want a recent contact with b, a contact with c an hour ago, and none with d",
			nodes)
	}
	local, err := follower.cluster.GetStatus(t.Context(),
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil || !local.GetLocal() || !local.GetHealthy() {
		t.Errorf("local: got %v, %v; want a healthy status from the local view", local, err)
	}
	leader.node.Set(func(b *fakenode.Behavior) { b.Status.Heard = []string{"a-1", "b-1", "c-1", "d-1"} })
	follower.node.Set(func(b *fakenode.Behavior) { b.Peers = map[string]*grpc.ClientConn{"a-1": leader.conn} })
	for i, id := range []string{"c", "d"} {
		r := newHarness(t)
		r.node.SetVoters("a-1", "b-1", "c-1", "d-1")
		r.node.Set(func(b *fakenode.Behavior) {
			b.Status.Role, b.Status.RaftID, b.Status.NodeID = "follower", id+"-1", id
		})
		follower.at(t, id, uint32(i+1))
		follower.node.Set(func(b *fakenode.Behavior) { b.Peers[id+"-1"] = r.conn })
	}
	if st, _ := follower.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{}); !st.GetHealthy() {
		t.Errorf("all nodes reachable: got %v; want a healthy cluster", st)
	}
	follower.node.Set(func(b *fakenode.Behavior) { b.Leader = nil })
	if st, _ := follower.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{}); st.GetHealthy() ||
		!st.GetLocal() {
		t.Errorf("without a response from the leader: got %v, want an unhealthy local status", st)
	}
	nodes, err = follower.cluster.ListNodes(t.Context(), &sentinelv1.ListNodesRequest{})
	if err != nil || nodes.GetNodes()[1].Heard != nil || nodes.GetNodes()[1].LastContactMs != nil {
		t.Errorf("without a response from the leader: got %v, %v; want no contacts", nodes, err)
	}
}

// TestReadsFailImmediatelyWhenTheLeaderIsLost checks that reads fail immediately once the leader is
// lost, while changes still wait for a leader.
func TestReadsFailImmediatelyWhenTheLeaderIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t)
		r.monitor(t, "m", "10.0.0.1")
		alone := func(contact time.Duration) {
			r.node.Set(func(b *fakenode.Behavior) {
				b.BlockReads, b.Status.Role, b.Status.LeaderID, b.Status.LastContact = true, "candidate", "", contact
			})
		}
		read := func() (time.Duration, error) {
			began := time.Now()
			_, err := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "m"})
			return time.Since(began), err
		}
		alone(leaderLostAfter + 1)
		took, err := read()
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
		if took > 0 {
			t.Errorf("took %v; want no delay", took)
		}
		began := time.Now()
		_, err = r.admin.ExplainMaster(t.Context(), &sentinelv1.ExplainMasterRequest{Name: "m"})
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER)
		if took := time.Since(began); took > 0 {
			t.Errorf("explain took %v; want no delay", took)
		}
		// An election, and a node that has just started.
		for _, contact := range []time.Duration{leaderLostAfter / 2, -1} {
			alone(contact)
			if took, err := read(); took == 0 {
				t.Errorf("last contact %v ago: got %v immediately, want the read to wait for a leader", contact, err)
			}
			r.server.reader.createdAt = time.Now()
		}
		alone(leaderLostAfter + 1)
		_, err = r.admin.RemoveMaster(t.Context(), &sentinelv1.RemoveMasterRequest{Name: "m"})
		wantError(t, err, codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_TIMEOUT)
		if strings.Contains(err.Error(), "LOCAL") {
			t.Errorf("got %q for a refused change, want no advice about reads", err)
		}
		r.node.Set(func(b *fakenode.Behavior) { b.Status.Role = roleRemoved })
		_, err = read()
		wantError(t, err, codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NODE_REMOVED)
	})
}

func TestErrorsAreShort(t *testing.T) {
	r := newHarness(t)
	long := strings.Repeat("x", 100_000)
	for name, call := range map[string]func() error{
		"monitor": func() error { _, err := r.tryMonitor(t.Context(), long, "10.0.0.1", false); return err },
		"host":    func() error { _, err := r.tryMonitor(t.Context(), "m", long, false); return err },
		"read": func() error {
			_, err := r.app.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: long})
			return err
		},
		"node": func() error {
			_, err := r.cluster.RemoveNode(t.Context(), &sentinelv1.RemoveNodeRequest{Node: long})
			return err
		},
	} {
		if err := call(); err == nil || len(err.Error()) > 400 {
			t.Errorf("%s: got %d bytes; want an error, at most 400", name, len(err.Error()))
		}
	}
}

func TestDuplicateMonitorErrorNamesDifferingOptions(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	_, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
		Name: "m", Address: addr("10.0.0.1", 6379),
		Options: &sentinelv1.MasterOptions{Quorum: new(int32(3)), AuthPass: new("geheim")},
	})
	wantError(t, err, codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_MASTER)
	if !strings.Contains(err.Error(), `quorum is "2", not "3"; auth-pass)`) || strings.Contains(err.Error(), "geheim") {
		t.Error(err)
	}
}

func TestTheMasterCannotBeForgotten(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	_, err := r.admin.ForgetReplica(t.Context(), &sentinelv1.ForgetReplicaRequest{Address: addr("10.0.0.1", 6379)})
	wantError(t, err, codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA)
}

// TestGenericStepEventNamesTheStep checks the generic event for a failover step that has no
// specific event.
func TestGenericStepEventNamesTheStep(t *testing.T) {
	r := newHarness(t)
	r.monitor(t, "m", "10.0.0.1")
	r.replica(t, "10.0.0.2")
	f, err := r.admin.FailoverMaster(t.Context(), &sentinelv1.FailoverMasterRequest{Name: "m", Force: true})
	if err != nil {
		t.Fatal(err)
	}
	before := r.node.State().Index()
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_RecordStep{RecordStep: &raftlogv1.RecordStep{
		Master: "m", Epoch: f.GetEpoch(),
		Step: &raftlogv1.Step{Name: raftfsm.StepFence, Instance: &raftlogv1.Address{Host: "10.0.0.1", Port: 6379}},
	}}})
	events, _ := r.node.State().EventsSince(cursorAfterEntry(before))
	for e := range events {
		if got := Payload(e); got != "master m 10.0.0.1 6379 fence" {
			t.Errorf("%s: got %q; want master m 10.0.0.1 6379 fence", e.Kind, got)
		}
	}
}

// TestLagIsUnknownForChainedReplicas checks that no lag is computed for a replica that replicates from
// another instance.
func TestLagIsUnknownForChainedReplicas(t *testing.T) {
	follows := func(host string) detector.Observation {
		return detector.Observation{
			Info: &detector.Info{
				Role: raftfsm.RoleReplica, ReplID: "r", Offset: 90, MasterHost: host, MasterPort: 6379,
			},
		}
	}
	ahead := follows("10.0.0.1") // Its offset is newer than that of the master.
	ahead.Info.Offset = 110
	r := newHarness(t, func(o *Options) {
		o.Fleet = fakeFleet{
			"10.0.0.1:6379": {Info: &detector.Info{Role: raftfsm.RoleMaster, ReplID: "r", Offset: 100}},
			"10.0.0.2:6379": follows("10.0.0.1"), "10.0.0.3:6379": follows("10.0.0.2"),
			"10.0.0.4:6379": follows("the-master"),
			"10.0.0.5:6379": ahead,
		}
	})
	r.monitor(t, "m", "10.0.0.1")
	for _, host := range []string{"10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5"} {
		r.replica(t, host)
	}
	resp, err := r.app.ListReplicas(t.Context(), &sentinelv1.ListReplicasRequest{Name: "m"})
	if err != nil {
		t.Fatal(err)
	}
	var lags []int64
	for _, in := range resp.GetReplicas() {
		lags = append(lags, in.GetObservation().GetLagBytes())
	}
	if !slices.Equal(lags, []int64{10, -1, 10, -1}) {
		t.Errorf("got lags %v, want only that of the replica of this master", lags)
	}
}

// TestStatusNamesTheUnreachableRaftPortOfAMember checks that the status names the Raft port of a
// member that joined over gRPC but receives no log entries.
func TestStatusNamesTheUnreachableRaftPortOfAMember(t *testing.T) {
	r := newHarness(t)
	r.node.SetVoters("a-1", "new-1")
	st, err := r.cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	if want := "no firewall blocks its raft-port, 127.0.0.1:26579"; err != nil ||
		!strings.Contains(strings.Join(st.GetProblems(), "\n"), want) {
		t.Errorf("got %q, %v; want %q", st.GetProblems(), err, want)
	}
}
