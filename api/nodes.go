package api

import (
	"context"
	"sync"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// ListNodes lists the members in Raft ID order, and queries each for its current status. A member
// that does not respond is listed without a status. With LOCAL consistency ListNodes works without
// a leader.
func (s *clusterService) ListNodes(
	ctx context.Context,
	req *sentinelv1.ListNodesRequest,
) (*sentinelv1.ListNodesResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	out := &sentinelv1.ListNodesResponse{ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age}
	var wg sync.WaitGroup
	var contacts map[string]Contact
	wg.Go(func() { contacts = s.leaderContacts(ctx, req.GetConsistency()) })
	statuses, _ := s.forwarder.MemberStatuses(ctx, st,
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	own := s.reporter.Local(false)
	statuses[own.GetRaftId()] = own
	wg.Wait()
	v, here := s.reader.view(st), s.node.Status()
	for _, server := range st.Servers() {
		out.Nodes = append(out.Nodes, v.node(server, here, contacts))
	}
	addMemberStatuses(out.GetNodes(), statuses)
	return out, nil
}

// addMemberStatuses copies each member's own status into its node message. A member's lag is
// measured from the highest commit index that any member reports.
func addMemberStatuses(nodes []*sentinelv1.Node, statuses map[string]*sentinelv1.GetStatusResponse) {
	var committed uint64
	for _, a := range statuses {
		committed = max(committed, a.GetCommitIndex(), a.GetAppliedIndex())
	}
	for _, n := range nodes {
		a := statuses[n.GetRaftId()]
		if a == nil {
			continue
		}
		n.Role, n.Term, n.AppliedIndex = new(a.GetRole()), new(a.GetTerm()), new(a.GetAppliedIndex())
		n.LagEntries = new(committed - a.GetAppliedIndex())
		n.UptimeMs, n.InstancesProbed = new(a.GetUptimeMs()), new(a.GetInstancesProbed())
		n.LastVerifiedMs, n.Diverged, n.Damaged = a.LastVerifiedMs, a.GetDiverged(), a.GetDamaged()
	}
}
