package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/text"
	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/formation"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// admission handles the Join requests of new nodes, and of members that are looking for the leader.
type admission struct {
	o          *Options
	log        *slog.Logger
	server     *raftServer
	client     *peerClient
	leader     *leaderRole
	membership *membership
	formation  *formation.Formation
	now        func() time.Time

	// refusals logs refused Join requests at a limited rate.
	refusals *sparselog.Logger
}

// join handles a Join request. The leader admits a new node, confirms a current member, or informs
// a former member of its removal. Any other node responds with the leader's address, if known. A
// refusal, such as for another cluster or a new node's clock skew, is a response with a Reason, not
// an error.
func (ad *admission) join(ctx context.Context, req *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	if req.GetClusterName() != ad.o.ClusterName {
		return refuseJoin("this cluster is named %s, not %s", ad.o.ClusterName, req.GetClusterName()), nil
	}
	l, err := ad.leader.awaitLeadership(ctx)
	if err != nil {
		a, _ := ad.client.leaderAddr()
		return &peerv1.JoinResponse{NotLeader: true, Reason: "this node is not the leader", LeaderGrpc: a.Proto()}, nil
	}
	s, r, config := ad.server.state(), ad.server.raft.Load(), ad.server.fsm.members.Load()
	cluster := s.Cluster().ID
	if id := req.GetClusterId(); id != "" && id != cluster && !s.RecoveredFrom(id) {
		return refuseJoin(
			"this is cluster %s, not %s: correct cluster-peers; only to move the node to this cluster, empty its data directory",
			cluster,
			id,
		), nil
	}
	id := raft.ServerID(req.GetNode().GetRaftId())
	latest := r.GetConfiguration().Configuration().Servers // includes uncommitted removals
	at := slices.IndexFunc(latest, func(v raft.Server) bool { return v.ID == id })
	switch {
	case at >= 0 && !s.RecoveredFrom(req.GetClusterId()):
		return ad.readmit(ctx, l, config, latest[at], req)
	case req.GetClusterId() != "":
		// The node has state from this cluster, or from the cluster that this one was recovered
		// from, but is not a member. It must have been removed. Only a leader that a quorum has
		// just confirmed may report that.
		if _, err := ad.leader.confirmLeadership(ctx, l); err != nil {
			return nil, err
		}
		if cluster == req.GetClusterId() && isMember(ad.server.state(), id) {
			return refuseJoin("%s is being removed, and the removal is not committed yet", id), nil
		}
		resp := &peerv1.JoinResponse{ClusterId: cluster, Removed: true, Reason: ErrRemoved.Error()}
		if cluster == req.GetClusterId() {
			// An unconfirmed successor is enough, because the request for a repair checks again.
			successor, _ := ad.membership.findSuccessor(ctx, id, raftfsm.AddrOf(req.GetNode().GetGrpc()))
			resp.Successor = string(successor)
		}
		return resp, nil
	}
	clock, now := formation.ReportedClock(req.GetNowMs()), ad.now()
	if _, tooLarge := formation.ClockSkew(clock, now); tooLarge {
		return refuseJoin("%s", formation.ClockSkewReason(ad.o.NodeID, now, req.GetNode().GetNodeId(), clock)), nil
	}
	return ad.admit(ctx, l, config, req.GetNode())
}

// refuseJoin returns a response that refuses admission for the formatted reason.
func refuseJoin(format string, args ...any) *peerv1.JoinResponse {
	return &peerv1.JoinResponse{Reason: fmt.Sprintf(format, args...)}
}

// readmit handles the Join request of a current member, and commits its new Raft address if it has
// moved. It refuses a voter that has lost its data.
func (ad *admission) readmit(
	ctx context.Context,
	l *leadership,
	config *memberConfig,
	v raft.Server,
	req *peerv1.JoinRequest,
) (*peerv1.JoinResponse, error) {
	cluster := ad.server.state().Cluster().ID
	if req.GetClusterId() == "" && v.Suffrage == raft.Voter {
		return refuseJoin(
			"%s is a voter of this cluster but has lost its data: remove it from the cluster and empty its data directory",
			v.ID,
		), nil
	}
	addr := raft.ServerAddress(raftfsm.AddrOf(req.GetNode().GetRaft()).String())
	if addr == v.Address {
		return &peerv1.JoinResponse{ClusterId: cluster, Admitted: true}, nil
	}
	if err := ad.membership.relocate(ctx, l, config, v, addr); err != nil {
		return refuseJoin("its new address %s was not committed: %v", addr, err), nil
	}
	ad.log.Info("node has moved", "raft_id", v.ID, "from", v.Address, "to", addr)
	return &peerv1.JoinResponse{ClusterId: cluster, Admitted: true}, nil
}

// admit adds a node without state as a non-voter. If a member has the same node ID, admit removes
// that member first, provided that it has been unreachable for replaceAfter and no longer runs. It
// refuses a node that does not support the cluster's feature level or that has a member's Raft
// address.
func (ad *admission) admit(
	ctx context.Context,
	l *leadership,
	config *memberConfig,
	node *raftlogv1.RegisterNode,
) (*peerv1.JoinResponse, error) {
	s := ad.server.state()
	if node.GetMaxLevel() < s.FeatureLevel() {
		return refuseJoin(
			"the cluster is at feature level %d but node %s only supports level %d: upgrade the node first",
			s.FeatureLevel(),
			node.GetNodeId(),
			node.GetMaxLevel(),
		), nil
	}
	for _, v := range config.servers {
		name := identity.NodeID(v.ID)
		old, registered := s.Node(string(v.ID))
		if registered {
			name = old.NodeID
		}
		if name != node.GetNodeId() {
			continue
		}
		switch {
		case registered && ad.client.isRunning(ctx, old):
			return refuseJoin(
				"a node named %s is already running at %s: give the new node a different node-id; to replace the old node instead, stop it, and "+
					"the new node joins once the old one has been unreachable for %v",
				name,
				old.GRPC,
				replaceAfter,
			), nil
		case l.absences.duration(v.ID) < replaceAfter:
			return refuseJoin(
				"the member %s (%s) was reachable recently: the new node replaces it once it has been unreachable for %v; "+
					"to run both, give the new node a different node-id",
				name,
				v.ID,
				replaceAfter,
			), nil
		}
		if registered {
			if err := ad.client.handshakeRefusal(ctx, old); err != nil {
				return refuseJoin(
					"a node is running at %s, the address of member %s (%s), and rejects the leader's connection (%v): stop it first",
					old.GRPC,
					name,
					v.ID,
					err,
				), nil
			}
		}
		if err := ad.membership.removeNode(ctx, string(v.ID), nil); err != nil {
			return refuseJoin("the old member %s (%s) could not be removed: %v", name, v.ID, err), nil
		}
		ad.log.Info("removed the old member that a joining node replaces", "node", name, "raft_id", v.ID)
		return ad.admit(ctx, l, ad.server.fsm.members.Load(), node)
	}
	id, addr := raft.ServerID(node.GetRaftId()), raft.ServerAddress(raftfsm.AddrOf(node.GetRaft()).String())
	if at := slices.IndexFunc(config.servers, func(v raft.Server) bool { return v.Address == addr }); at >= 0 {
		holder := string(config.servers[at].ID)
		return refuseJoin(
			"the address %s belongs to the member %s (%s): if %[2]s is permanently gone, run: sentinelctl node remove %[4]s",
			addr,
			s.NodeName(holder),
			holder,
			text.Args(s.NodeName(holder)),
		), nil
	}
	joining := memberChange{member: raft.Server{ID: id, Address: addr, Suffrage: raft.Nonvoter}}
	if err := ad.membership.changeMembers(ctx, l, config, joining); err != nil {
		return refuseJoin("not admitted: %v", err), nil
	}
	ad.formation.Arrived(id)
	ad.log.Info("node admitted", "node", node.GetNodeId(), "raft_id", id, "address", addr)
	return &peerv1.JoinResponse{ClusterId: s.Cluster().ID, Admitted: true}, nil
}

// recordReportedAddress records the Raft address in a member's Join request, so that the member can
// be reached before the address is committed. Requests from non-members are ignored. If the caller is a
// clone, it records nothing, and returns the address of the original.
func (ad *admission) recordReportedAddress(ctx context.Context, req *peerv1.JoinRequest) (original raftfsm.Addr) {
	r, node := ad.server.raft.Load(), req.GetNode()
	if r == nil || req.GetClusterId() != ad.server.clusterOfLog() {
		return original
	}
	id, to := raft.ServerID(node.GetRaftId()), raft.ServerAddress(raftfsm.AddrOf(node.GetRaft()).String())
	members := r.GetConfiguration().Configuration().Servers
	i := slices.IndexFunc(members, func(v raft.Server) bool { return v.ID == id })
	if i < 0 {
		return original
	}
	// The check takes a call, which would delay the response to every member without a leader. A member at its
	// known address is checked only if that address is already responding to this node as the leader.
	if members[i].Address != to || ad.server.isUp(id, r) {
		original = ad.client.findOriginal(ctx, nodeProcess{id, raftfsm.AddrOf(node.GetGrpc()), req.GetProcessId()})
	}
	if original.IsZero() {
		ad.membership.overrides.record(id, members[i].Address, to)
	}
	return original
}
