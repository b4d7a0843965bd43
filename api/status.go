package api

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// maxStatusBytes limits the size of another node's status with all its findings.
const maxStatusBytes = 64 << 20

// GetStatus returns this node's status. Unless the consistency is LOCAL, it includes the problems
// that the leader and the other members report. It never fails, even without a leader.
func (s *clusterService) GetStatus(
	ctx context.Context,
	req *sentinelv1.GetStatusRequest,
) (*sentinelv1.GetStatusResponse, error) {
	return s.reporter.Status(ctx, req, isForwarded(ctx)), nil
}

// LeaderStatus returns the leader's status, or nil if no leader responds in time.
func (f *forwarder) LeaderStatus(
	ctx context.Context,
	query *sentinelv1.GetStatusRequest,
) *sentinelv1.GetStatusResponse {
	return queryLeader(ctx, f,
		func(ctx context.Context, leader sentinelv1.ClusterServiceClient) *sentinelv1.GetStatusResponse {
			out, err := leader.GetStatus(ctx, query, grpc.MaxCallRecvMsgSize(maxStatusBytes))
			if err != nil || out.GetRole() != sentinelv1.NodeRole_NODE_ROLE_LEADER {
				return nil
			}
			return out
		})
}

// MemberStatuses queries the other members. It returns the statuses of those that responded in
// time, and the reason for each of the others. Both maps are keyed by Raft ID, and are empty for a
// forwarded request.
func (f *forwarder) MemberStatuses(
	ctx context.Context, st *raftfsm.State, query *sentinelv1.GetStatusRequest,
) (statuses map[string]*sentinelv1.GetStatusResponse, unreachable map[string]connfault.Fault) {
	statuses, unreachable = map[string]*sentinelv1.GetStatusResponse{}, map[string]connfault.Fault{}
	var mu sync.Mutex
	errs := f.callOtherMembers(ctx, st,
		timing.Query, func(ctx context.Context, n *raftfsm.Node, conn *grpc.ClientConn) error {
			member, err := sentinelv1.NewClusterServiceClient(conn).GetStatus(ctx, query,
				grpc.MaxCallRecvMsgSize(maxStatusBytes))
			if err != nil {
				return err
			}
			if member.GetRaftId() != n.RaftID {
				return IdentityFault(n.NodeID, member.GetNodeId(), member.GetRole())
			}
			mu.Lock()
			defer mu.Unlock()
			statuses[n.RaftID] = member
			return nil
		})
	for n := range st.Nodes() {
		if err := errs[n.NodeID]; err != nil && statuses[n.RaftID] == nil && n.RaftID != f.node.Status().RaftID {
			unreachable[n.RaftID] = CallFault(err, f.queryTimeout())
		}
	}
	return statuses, unreachable
}
