package kubernetes

import (
	"context"
	"slices"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// minVoters is the smallest cluster that a scale-down can reach. Below it, the remaining nodes
	// are no majority.
	minVoters = 3
	// stopStagger separates the stops of nodes that Kubernetes terminates together, so that each
	// sees that the previous one is gone.
	stopStagger = 2 * time.Second
	// scaleDownTimeout covers the 90 s that a kubelet can take to update a mounted file. The chart's
	// termination grace period is longer.
	scaleDownTimeout = 100 * time.Second
)

// removeNodes removes the members whose pods are beyond the replica count and have stopped. Both
// conditions are needed, because the count is outdated for a while after a scale-up. Every node
// acts, because a terminating leader no longer receives updates of its files.
func (p *Pod) removeNodes(ctx context.Context, r release) error {
	state := p.daemon.State()
	if !slices.ContainsFunc(state.Servers(), func(s raftfsm.Server) bool {
		return r.Nodes.isSurplus(state.NodeName(s.ID))
	}) {
		return nil
	}
	members, err := p.members(ctx)
	if err != nil {
		return err
	}
	for _, n := range members {
		if !r.Nodes.isSurplus(n.GetNodeId()) || isRunning(n) {
			continue
		}
		if err := p.lowerQuorum(ctx, r); err != nil {
			return err
		}
		_, err := p.cluster.RemoveNode(ctx, &sentinelv1.RemoveNodeRequest{Node: n.GetRaftId(), AllowMissing: true})
		if err != nil {
			return err
		}
	}
	return nil
}

// members lists the members of the cluster. It fails if there is no leader.
func (p *Pod) members(ctx context.Context) ([]*sentinelv1.Node, error) {
	resp, err := p.cluster.ListNodes(ctx,
		&sentinelv1.ListNodesRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE})
	return resp.GetNodes(), err
}

// isRunning reports whether a member responds to this node or to the leader.
func isRunning(n *sentinelv1.Node) bool { return n.Role != nil || n.GetHeard() }

func majority(voters int) int { return voters/2 + 1 }

// lowerQuorum limits the quorum of the release's master to a majority of the nodes that remain.
// Otherwise, the loss of one more node could prevent a failover.
func (p *Pod) lowerQuorum(ctx context.Context, r release) error {
	quorum := majority(max(r.Nodes.Replicas, minVoters))
	m, monitored := p.daemon.State().Master(r.Master)
	if !monitored || m.Options.Quorum <= quorum {
		return nil
	}
	_, err := p.admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
		Name: m.Name, ExpectedRevision: m.Revision, Options: &sentinelv1.MasterOptions{Quorum: new(int32(quorum))},
	})
	return err
}

// forgetReplicas stops monitoring the Redis pods that a scale-down has removed.
func (p *Pod) forgetReplicas(ctx context.Context, r release) error {
	m, monitored := p.daemon.State().Master(r.Master)
	if !monitored {
		return nil
	}
	a, found := scaledDownReplica(m, r.Redis)
	if !found {
		return nil
	}
	_, err := p.admin.ForgetReplica(ctx, &sentinelv1.ForgetReplicaRequest{
		Name: m.Name, ExpectedRevision: m.Revision, Address: &sentinelv1.Address{Host: a.Host, Port: uint32(a.Port)},
	})
	return err
}

// scaledDownReplica returns a replica that is beyond the replica count and that a quorum considers
// down. It excludes replicas whose volumes may have data that exists nowhere else: quarantined or
// detached replicas, and all replicas while the group has no working master.
func scaledDownReplica(m *raftfsm.Master, pods statefulSet) (a raftfsm.Addr, found bool) {
	if m.Unverified || m.Hold != nil || m.Failover != nil || len(m.VotesAgainst(m.Address)) > 0 {
		return a, false
	}
	for _, in := range m.Replicas() {
		if pods.isSurplus(in.Addr.Host) && !in.Isolated() && len(m.VotesAgainst(in.Addr)) >= m.Options.Quorum {
			return in.Addr, true
		}
	}
	return a, false
}

// awaitScaleDown delays the stop of this node while the cluster needs it for a majority, and the
// missing nodes may have been removed by a scale-down. Kubernetes restarts pods for an upgrade
// without waiting until the nodes have seen the new replica count.
func (p *Pod) awaitScaleDown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, scaleDownTimeout)
	defer cancel()
	r, err := readRelease(p.releaseFile)
	voters := p.daemon.State().Voters()
	if err != nil || voters <= minVoters {
		return
	}
	higher := voters - 1 - r.Nodes.ordinal(p.daemon.Status().NodeID)
	if !sleep(ctx, time.Duration(higher)*stopStagger) || !p.neededForScaleDown(ctx, r) {
		return
	}
	p.log.Warn("delaying the stop, because the cluster needs this node until the stopped nodes return or are removed",
		"limit", scaleDownTimeout)
	for sleep(ctx, checkInterval) {
		if !p.neededForScaleDown(ctx, r) {
			return
		}
	}
}

// neededForScaleDown applies [neededForMajority] to the current members. Without a leader, there is
// no majority to protect.
func (p *Pod) neededForScaleDown(ctx context.Context, r release) bool {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	members, err := p.members(ctx)
	return err == nil && neededForMajority(members, r.Nodes)
}

// neededForMajority reports whether the other running voters are no majority, while a stopped voter
// has an ordinal that a scale-down can remove.
func neededForMajority(members []*sentinelv1.Node, pods statefulSet) bool {
	voters, others, removable := 0, 0, false
	for _, n := range members {
		if !n.GetVoter() {
			continue
		}
		voters++
		switch {
		case n.GetSelf():
		case n.Role != nil:
			others++
		case pods.ordinal(n.GetNodeId()) >= minVoters:
			removable = true
		}
	}
	return removable && others < majority(voters)
}
