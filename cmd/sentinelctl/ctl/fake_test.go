package ctl

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/inventory"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// cluster is a fake node that responds with the data that a test sets, and records the requests.
type cluster struct {
	sentinelv1.UnimplementedSentinelServiceServer
	sentinelv1.UnimplementedAdminServiceServer
	sentinelv1.UnimplementedClusterServiceServer
	sentinelv1.UnimplementedDiagnoseServiceServer

	masters   []*sentinelv1.Master
	failovers []*sentinelv1.Failover
	events    []*sentinelv1.Event
	status    *sentinelv1.GetStatusResponse
	nodes     []*sentinelv1.Node
	quorumOK  bool
	// allFindings is the verdict for a request that asks for all findings. statusErr makes
	// GetStatus fail.
	allFindings *sentinelv1.Verdict
	statusErr   error
	// checks is the response of CheckFailovers.
	checks  []*sentinelv1.FailoverCheck
	explain *sentinelv1.ExplainMasterResponse
	// explainOnce replaces explain for one response.
	explainOnce atomic.Pointer[sentinelv1.ExplainMasterResponse]
	// diagnosis and bundle are streamed as one message for each element. bundleErr ends the bundle
	// stream.
	diagnosis []*sentinelv1.DiagnoseResponse
	bundle    []*sentinelv1.CollectBundleResponse
	bundleErr error
	// fail is the error for every call that changes the state or needs a leader.
	fail error
	// failConfirmed is the error for every change that is not a dry run.
	failConfirmed error
	// hang makes the same calls block until the caller gives up.
	hang bool
	// silent keeps operations from ever being reported as finished.
	silent bool
	// backup is the data that CreateBackup sends.
	backup []byte
	// changed is the value of the field Changed in responses.
	changed bool

	mu    sync.Mutex
	asked []proto.Message
	// failDiscardOf is an instance whose discard passes validation, and then fails.
	failDiscardOf string
}

func (c *cluster) serve(t *testing.T) string {
	t.Helper()
	return serveNode(t, c)
}

// services are the gRPC services of a node.
type services interface {
	sentinelv1.SentinelServiceServer
	sentinelv1.AdminServiceServer
	sentinelv1.ClusterServiceServer
	sentinelv1.DiagnoseServiceServer
}

func serveNode(t *testing.T, c services) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serveOn(t, l, c)
	return l.Addr().String()
}

// serveOn serves a node until the test ends.
func serveOn(t *testing.T, l net.Listener, c services, options ...grpc.ServerOption) {
	t.Helper()
	s := grpc.NewServer(options...)
	sentinelv1.RegisterSentinelServiceServer(s, c)
	sentinelv1.RegisterAdminServiceServer(s, c)
	sentinelv1.RegisterClusterServiceServer(s, c)
	sentinelv1.RegisterDiagnoseServiceServer(s, c)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Stop()
		if err := <-done; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Error(err)
		}
	})
}

func (c *cluster) note(ctx context.Context, q proto.Message, how sentinelv1.Consistency) error {
	c.mu.Lock()
	c.asked = append(c.asked, q)
	c.mu.Unlock()
	if how == sentinelv1.Consistency_CONSISTENCY_LOCAL {
		return nil
	}
	if isChange(q) && c.failConfirmed != nil {
		return c.failConfirmed
	}
	if c.hang {
		<-ctx.Done()
		return status.FromContextError(ctx.Err()).Err()
	}
	return c.fail
}

// isChange reports whether a request is a change, and not a dry run.
func isChange(q proto.Message) bool {
	change, ok := q.(interface{ GetValidateOnly() bool })
	return ok && !change.GetValidateOnly()
}

func ageOf(how sentinelv1.Consistency) int64 {
	if how == sentinelv1.Consistency_CONSISTENCY_LOCAL {
		return 2500
	}
	return 0
}

func (c *cluster) find(name string) (*sentinelv1.Master, error) {
	for _, m := range c.masters {
		if m.GetName() == name {
			return m, nil
		}
	}
	return nil, status.Errorf(codes.NotFound, "no master named %q", name)
}

func (c *cluster) GetMaster(
	ctx context.Context,
	q *sentinelv1.GetMasterRequest,
) (*sentinelv1.GetMasterResponse, error) {
	if err := c.note(ctx, q, q.GetConsistency()); err != nil {
		return nil, err
	}
	m, err := c.find(q.GetName())
	return &sentinelv1.GetMasterResponse{ClusterId: "c1", Revision: 42, AgeMs: ageOf(q.GetConsistency()), Master: m},
		err
}

// ListInstances returns all instances on one page, without memory and clients. It ignores the filters.
func (c *cluster) ListInstances(
	ctx context.Context,
	q *sentinelv1.ListInstancesRequest,
) (*sentinelv1.ListInstancesResponse, error) {
	r := &sentinelv1.ListInstancesResponse{ClusterId: "c1", Revision: 42, AgeMs: ageOf(q.GetConsistency())}
	for _, m := range c.masters {
		master := render.InstanceAt(m, m.GetAddress()).GetObservation()
		for _, in := range m.GetInstances() {
			r.Instances = append(r.Instances, inventory.Summarize(m.GetName(), in, master, nil))
		}
	}
	inventory.Sort(r.Instances)
	return r, c.note(ctx, q, q.GetConsistency())
}

// ListMasters returns one master on each page, regardless of the page size.
func (c *cluster) ListMasters(
	ctx context.Context,
	q *sentinelv1.ListMastersRequest,
) (*sentinelv1.ListMastersResponse, error) {
	if err := c.note(ctx, q, q.GetConsistency()); err != nil {
		return nil, err
	}
	r := &sentinelv1.ListMastersResponse{
		ClusterId: "c1", Revision: 42, AgeMs: ageOf(q.GetConsistency()), Total: uint32(len(c.masters)),
	}
	for i, m := range c.masters {
		if m.GetName() > q.GetPageToken() {
			r.Masters = append(r.Masters, m)
			if i < len(c.masters)-1 {
				r.NextPageToken = m.GetName()
			}
			break
		}
	}
	return r, nil
}

func (c *cluster) ListReplicas(
	ctx context.Context,
	q *sentinelv1.ListReplicasRequest,
) (*sentinelv1.ListReplicasResponse, error) {
	if err := c.note(ctx, q, q.GetConsistency()); err != nil {
		return nil, err
	}
	m, err := c.find(q.GetName())
	r := &sentinelv1.ListReplicasResponse{
		ClusterId: "c1", Revision: 42, AgeMs: ageOf(q.GetConsistency()), Epoch: m.GetEpoch(),
	}
	for _, in := range m.GetInstances() {
		if in.GetRole() == sentinelv1.Role_ROLE_REPLICA {
			r.Replicas = append(r.Replicas, in)
		}
	}
	return r, err
}

func (c *cluster) WatchEvents(q *sentinelv1.WatchEventsRequest, s sentinelv1.SentinelService_WatchEventsServer) error {
	if q.GetAfter() != nil {
		for _, e := range c.events {
			batch := &sentinelv1.WatchEventsResponse_Batch{
				Batch: &sentinelv1.EventBatch{Events: []*sentinelv1.Event{e}},
			}
			if err := s.Send(&sentinelv1.WatchEventsResponse{
				ClusterId: "c1", Revision: e.GetCursor().GetIndex(), Update: batch,
			}); err != nil {
				return err
			}
		}
	}
	synced := &sentinelv1.WatchEventsResponse_Synced{Synced: &sentinelv1.WatchSynced{}}
	if err := s.Send(&sentinelv1.WatchEventsResponse{ClusterId: "c1", Revision: 42, Update: synced}); err != nil {
		return err
	}
	<-s.Context().Done()
	return nil
}

func (c *cluster) MonitorMaster(
	ctx context.Context,
	q *sentinelv1.MonitorMasterRequest,
) (*sentinelv1.MonitorMasterResponse, error) {
	options := &sentinelv1.MasterOptions{DownAfterMs: new(int64(30000)), CrashAfterMs: new(int64(2000))}
	proto.Merge(options, q.GetOptions())
	return &sentinelv1.MonitorMasterResponse{
		ClusterId: "c1", Revision: 43, Changed: c.changed,
		Master:   &sentinelv1.Master{Name: q.GetName(), Address: q.GetAddress(), Options: options},
		Warnings: []string{"the quorum is above the number of voters"},
	}, c.note(ctx, q, 0)
}

func (c *cluster) UpdateMaster(
	ctx context.Context,
	q *sentinelv1.UpdateMasterRequest,
) (*sentinelv1.UpdateMasterResponse, error) {
	changed := c.changed
	for _, m := range c.masters {
		if m.GetName() == q.GetName() && m.GetOptions() != nil {
			options := proto.CloneOf(m.GetOptions())
			proto.Merge(options, q.GetOptions())
			changed = changed && !proto.Equal(options, m.GetOptions())
		}
	}
	return &sentinelv1.UpdateMasterResponse{ClusterId: "c1", Revision: 43, Changed: changed}, c.note(ctx, q, 0)
}

func (c *cluster) RemoveMaster(
	ctx context.Context,
	q *sentinelv1.RemoveMasterRequest,
) (*sentinelv1.RemoveMasterResponse, error) {
	return &sentinelv1.RemoveMasterResponse{ClusterId: "c1", Revision: 43, Changed: c.changed}, c.note(ctx, q, 0)
}

func (c *cluster) ResetMasters(
	ctx context.Context,
	q *sentinelv1.ResetMastersRequest,
) (*sentinelv1.ResetMastersResponse, error) {
	return &sentinelv1.ResetMastersResponse{
		ClusterId: "c1", Revision: 43, Changed: c.changed, Names: []string{"a", "b"},
	}, c.note(ctx, q, 0)
}

func (c *cluster) ForgetReplica(
	ctx context.Context,
	q *sentinelv1.ForgetReplicaRequest,
) (*sentinelv1.ForgetReplicaResponse, error) {
	return &sentinelv1.ForgetReplicaResponse{ClusterId: "c1", Revision: 43, Changed: c.changed}, c.note(ctx, q, 0)
}

func (c *cluster) AddProxy(ctx context.Context, q *sentinelv1.AddProxyRequest) (*sentinelv1.AddProxyResponse, error) {
	return &sentinelv1.AddProxyResponse{Changed: c.changed}, c.note(ctx, q, 0)
}

func (c *cluster) RemoveProxy(
	ctx context.Context,
	q *sentinelv1.RemoveProxyRequest,
) (*sentinelv1.RemoveProxyResponse, error) {
	return &sentinelv1.RemoveProxyResponse{Changed: c.changed}, c.note(ctx, q, 0)
}

func (c *cluster) ListProxies(
	ctx context.Context,
	q *sentinelv1.ListProxiesRequest,
) (*sentinelv1.ListProxiesResponse, error) {
	return &sentinelv1.ListProxiesResponse{NodeId: "n1", Proxies: []*sentinelv1.Proxy{
		{Name: "cache", Port: 6379, To: "master", Connections: 12},
		{
			Name: "cache", Host: "10.0.0.1", Port: 6380, To: "replicas", FromFile: true,
			Error: "port 10.0.0.1:6380 is in use",
		},
	}}, c.note(ctx, q, 0)
}

// SwitchoverMaster returns an open failover, whose end WatchOperation reports.
func (c *cluster) SwitchoverMaster(
	q *sentinelv1.SwitchoverMasterRequest,
	s sentinelv1.AdminService_SwitchoverMasterServer,
) error {
	if err := c.note(s.Context(), q, 0); err != nil {
		return err
	}
	answer := &sentinelv1.SwitchoverMasterResponse{ClusterId: "c1", Revision: 43, Epoch: 4}
	if !proto.Equal(q.GetTo(), c.masters[0].GetAddress()) {
		answer.Changed, answer.OperationId, answer.Failover = true, q.GetRequestId(), c.open()
		answer.Warnings = []string{"the master is old"}
	}
	if q.GetValidateOnly() {
		answer.ExpectedPauseMs = new(int64(910))
	}
	if err := s.Send(answer); err != nil {
		return err
	}
	<-s.Context().Done()
	return nil
}

// open returns the first failover as it was at its start.
func (c *cluster) open() *sentinelv1.Failover {
	f := proto.CloneOf(c.failovers[0])
	f.Outcome, f.Switched, f.SwitchedAt, f.EndedAt, f.Steps = 0, false, nil, nil, nil
	return f
}

// WatchOperation sends the first failover as it was at its start and then, unless silent is set,
// its final record.
func (c *cluster) WatchOperation(
	q *sentinelv1.WatchOperationRequest,
	s sentinelv1.AdminService_WatchOperationServer,
) error {
	if err := c.note(s.Context(), q, 0); err != nil {
		return err
	}
	if q.GetOperationId() != c.failovers[0].GetOperationId() {
		return status.Error(codes.NotFound, "no such operation")
	}
	if err := s.Send(&sentinelv1.WatchOperationResponse{
		ClusterId: "c1", Revision: 43, Failover: c.open(),
	}); err != nil {
		return err
	}
	if c.silent {
		<-s.Context().Done()
		return nil
	}
	return s.Send(&sentinelv1.WatchOperationResponse{ClusterId: "c1", Revision: 47, Failover: c.failovers[0]})
}

// FailoverMaster returns an open failover, whose end WatchOperation reports.
func (c *cluster) FailoverMaster(
	ctx context.Context,
	q *sentinelv1.FailoverMasterRequest,
) (*sentinelv1.FailoverMasterResponse, error) {
	if err := c.note(ctx, q, 0); err != nil {
		return nil, err
	}
	open := c.open()
	if proto.Equal(q.GetTo(), c.masters[0].GetAddress()) {
		return &sentinelv1.FailoverMasterResponse{ClusterId: "c1", Revision: 43, Epoch: open.GetEpoch()}, nil
	}
	if q.GetValidateOnly() {
		open.To = cmp.Or(q.GetTo(), open.GetTo())
	}
	return &sentinelv1.FailoverMasterResponse{
		ClusterId: "c1", Revision: 43, Changed: true, OperationId: q.GetRequestId(), Epoch: open.GetEpoch(),
		Failover: open,
	}, nil
}

func (c *cluster) PauseMaster(
	ctx context.Context,
	q *sentinelv1.PauseMasterRequest,
) (*sentinelv1.PauseMasterResponse, error) {
	return &sentinelv1.PauseMasterResponse{ClusterId: "c1", Revision: 43, Changed: c.changed}, c.note(ctx, q, 0)
}

func (c *cluster) ResumeMaster(
	ctx context.Context,
	q *sentinelv1.ResumeMasterRequest,
) (*sentinelv1.ResumeMasterResponse, error) {
	m, err := c.find(q.GetName())
	return &sentinelv1.ResumeMasterResponse{ClusterId: "c1", Revision: 43, Changed: c.changed, Master: m},
		errors.Join(err, c.note(ctx, q, 0))
}

func (c *cluster) CheckQuorum(
	ctx context.Context,
	q *sentinelv1.CheckQuorumRequest,
) (*sentinelv1.CheckQuorumResponse, error) {
	if err := c.note(ctx, q, q.GetConsistency()); err != nil {
		return nil, err
	}
	if _, err := c.find(q.GetName()); err != nil {
		return nil, err
	}
	return &sentinelv1.CheckQuorumResponse{
		ClusterId: "c1", Revision: 42, AgeMs: ageOf(q.GetConsistency()), Ok: c.quorumOK, Usable: 3,
		Voters: 3, Quorum: 2,
		QuorumReachable: true, MajorityReachable: true,
		Message: "3 usable Sentinels. Quorum and failover authorization can be reached",
	}, nil
}

func (c *cluster) CheckFailovers(
	ctx context.Context,
	q *sentinelv1.CheckFailoversRequest,
) (*sentinelv1.CheckFailoversResponse, error) {
	return &sentinelv1.CheckFailoversResponse{
		ClusterId: "c1", Revision: 42, AgeMs: ageOf(q.GetConsistency()), Masters: c.checks,
	}, c.note(ctx, q, q.GetConsistency())
}

func (c *cluster) ExplainMaster(
	ctx context.Context,
	q *sentinelv1.ExplainMasterRequest,
) (*sentinelv1.ExplainMasterResponse, error) {
	return cmp.Or(c.explainOnce.Swap(nil), c.explain), c.note(ctx, q, q.GetConsistency())
}

func (c *cluster) ListFailovers(
	ctx context.Context,
	q *sentinelv1.ListFailoversRequest,
) (*sentinelv1.ListFailoversResponse, error) {
	if err := c.note(ctx, q, q.GetConsistency()); err != nil {
		return nil, err
	}
	r := &sentinelv1.ListFailoversResponse{ClusterId: "c1", Revision: 42, AgeMs: ageOf(q.GetConsistency())}
	for _, f := range c.failovers {
		if id := q.GetOperationId(); id == "" || id == f.GetOperationId() {
			r.Failovers = append(r.Failovers, f)
		}
	}
	return r, nil
}

func (c *cluster) GetStatus(_ context.Context, q *sentinelv1.GetStatusRequest) (*sentinelv1.GetStatusResponse, error) {
	if q.GetAllFindings() {
		return &sentinelv1.GetStatusResponse{Verdict: c.allFindings}, nil
	}
	return c.status, c.statusErr
}

func (c *cluster) ListNodes(
	ctx context.Context,
	q *sentinelv1.ListNodesRequest,
) (*sentinelv1.ListNodesResponse, error) {
	if err := c.note(ctx, q, q.GetConsistency()); err != nil {
		return nil, err
	}
	return &sentinelv1.ListNodesResponse{
		ClusterId: "c1", Revision: 42, AgeMs: ageOf(q.GetConsistency()), Nodes: c.nodes,
	}, nil
}

func (c *cluster) RemoveNode(
	ctx context.Context,
	q *sentinelv1.RemoveNodeRequest,
) (*sentinelv1.RemoveNodeResponse, error) {
	return &sentinelv1.RemoveNodeResponse{ClusterId: "c1", Revision: 43, Changed: c.changed}, c.note(ctx, q, 0)
}

func (c *cluster) DrainNode(
	ctx context.Context,
	q *sentinelv1.DrainNodeRequest,
) (*sentinelv1.DrainNodeResponse, error) {
	return &sentinelv1.DrainNodeResponse{ClusterId: "c1", Revision: 43, Changed: c.changed, LeaderNodeId: "n2"},
		c.note(ctx, q, 0)
}

func (c *cluster) UndrainNode(
	ctx context.Context,
	q *sentinelv1.UndrainNodeRequest,
) (*sentinelv1.UndrainNodeResponse, error) {
	return &sentinelv1.UndrainNodeResponse{ClusterId: "c1", Revision: 43, Changed: c.changed}, c.note(ctx, q, 0)
}

func (c *cluster) TransferLeadership(
	ctx context.Context,
	q *sentinelv1.TransferLeadershipRequest,
) (*sentinelv1.TransferLeadershipResponse, error) {
	return &sentinelv1.TransferLeadershipResponse{
		ClusterId: "c1", Revision: 43, Changed: c.changed, LeaderNodeId: "n2",
	}, c.note(ctx, q, 0)
}

// askedToChange reports whether the last request was a change.
func (c *cluster) askedToChange() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.asked) == 0 {
		return false
	}
	_, reads := c.asked[len(c.asked)-1].(interface {
		GetConsistency() sentinelv1.Consistency
	})
	return !reads
}

// refusal returns an error with the details that sentineld attaches.
func refusal(t *testing.T, code codes.Code, text string) error {
	t.Helper()
	s, err := status.New(code, text).WithDetails(&errdetails.ErrorInfo{Domain: "sentineld"})
	if err != nil {
		t.Fatal(err)
	}
	return s.Err()
}
