package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

var (
	errNoLeader = fakenode.ErrNoLeader
	errUnknown  = errors.New("unknown outcome")
	errLoading  = errors.New("loading")
	errRefused  = errors.New("the cluster would lose its quorum")
)

func classify(err error) Failure {
	switch {
	case errors.Is(err, errNoLeader):
		return FailureNoLeader
	case errors.Is(err, errUnknown):
		return FailureUnknownOutcome
	case errors.Is(err, errLoading):
		return FailureLoading
	case errors.Is(err, errRefused):
		return FailureRefused
	}
	return FailureOther
}

// testNode is node a, the leader of a cluster of a, b and c. It adds the Raft operations that only
// this package calls. A test may access the fields only while no call is in progress.
type testNode struct {
	*fakenode.Node[Contact]
	// setupCommands is the length of the log when the test begins.
	setupCommands int
	// afterCommitErr is returned by Propose although the command is committed.
	afterCommitErr error
	// removed and transferred are the Raft IDs that RemoveNode and TransferLeadership have
	// accepted.
	removed, transferred []string
	// raftErr makes RemoveNode and TransferLeadership fail.
	raftErr error
	// beforeRemove, if set, is called at the start of RemoveNode.
	beforeRemove func()
}

func newTestNode(t *testing.T) *testNode {
	t.Helper()
	return newTestNodeAt(t, raftfsm.Level)
}

func newTestNodeAt(t *testing.T, level uint32) *testNode {
	t.Helper()
	n := fakenode.NewAtBaseLevel[Contact](t, "sentineld", fakenode.Behavior{
		Status: NodeStatus{Role: RoleLeader, RaftID: "a-1", NodeID: "a", LeaderID: "a-1", ClusterID: "c1"},
		Age:    7 * time.Millisecond,
	})
	n.SetFeatureLevel(t, level)
	n.SetVoters("a-1", "b-1", "c-1")
	for _, id := range []string{"a", "b", "c"} {
		n.Register(t, &raftlogv1.RegisterNode{
			RaftId: id + "-1", NodeId: id, Raft: &raftlogv1.Address{Host: "127.0.0.1", Port: 26579},
		})
	}
	return &testNode{Node: n, setupCommands: len(n.Log())}
}

// proposed returns the number of commands that were committed since the test began.
func (n *testNode) proposed() int { return len(n.Log()) - n.setupCommands }

func (n *testNode) Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	res, err := n.Node.Propose(ctx, c)
	return res, cmp.Or(err, n.afterCommitErr)
}

func (n *testNode) RemoveNode(_ context.Context, id string, may func(*raftfsm.State) error) error {
	if n.beforeRemove != nil {
		n.beforeRemove()
	}
	if err := may(n.State()); err != nil {
		return fmt.Errorf("remove %s: %w", id, err)
	}
	if n.raftErr == nil {
		n.removed = append(n.removed, id)
	}
	return n.raftErr
}

func (n *testNode) TransferLeadership(_ context.Context, id string) error {
	if n.raftErr == nil {
		n.transferred = append(n.transferred, id)
	}
	return n.raftErr
}

// fakePolicy promotes the first replica.
type fakePolicy struct {
	n     *testNode
	begun int
	// rejected are the candidates that Explain returns. An order that names one of them is refused.
	rejected []raftfsm.Candidate
	// loss is the predicted loss.
	loss raftfsm.Loss
	// blockers and warnings are reported for a failover, in addition to the blockers for a pause
	// and for having no replica.
	blockers, warnings []Blocker
}

func (p *fakePolicy) DryRun(_ context.Context, o Order) (*raftfsm.Failover, error) {
	for _, c := range p.rejected {
		if c.Addr == o.To {
			return nil, raftfsm.Refusal{Code: raftfsm.BadCandidate, Detail: c.Detail}
		}
	}
	begin, err := p.command(o)
	if err != nil {
		return nil, err
	}
	next, res := raftfsm.Apply(p.n.State(), p.n.State().Index()+1, begin)
	if res.Err() != nil {
		return nil, res.Err()
	}
	m, _ := next.Master(o.Master)
	return m.Failover, nil
}

func (p *fakePolicy) Begin(_ context.Context, o Order) (raftfsm.Result, error) {
	p.begun++
	begin, err := p.command(o)
	if err != nil {
		return raftfsm.Result{}, err
	}
	return p.n.Commit(begin)
}

func (p *fakePolicy) command(o Order) (*raftlogv1.Command, error) {
	m, _ := p.n.State().Master(o.Master)
	to := o.To
	if to.IsZero() {
		if len(m.Replicas()) == 0 {
			return nil, raftfsm.Refusal{Code: raftfsm.BadCandidate, Detail: "no replica"}
		}
		to = m.Replicas()[0].Addr
	}
	return &raftlogv1.Command{Op: &raftlogv1.Command_BeginFailover{BeginFailover: &raftlogv1.BeginFailover{
		Master: m.Name, Generation: m.Generation, OperationId: o.OperationID, Kind: o.Kind,
		MaxWaitMs: o.MaxWait.Milliseconds(),
		From:      m.Address.Proto(), Candidate: to.Proto(), OldOffset: -1, Reason: "ordered",
	}}}, nil
}

func (p *fakePolicy) Explain(_ context.Context, st *raftfsm.State, m *raftfsm.Master) (Explanation, error) {
	return p.ExplainCached(st, m), nil
}

func (p *fakePolicy) ExplainCached(_ *raftfsm.State, m *raftfsm.Master) Explanation {
	x := Explanation{Loss: p.loss, MasterAgeMs: 7}
	if len(m.Replicas()) == 0 {
		none := []Blocker{{Code: "no_replica", Detail: "no replica is known"}}
		x.Failover, x.Switchover = none, none
		return x
	}
	replicas := m.Replicas()
	x.Choice.Best, x.Choice.Candidates = replicas[0].Addr, p.rejected
	x.Planned.Best = replicas[len(replicas)-1].Addr
	x.Planned.Candidates = []raftfsm.Candidate{{Addr: x.Planned.Best, Chosen: true}}
	x.Failover, x.Warnings = p.blockers, p.warnings
	if m.Pause != nil {
		x.Failover = append([]Blocker{{Code: "paused", Detail: m.Pause.Reason}}, p.blockers...)
	}
	return x
}

// Ready counts the voters as the real policy does.
func (p *fakePolicy) Ready(st *raftfsm.State, m *raftfsm.Master) Readiness {
	return readiness(p.n, st, m, p.ExplainCached(st, m))
}

func readiness(n *testNode, st *raftfsm.State, m *raftfsm.Master, x Explanation) Readiness {
	status := n.Status()
	heard := failover.ReachableVoters(st, status.RaftID, status.LeaderID, status.Heard)
	return Readiness{
		Blockers: x.Failover, Warnings: x.Warnings,
		Quorum: failover.CheckQuorum(heard, heard, st.Voters(), m.Options.Quorum),
	}
}

type fakeInspector map[string]preflight.Inspection

func (f fakeInspector) Inspect(_ context.Context, a raftfsm.Addr, _ raftfsm.Options) (preflight.Inspection, error) {
	seen, ok := f[a.String()]
	if !ok {
		return preflight.Inspection{}, errors.New("connection refused")
	}
	return seen, nil
}

// ListenForSentinels returns the hello messages of two of the Sentinels in watched, and of one
// Sentinel whose connection was not seen.
func (f fakeInspector) ListenForSentinels(
	_ context.Context,
	a raftfsm.Addr,
	_ raftfsm.Options,
	_ int,
) []preflight.ActiveSentinel {
	if a.Host != "10.0.0.2" {
		return nil
	}
	return []preflight.ActiveSentinel{
		{Host: "10.0.0.8", Port: 26379, ID: "aa11"},
		{Host: "10.9.0.9", Port: 26380, ID: "bb22"},
		{Host: "10.0.0.7", Port: 26379, ID: "dd"},
	}
}

type fakeFleet map[string]detector.Observation

func (f fakeFleet) Observe(a raftfsm.Addr) (Observation, bool) {
	o, ok := f[a.String()]
	return o, ok
}

func (fakeFleet) InMassFailure() bool { return false }

func (f fakeFleet) Probed() int { return len(f) }

func (fakeFleet) WithholdReason() string { return "" }

// braked is a fleet without observations whose failover brake is engaged.
type braked struct{ fakeFleet }

func (braked) WithholdReason() string {
	return "12 of 12 masters and all other instances are unresponsive"
}

// harness is a server on an in-memory connection, with clients.
type harness struct {
	node    *testNode
	policy  *fakePolicy
	server  *Server
	conn    *grpc.ClientConn
	admin   sentinelv1.AdminServiceClient
	app     sentinelv1.SentinelServiceClient
	cluster sentinelv1.ClusterServiceClient
	// stop cancels Run.
	stop context.CancelFunc
}

// newHarness serves until the test ends. alter changes the options.
func newHarness(t *testing.T, alter ...func(*Options)) *harness {
	t.Helper()
	return newHarnessOn(t, newTestNode(t), alter...)
}

func newHarnessOn(t *testing.T, node *testNode, alter ...func(*Options)) *harness {
	t.Helper()
	policy := &fakePolicy{n: node, loss: raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: 12}}
	o := Options{Node: node, Failovers: policy, Classify: classify, Log: slog.New(slog.DiscardHandler)}
	for _, f := range alter {
		f(&o)
	}
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer(append(s.GRPCOptions(), grpc.Creds(s.Credentials(insecure.NewCredentials())))...)
	s.Register(g)
	lis := bufconn.Listen(1 << 16)
	var wg sync.WaitGroup
	wg.Go(func() { _ = g.Serve(s.Listener(lis)) })
	ctx, cancel := context.WithCancel(context.Background())
	wg.Go(func() { _ = s.Run(ctx) })
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = conn.Close()
		g.Stop()
		wg.Wait()
	})
	return &harness{
		node: node, policy: policy, server: s, conn: conn, admin: sentinelv1.NewAdminServiceClient(conn),
		app: sentinelv1.NewSentinelServiceClient(conn), cluster: sentinelv1.NewClusterServiceClient(conn), stop: cancel,
	}
}

func addr(host string, port uint32) *sentinelv1.Address {
	return &sentinelv1.Address{Host: host, Port: port}
}

func (r *harness) monitor(t *testing.T, name, host string) *sentinelv1.MonitorMasterResponse {
	t.Helper()
	resp, err := r.admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
		Name: name, Address: addr(host, 6379), Options: &sentinelv1.MasterOptions{Quorum: proto.Int32(2)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// replica records an instance as a replica of m.
func (r *harness) replica(t *testing.T, host string) {
	t.Helper()
	r.node.ReportInstance(t, "m", raftfsm.Addr{Host: host, Port: 6379}, raftfsm.RoleReplica, host)
}

// syncedReplica records an instance as a replica that has been seen with the data of m.
func (r *harness) syncedReplica(t *testing.T, host string) {
	t.Helper()
	const history = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: "m", Generation: r.node.Master(t, "m").Generation,
		Instances: []*raftlogv1.InstanceFacts{
			{Address: r.node.Master(t, "m").Address.Proto(), Role: raftfsm.RoleMaster, ReplId: history},
			{
				Address: &raftlogv1.Address{Host: host, Port: 6379}, Role: raftfsm.RoleReplica, RunId: host,
				ReplId: history, SyncedReplId: history,
			},
		},
	}}})
}

// reached reports the role and run ID of the master of m, as a successful probe would.
func (r *harness) reached(t *testing.T, run string) {
	t.Helper()
	r.node.ReportInstance(t, "m", r.node.Master(t, "m").Address, raftfsm.RoleMaster, run)
}

// report makes a node vote that the master of m is down.
func (r *harness) report(t *testing.T, node string, cause raftfsm.Cause) {
	t.Helper()
	r.node.ReportDown(t, node, "m", r.node.Master(t, "m").Address, cause)
}

// wantError checks the code and the reason of an error.
func wantError(t *testing.T, err error, code codes.Code, reason sentinelv1.ErrorReason) {
	t.Helper()
	if status.Code(err) != code || apierror.ReasonOf(err) != reason {
		t.Fatalf("got %v %v (%v), want %v %v", status.Code(err), apierror.ReasonOf(err), err, code, reason)
	}
}

func (*fakePolicy) WithoutZone(context.Context, *raftfsm.State, *raftfsm.Master, string) ZoneLoss {
	return ZoneLoss{}
}
