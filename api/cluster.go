package api

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/drain"
	"github.com/raftsentinel/raftsentinel/api/policy"
	"github.com/raftsentinel/raftsentinel/api/request"
	"github.com/raftsentinel/raftsentinel/api/status"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// clusterService implements ClusterService, which manages the sentineld nodes and backups.
type clusterService struct {
	sentinelv1.UnimplementedClusterServiceServer

	node      Node
	version   string
	log       *slog.Logger
	errs      *errorMapper
	reader    *stateReader
	committer *committer
	forwarder *forwarder
	auth      *authorizer
	reporter  *status.Reporter

	nodeDrains *drain.Nodes
}

// leaderContacts returns the leader's contact with each member, by Raft ID. On a follower it
// queries the leader, and returns nil if the leader does not respond or the consistency is LOCAL.
func (s *clusterService) leaderContacts(ctx context.Context, c sentinelv1.Consistency) map[string]Contact {
	if s.node.Status().Role == RoleLeader {
		return s.node.Contacts()
	}
	if c == sentinelv1.Consistency_CONSISTENCY_LOCAL {
		return nil
	}
	return queryLeader(ctx,
		s.forwarder, func(ctx context.Context, leader sentinelv1.ClusterServiceClient) map[string]Contact {
			nodes, err := leader.ListNodes(ctx,
				&sentinelv1.ListNodesRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
			if err != nil {
				return nil
			}
			return ContactsFromNodes(nodes.GetNodes(), time.Now())
		})
}

// reachableNodes returns the Raft IDs of the reachable members if this node is the leader.
func (s *clusterService) reachableNodes() (ids []string, isLeader bool) {
	if status := s.node.Status(); status.Role == RoleLeader {
		return status.Heard, true
	}
	return nil, false
}

// ContactsFromNodes extracts the contacts, by Raft ID, from the leader's ListNodes response. It
// returns nil if the response has none.
func ContactsFromNodes(nodes []*sentinelv1.Node, now time.Time) map[string]Contact {
	var out map[string]Contact
	for _, n := range nodes {
		if n.Heard == nil {
			continue
		}
		if out == nil {
			out = map[string]Contact{}
		}
		c := Contact{Reachable: n.GetHeard()}
		if n.LastContactMs != nil {
			c.At = now.Add(-time.Duration(n.GetLastContactMs()) * time.Millisecond)
		}
		out[n.GetRaftId()] = c
	}
	return out
}

// RemoveNode removes a member from the cluster, unless [policy.CheckRemoveNode] refuses. It runs on
// the leader.
func (s *clusterService) RemoveNode(
	ctx context.Context,
	req *sentinelv1.RemoveNodeRequest,
) (*sentinelv1.RemoveNodeResponse, error) {
	if req.GetNode() == "" {
		return nil, apierror.Invalid("node: a node id or Raft id is required")
	}
	st, err := s.reader.readFromLeader(ctx)
	if err != nil {
		return nil, err
	}
	out := &sentinelv1.RemoveNodeResponse{ClusterId: st.Cluster().PublicID, Revision: st.Index()}
	v, ok := request.FindMember(st, req.GetNode())
	switch {
	case !ok && !req.GetAllowMissing():
		return nil, request.NodeNotFound(req.GetNode())
	case !ok:
		return out, nil
	}
	may := func(st *raftfsm.State) error { return policy.CheckRemoveNode(st, v.ID, req.GetForce()) }
	if err := may(st); err != nil {
		return nil, err
	}
	out.Changed = true
	if req.GetValidateOnly() {
		return out, nil
	}
	if err := s.node.RemoveNode(ctx, v.ID, may); err != nil {
		// A concurrent removal made the check fail.
		if refused, ok := errors.AsType[*apierror.Error](err); ok {
			return nil, refused
		}
		return nil, s.errs.changeError(err)
	}
	s.log.Info("node removed", "node", st.NodeName(v.ID), "raft_id", v.ID, "actor", s.auth.actor(ctx))
	out.Revision = s.node.State().Index()
	return out, nil
}

// TransferLeadership transfers leadership to the named voter, which must not be drained, or to any
// suitable voter if none is named. Naming the current leader changes nothing. It runs on the
// leader.
func (s *clusterService) TransferLeadership(
	ctx context.Context,
	req *sentinelv1.TransferLeadershipRequest,
) (*sentinelv1.TransferLeadershipResponse, error) {
	st, err := s.reader.readFromLeader(ctx)
	if err != nil {
		return nil, err
	}
	status := s.node.Status()
	out := &sentinelv1.TransferLeadershipResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), LeaderNodeId: status.NodeID,
	}
	to := ""
	if req.GetNode() != "" {
		v, ok := request.FindMember(st, req.GetNode())
		switch {
		case !ok:
			return nil, request.NodeNotFound(req.GetNode())
		case !v.Voter:
			return nil, apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
				"node %s is not a voter, so it cannot become the leader", st.NodeName(v.ID))
		case v.ID == status.RaftID:
			return out, nil
		case st.ZoneDrain(st.NodeZone(v.ID)) != nil:
			return nil, policy.DrainedWithZone(st, v.ID)
		case st.Drained(v.ID):
			return nil, apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
				"node %s is drained; undrain it first", st.NodeName(v.ID))
		}
		to = v.ID
	}
	if err := s.node.TransferLeadership(ctx, to); err != nil {
		return nil, s.errs.changeError(err)
	}
	out.Changed = true
	out.LeaderNodeId = ""
	if leader := s.node.Status().LeaderID; leader != "" {
		out.LeaderNodeId = st.NodeName(leader)
	}
	s.log.Info("leadership transferred", "to", to, "actor", s.auth.actor(ctx))
	return out, nil
}
