package node

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// leaderFinder tracks which node is the leader, and searches for one while none is known.
type leaderFinder struct {
	o         *Options
	log       *slog.Logger
	server    *raftServer
	client    *peerClient
	registrar *registrar

	contacts contacts
}

// watchLeader signals each change of the leader, notes when the last one was heard, and connects to the new one in advance.
func (lf *leaderFinder) watchLeader(ctx context.Context, r *raft.Raft) {
	seen := make(chan raft.Observation, 16)
	o := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	r.RegisterObserver(o)
	defer r.DeregisterObserver(o)
	for {
		_, id := r.LeaderWithID()
		lf.contacts.recordLeader(id, r.LastContact())
		if a, err := lf.client.leaderAddr(); err == nil && a != lf.o.GRPC {
			lf.client.conns.Warm(a.String())
		}
		lf.server.leaderChanged.signal()
		select {
		case <-ctx.Done():
			return
		case <-seen:
		}
	}
}

// findLeaderInterval is how often a member that hears no leader asks the others for one.
const findLeaderInterval = time.Second

// findLeader asks the other nodes who leads and whether this node is still a member, while it hears no leader or the leader knows another address
// of it. Raft does not tell a removed node that its removal is committed.
func (lf *leaderFinder) findLeader(ctx context.Context, r *raft.Raft) {
	log := sparselog.New(lf.log)
	runEvery(ctx, findLeaderInterval, func() {
		var answers map[raft.ServerID]time.Time
		if !lf.hasLeader(r) {
			answers = lf.askPeers(ctx, log)
		}
		lf.contacts.recordResponses(answers)
	})
}

// askPeers returns when each member answered, zero for one that did not; nil where a leader has answered.
func (lf *leaderFinder) askPeers(ctx context.Context, log *sparselog.Logger) map[raft.ServerID]time.Time {
	asked := map[string]time.Time{}
	for _, a := range lf.client.peerAddresses(ctx) {
		if lf.askPeer(ctx, log, a, asked) {
			return nil
		}
	}
	out := map[raft.ServerID]time.Time{}
	for v := range lf.server.state().Nodes() {
		if at, was := asked[v.GRPC.String()]; was {
			out[raft.ServerID(v.RaftID)] = at
		}
	}
	return out
}

// hasLeader reports whether this node leads, or hears a leader that knows its address.
func (lf *leaderFinder) hasLeader(r *raft.Raft) bool {
	if r.State() == raft.Leader {
		return true
	}
	for _, s := range lf.server.state().Servers() {
		if s.ID == string(lf.server.self) && s.Address != lf.o.Raft.String() {
			return false
		}
	}
	_, id := r.LeaderWithID()
	return id != "" || time.Since(r.LastContact()) < 2*lf.o.Timing.Election
}

// askPeer asks the node at an address, and the leader that it names, whether this node is still a member, and notes when each answered. It reports
// whether a leader has answered.
func (lf *leaderFinder) askPeer(ctx context.Context, log *sparselog.Logger, address string, asked map[string]time.Time) bool {
	if _, was := asked[address]; was || address == lf.o.GRPC.String() {
		return false
	}
	asked[address] = time.Time{}
	call, cancel := context.WithTimeout(ctx, findLeaderInterval)
	defer cancel()
	c, err := lf.client.conns.Client(call, address)
	if err != nil {
		return false
	}
	resp, err := c.Join(call, &peerv1.JoinRequest{Node: lf.registrar.registration(), ClusterName: lf.o.ClusterName, ClusterId: lf.server.state().Cluster().ID})
	if err != nil {
		return false
	}
	asked[address] = time.Now()
	switch {
	case resp.GetRemoved():
		lf.server.markRemoved()
		return true
	case resp.GetAdmitted():
		return true
	case resp.GetLeaderGrpc() != nil:
		return lf.askPeer(ctx, log, raftfsm.AddrOf(resp.GetLeaderGrpc()).String(), asked)
	}
	if !resp.GetNotLeader() {
		log.Warn(resp.GetReason(), "the leader refuses to readmit this node", "reason", resp.GetReason(), "asked", address)
	}
	return false
}
