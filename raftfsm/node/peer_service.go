package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// peerService implements the gRPC service that the nodes of a cluster call on each other.
type peerService struct {
	peerv1.UnimplementedPeerServiceServer
	n *Node
}

// PeerServer returns the service for the other nodes. The daemon registers it on its gRPC server.
func (n *Node) PeerServer() peerv1.PeerServiceServer { return peerService{n: n} }

// checkCaller returns PermissionDenied unless the call comes from an authenticated node. If claimed
// is not empty, it must be that node's Raft ID.
func (p peerService) checkCaller(ctx context.Context, claimed string) error {
	id, ok := p.n.hooks.caller(ctx)
	switch {
	case !ok:
		return status.Error(codes.PermissionDenied, "only nodes of the cluster may make this call")
	case claimed != "" && string(id) != claimed:
		return status.Errorf(codes.PermissionDenied, "node %s claims to be %s", id, claimed)
	}
	return nil
}

// Describe returns this node's identity, configuration, clock and current leader.
func (p peerService) Describe(ctx context.Context, _ *peerv1.DescribeRequest) (*peerv1.DescribeResponse, error) {
	if err := p.checkCaller(ctx, ""); err != nil {
		return nil, err
	}
	n, rec := p.n, p.n.server.id.Get()
	d := &peerv1.DescribeResponse{
		ClusterName: n.o.ClusterName, NodeId: n.o.NodeID, RaftId: string(n.server.self), ClusterId: rec.ClusterID,
		BootstrapExpect: uint32(n.o.BootstrapExpect), Raft: n.o.Raft.Proto(), Grpc: n.o.GRPC.Proto(),
		PromisedTo: string(rec.PromisedTo), Version: n.o.Version, MaxLevel: raftfsm.Level, Observer: n.o.Observer,
		Removed: rec.Removed || n.server.isRemoved() || n.server.integrity.isClone(),
		NowMs:   n.hooks.now().UnixMilli(), ProcessId: n.server.processID,
	}
	if r := n.server.raft.Load(); r != nil {
		_, id := n.server.leader(r)
		d.LeaderId = string(id)
		if a, err := n.client.leaderAddr(); err == nil {
			d.LeaderGrpc = a.Proto()
		}
	}
	return d, nil
}

// Promise handles another node's request to join the cluster that it is bootstrapping. A promise is
// stored in the identity and never withdrawn. See [formation.Formation.Promise] for the conditions.
func (p peerService) Promise(ctx context.Context, req *peerv1.PromiseRequest) (*peerv1.PromiseResponse, error) {
	if err := p.checkCaller(ctx, req.GetFounderRaftId()); err != nil {
		return nil, err
	}
	return p.n.formation.Promise(req)
}

// Join handles the caller's request to join or rejoin the cluster. See [admission.join].
func (p peerService) Join(ctx context.Context, req *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	if err := p.checkCaller(ctx, req.GetNode().GetRaftId()); err != nil {
		return nil, err
	}
	if p.n.server.isRemoved() {
		return nil, toStatus(ErrRemoved)
	}
	ctx, cancel := context.WithTimeout(ctx, p.n.server.delays().ForChange(2*memberChangeTimeout))
	defer cancel()
	var resp *peerv1.JoinResponse
	var err error
	if original := p.n.admission.recordReportedAddress(ctx, req); original.IsZero() {
		resp, err = p.n.admission.join(ctx, req)
	} else {
		resp = &peerv1.JoinResponse{
			Reason:   cloneReason(req.GetNode().GetRaftId(), original),
			Original: original.Proto(),
		}
	}
	if reason := resp.GetReason(); reason != "" && !resp.GetAdmitted() && !resp.GetNotLeader() {
		node := req.GetNode()
		p.n.admission.refusals.Warn(node.GetRaftId()+sparselog.Key(reason), "admission refused",
			"node", node.GetNodeId(), "raft_id", node.GetRaftId(), "reason", reason)
	}
	return resp, toStatus(err)
}

// Propose commits a command that another node has forwarded to the leader. If this node is not the
// leader, it returns FailedPrecondition instead of forwarding the command again.
func (p peerService) Propose(ctx context.Context, req *peerv1.ProposeRequest) (*peerv1.ProposeResponse, error) {
	if err := p.checkCaller(ctx, ""); err != nil {
		return nil, err
	}
	data, err := raftfsm.Encode(req.GetCommand())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := p.n.State().CheckLevel(req.GetCommand()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if p.n.server.isRemoved() {
		return nil, toStatus(ErrRemoved)
	}
	ctx, cancel := p.n.server.withDefaultTimeout(ctx)
	defer cancel()
	res, err := p.n.leader.proposeAsLeader(ctx, req.GetCommand(), data)
	if err != nil {
		return nil, toStatus(err)
	}
	return &peerv1.ProposeResponse{
		Index: res.Index, Code: uint32(res.Code), Detail: res.Detail, Epoch: res.Epoch, Changed: res.Changed,
		Term: res.Term,
	}, nil
}

// ReadIndex returns the index that another node must apply before it serves a linearizable read. It
// first confirms the leadership with a majority, and returns FailedPrecondition if this node is not
// the leader.
func (p peerService) ReadIndex(ctx context.Context, _ *peerv1.ReadIndexRequest) (*peerv1.ReadIndexResponse, error) {
	if err := p.checkCaller(ctx, ""); err != nil {
		return nil, err
	}
	if p.n.server.isRemoved() {
		return nil, toStatus(ErrRemoved)
	}
	ctx, cancel := p.n.server.withDefaultTimeout(ctx)
	defer cancel()
	index, err := p.n.leader.readIndexAsLeader(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	return &peerv1.ReadIndexResponse{Index: index}, nil
}

// Renew records on the leader that the caller still confirms its down votes. A renewal from a
// non-member succeeds but is ignored.
func (p peerService) Renew(ctx context.Context, req *peerv1.RenewRequest) (*peerv1.RenewResponse, error) {
	if err := p.checkCaller(ctx, req.GetRaftId()); err != nil {
		return nil, err
	}
	ctx, cancel := p.n.server.withDefaultTimeout(ctx)
	defer cancel()
	l, err := p.n.leader.awaitLeadership(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	if id := raft.ServerID(req.GetRaftId()); isMember(p.n.State(), id) {
		l.recordRenewal(string(id), req.GetBase())
	}
	return &peerv1.RenewResponse{Term: l.term}, nil
}

// TellProbes records the caller's probe status on the leader. A report from a non-member succeeds
// but is ignored.
func (p peerService) TellProbes(
	ctx context.Context,
	req *peerv1.TellProbesRequest,
) (*peerv1.TellProbesResponse, error) {
	if err := p.checkCaller(ctx, req.GetRaftId()); err != nil {
		return nil, err
	}
	ctx, cancel := p.n.server.withDefaultTimeout(ctx)
	defer cancel()
	l, err := p.n.leader.awaitLeadership(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	if id := raft.ServerID(req.GetRaftId()); isMember(p.n.State(), id) {
		l.recordProbes(string(id), Probes{Unjudged: req.GetUnjudged(), All: req.GetAll()})
	}
	return &peerv1.TellProbesResponse{}, nil
}

// toStatus converts an error to the gRPC status that is returned to another node.
// FailedPrecondition and PermissionDenied guarantee that nothing was appended, because gRPC itself
// never generates these codes.
func toStatus(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrRemoved):
		return status.Error(codes.PermissionDenied, err.Error())
	case errors.Is(err, ErrNotLeader), errors.Is(err, ErrNoLeader):
		return status.Error(codes.FailedPrecondition, err.Error())
	default:
		return status.Error(codes.Aborted, err.Error())
	}
}

// fromStatus converts the non-nil error of a call to the leader. FailedPrecondition becomes
// ErrNotLeader. The result is ErrUnknownOutcome unless the status code proves that nothing was
// appended.
func fromStatus(err error) error {
	switch status.Code(err) {
	case codes.FailedPrecondition:
		return fmt.Errorf("%w: the contacted node replied: %s", ErrNotLeader, status.Convert(err).Message())
	case codes.PermissionDenied, codes.Unauthenticated, codes.InvalidArgument, codes.Unimplemented:
		return fmt.Errorf("the leader rejects this node: %w", err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}

// ReadState returns the index of this node's state, whether or not this node is the leader. If
// NewerThan is not 0 and the index exceeds it, the response also contains a snapshot of the state.
func (p peerService) ReadState(ctx context.Context, req *peerv1.ReadStateRequest) (*peerv1.ReadStateResponse, error) {
	if err := p.checkCaller(ctx, ""); err != nil {
		return nil, err
	}
	if p.n.server.isRemoved() {
		return nil, toStatus(ErrRemoved)
	}
	if !p.n.server.integrity.isTrusted() {
		return nil, toStatus(ErrUntrusted)
	}
	s, delays := p.n.State(), p.n.server.delays()
	resp := &peerv1.ReadStateResponse{
		Index: s.Index(), RaftId: p.n.RaftID(),
		RoundTripMs: delays.RoundTrip.Milliseconds(), WriteMs: delays.Write.Milliseconds(),
	}
	if req.GetNewerThan() == 0 || s.Index() <= req.GetNewerThan() {
		return resp, nil
	}
	var b bytes.Buffer
	if err := raftfsm.WriteSnapshot(&b, s); err != nil {
		return nil, toStatus(err)
	}
	resp.Snapshot = b.Bytes()
	return resp, nil
}

// checkMember returns PermissionDenied unless the call comes from an authenticated node, and m is the
// member of this node's cluster with the given Raft ID.
func (p peerService) checkMember(ctx context.Context, m *peerv1.Member, id raft.ServerID) error {
	if err := p.checkCaller(ctx, ""); err != nil {
		return err
	}
	if want := p.n.server.member(id); !proto.Equal(m, want) {
		return status.Errorf(codes.PermissionDenied, "the request is for node %s of cluster %s, not for %s of %s",
			m.GetRaftId(), m.GetClusterId(), want.GetRaftId(), want.GetClusterId())
	}
	return nil
}

// RequestComparison makes the leader compare the nodes' states soon.
func (p peerService) RequestComparison(
	ctx context.Context, req *peerv1.RequestComparisonRequest,
) (*peerv1.RequestComparisonResponse, error) {
	if err := p.checkCaller(ctx, req.GetRaftId()); err != nil {
		return nil, err
	}
	if _, err := p.n.leader.awaitLeadership(ctx); err != nil {
		return nil, toStatus(err)
	}
	p.n.comparer.request()
	return &peerv1.RequestComparisonResponse{}, nil
}

// ReadDigest returns the digest of this node's state at an index. See [raftServer.readDigest].
func (p peerService) ReadDigest(
	ctx context.Context,
	req *peerv1.ReadDigestRequest,
) (*peerv1.ReadDigestResponse, error) {
	if err := p.checkMember(ctx, req.GetMember(), p.n.server.self); err != nil {
		return nil, err
	}
	resp, err := p.n.server.readDigest(ctx, req.GetIndex())
	return resp, toStatus(err)
}

// ReportComparison records the result of a comparison for this node.
func (p peerService) ReportComparison(
	ctx context.Context, req *peerv1.ReportComparisonRequest,
) (*peerv1.ReportComparisonResponse, error) {
	if err := p.checkMember(ctx, req.GetMember(), p.n.server.self); err != nil {
		return nil, err
	}
	p.n.server.integrity.recordComparison(req)
	return &peerv1.ReportComparisonResponse{}, nil
}

// BeginRepair removes the caller so that it can repair itself. See [membership.beginRepair].
func (p peerService) BeginRepair(
	ctx context.Context, req *peerv1.BeginRepairRequest,
) (*peerv1.BeginRepairResponse, error) {
	caller, _ := p.n.hooks.caller(ctx)
	if err := p.checkMember(ctx, req.GetMember(), caller); err != nil {
		return nil, err
	}
	ctx, cancel := p.n.server.withDefaultTimeout(ctx)
	defer cancel()
	resp, err := p.n.membership.beginRepair(ctx, req)
	return resp, toStatus(err)
}

// ReportClone records that the caller is a refused clone, for [Node.Clones].
func (p peerService) ReportClone(
	ctx context.Context, req *peerv1.ReportCloneRequest,
) (*peerv1.ReportCloneResponse, error) {
	caller, _ := p.n.hooks.caller(ctx)
	if err := p.checkMember(ctx, req.GetMember(), caller); err != nil {
		return nil, err
	}
	p.n.clones.record(locateClone(ctx, p.n.State(), req), p.n.State().NodeName(string(caller)))
	return &peerv1.ReportCloneResponse{}, nil
}
