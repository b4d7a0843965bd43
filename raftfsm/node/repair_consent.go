package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// rejoinTime is how long a node that has left the cluster counts as being repaired, unless it is a
// member again.
const rejoinTime = 30 * time.Second

var errNoMajorityWithout = errors.New("the other voters that are running are not a majority without it")

// beginRepair handles a member's request to be removed so that it can repair itself. It must be
// called on the leader. A refusal is a response with an obstacle, not an error.
func (ms *membership) beginRepair(
	ctx context.Context, req *peerv1.BeginRepairRequest,
) (*peerv1.BeginRepairResponse, error) {
	id, validateOnly := raft.ServerID(req.GetMember().GetRaftId()), req.GetValidateOnly()
	l, err := ms.leader.awaitLeadership(ctx)
	if err != nil {
		return nil, err
	}
	asked := ms.server.acks.beginCheck()
	// A deposed leader must not report a removal.
	if _, err := ms.leader.readIndexAsLeader(ctx); err != nil {
		return nil, err
	}
	s := ms.server.state()
	if isMember(s, id) {
		caller := nodeProcess{id, raftfsm.AddrOf(req.GetGrpc()), req.GetProcessId()}
		if original := ms.client.findRestartedOriginal(ctx, caller); !original.IsZero() {
			return &peerv1.BeginRepairResponse{
				Obstacle: cloneReason(string(id), original),
				Original: original.Proto(),
			}, nil
		}
	} else {
		successor, unconfirmed := ms.findSuccessor(ctx, id, raftfsm.AddrOf(req.GetGrpc()))
		if successor == "" {
			return &peerv1.BeginRepairResponse{Removed: true}, nil
		}
		if unconfirmed != nil {
			return &peerv1.BeginRepairResponse{Obstacle: unconfirmed.Error()}, nil //nolint:nilerr // as below
		}
		if r := ms.server.raft.Load(); r == nil || ms.server.isUp(successor, r) {
			// The member may have moved, and not have registered its new address yet.
			return &peerv1.BeginRepairResponse{
				Obstacle: fmt.Sprintf("the member %s was just reachable", successor),
			}, nil
		}
		id = successor
	}
	check := func(s *raftfsm.State) error { return ms.checkRepair(s, l, id) }
	switch err = check(s); {
	case err != nil:
	case validateOnly:
		err = ms.confirmMajorityWithout(ctx, l, id, asked)
	default:
		err = ms.removeNode(ctx, string(id), check)
	}
	if err != nil {
		return &peerv1.BeginRepairResponse{Obstacle: err.Error()}, nil //nolint:nilerr // a refusal is a response
	}
	resp := &peerv1.BeginRepairResponse{Removed: !validateOnly}
	if n, registered := s.Node(string(id)); registered && n.Drain != nil {
		resp.Drain = &raftlogv1.DrainNode{Node: n.RaftID, Reason: n.Drain.Reason}
	}
	if resp.GetRemoved() {
		ms.log.Warn("removed a node so that it can repair itself", "node", s.NodeName(string(id)), "raft_id", id)
	}
	return resp, nil
}

// findSuccessor returns the member that has taken the place of a former member, if the former member now runs in its
// place again: it has the member's name, and responds at the member's address. That happens if a host is restored to a
// time before a repair or a replacement, or if the identity file is lost. The member's data is gone then.
//
// There is no such member if an operator has removed the node, or has replaced it with one on another host.
//
// If the former member claims the member's address, and that address is unreachable, the member is returned with an
// error. The result must not be that the node was removed, because the node would never ask again.
func (ms *membership) findSuccessor(
	ctx context.Context, former raft.ServerID, claimed raftfsm.Addr,
) (successor raft.ServerID, unconfirmed error) {
	for n := range ms.server.state().Nodes() {
		if n.NodeID != identity.NodeID(former) {
			continue
		}
		switch d, err := ms.client.describe(ctx, n.GRPC.String()); {
		case err == nil && d.GetRaftId() == string(former):
			return raft.ServerID(n.RaftID), nil
		case err != nil && n.GRPC == claimed:
			return raft.ServerID(n.RaftID), fmt.Errorf("the leader cannot reach %s: %w", claimed, err)
		}
		break
	}
	return "", nil
}

// checkRepair returns an error unless the other voters are a majority without the given member, and
// no other node is being repaired.
func (ms *membership) checkRepair(s *raftfsm.State, l *leadership, id raft.ServerID) error {
	r := ms.server.raft.Load()
	if r == nil || ms.leader.slot.get() != l {
		return ErrNotLeader
	}
	others := 0
	for _, v := range s.Servers() {
		member := raft.ServerID(v.ID)
		switch {
		case member == id || !ms.server.isUp(member, r):
		case v.Voter:
			others++
		case ms.isJoining(member):
			return fmt.Errorf("node %s is joining the cluster, and must become a voter first", s.NodeName(v.ID))
		}
	}
	if others <= s.Voters()/2 {
		return errNoMajorityWithout
	}
	if name, ok := leftRecently(s, time.Now()); ok {
		return fmt.Errorf("node %s has just left the cluster, and may be repairing itself", name)
	}
	return nil
}

// confirmMajorityWithout returns an error unless the other voters are a majority that has responded since a quorum
// check began. A node that still votes stops doing so after this consent, so a voter that has just died must not count.
func (ms *membership) confirmMajorityWithout(ctx context.Context, l *leadership, id raft.ServerID, check uint64) error {
	ctx, cancel := context.WithTimeout(ctx, ms.server.delays().ForQuery(confirmTimeout))
	defer cancel()
	others := memberChange{member: raft.Server{ID: id}, remove: true}.votersAfter(ms.server.servers())
	config := func() raft.Configuration { return raft.Configuration{Servers: others} }
	if ms.server.acks.awaitConfirmation(ctx, ms.server.self, l.term, check, config) != nil {
		return errNoMajorityWithout
	}
	return nil
}

// leftRecently returns the name of a node that has left the cluster within rejoinTime, and is not a
// member again. It reads the events, so that a new leader knows of a repair that its predecessor began.
func leftRecently(s *raftfsm.State, now time.Time) (name string, ok bool) {
	members := map[string]bool{}
	for _, v := range s.Servers() {
		members[identity.NodeID(raft.ServerID(v.ID))] = true
	}
	events, _ := s.EventsSince(raftfsm.Cursor{})
	for e := range events {
		name := identity.NodeID(raft.ServerID(e.Node))
		if e.Kind == raftfsm.EventNodeGone && !members[name] && now.Sub(time.UnixMilli(e.AtMs)).Abs() < rejoinTime {
			return name, true
		}
	}
	return "", false
}
