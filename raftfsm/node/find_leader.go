package node

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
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

// watchLeader reacts to each leader change until ctx is done. It records the last contact with the
// previous leader, starts connecting to the new one, and signals leaderChanged.
func (lf *leaderFinder) watchLeader(ctx context.Context, r *raft.Raft) {
	seen := make(chan raft.Observation, 16)
	o := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	r.RegisterObserver(o)
	defer r.DeregisterObserver(o)
	for {
		_, id := lf.server.leader(r)
		lf.contacts.recordLeader(id, lf.server.lastContact(r))
		if id != "" {
			lf.server.endElection()
		}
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

// findLeaderInterval is how often a member without a leader asks the other nodes for one.
const findLeaderInterval = time.Second

// findLeader runs until ctx is done. While this node has no leader, or the cluster has an outdated
// address for this node, findLeader periodically sends Join requests to the other nodes. The
// requests report the node's current address. They are also how a removed node learns of its
// removal, because Raft does not inform the node that the removal was committed.
func (lf *leaderFinder) findLeader(ctx context.Context, r *raft.Raft) {
	log := sparselog.New(lf.log)
	runEvery(ctx, findLeaderInterval, func() {
		var responses map[raft.ServerID]time.Time
		if !lf.hasLeader(r) {
			responses = lf.askPeers(ctx, log)
		}
		lf.contacts.recordResponses(responses)
	})
}

// askPeers sends a Join request to each known address until a leader confirms this node's
// membership or removal, and then returns nil. Otherwise it returns the time at which each member
// responded, or zero for a member that did not.
func (lf *leaderFinder) askPeers(ctx context.Context, log *sparselog.Logger) map[raft.ServerID]time.Time {
	asked := map[string]time.Time{}
	for _, a := range lf.client.peerAddresses(ctx) {
		if lf.askPeer(ctx, log, a, asked) {
			return nil
		}
	}
	out := map[raft.ServerID]time.Time{}
	for v := range lf.server.state().Nodes() {
		if at, ok := asked[v.GRPC.String()]; ok {
			out[raft.ServerID(v.RaftID)] = at
		}
	}
	return out
}

// hasLeader reports whether this node is the leader, knows one, or had contact with one within two
// election timeouts. On a node other than the leader, it returns false if the configuration has an
// outdated address for the node, so that findLeader reports the new address.
func (lf *leaderFinder) hasLeader(r *raft.Raft) bool {
	if lf.server.raftState(r) == raft.Leader {
		return true
	}
	for _, s := range lf.server.state().Servers() {
		if s.ID == string(lf.server.self) && s.Address != lf.o.Raft.String() {
			return false
		}
	}
	_, id := lf.server.leader(r)
	return id != "" || time.Since(lf.server.lastContact(r)) < 2*lf.o.Timing.Election
}

// askPeer sends a Join request to the node at an address and follows its redirect to the leader. It
// records in asked when each address responded, and skips addresses that are already there. It
// reports whether the response settles this node's membership. If the node is not a member, it records why.
func (lf *leaderFinder) askPeer(
	ctx context.Context,
	log *sparselog.Logger,
	address string,
	asked map[string]time.Time,
) bool {
	if _, ok := asked[address]; ok || address == lf.o.GRPC.String() {
		return false
	}
	asked[address] = time.Time{}
	c, err := lf.client.conns.Client(ctx, address)
	if err != nil {
		return false
	}
	call, cancel := context.WithTimeout(ctx, lf.server.delays().ForChange(lf.o.Timing.Response()))
	defer cancel()
	resp, err := c.Join(call,
		&peerv1.JoinRequest{
			Node: lf.registrar.registration(), ClusterName: lf.o.ClusterName, ClusterId: lf.server.clusterOfLog(),
			ProcessId: lf.server.processID,
		})
	if err != nil {
		return false
	}
	asked[address] = time.Now()
	switch {
	case resp.GetOriginal() != nil:
		lf.server.integrity.reportClone(raftfsm.AddrOf(resp.GetOriginal()))
		return true
	case resp.GetSuccessor() != "" && hasLeft(lf.server.state(), resp.GetSuccessor()):
		// This node has replaced that member, so it is the cluster that is out of date.
		lf.server.integrity.reportLostCommits(lf.server.state().Index())
		return true
	case resp.GetSuccessor() != "":
		lf.server.integrity.reportDamage(checksum.Damaged(filepath.Join(lf.o.Dir, identity.File),
			"it was deleted or restored from an older copy, and the cluster knows this node under another Raft ID"))
		return true
	case resp.GetRemoved():
		lf.server.markRemoved()
		return true
	case resp.GetAdmitted():
		return true
	case resp.GetLeaderGrpc() != nil:
		return lf.askPeer(ctx, log, raftfsm.AddrOf(resp.GetLeaderGrpc()).String(), asked)
	}
	if !resp.GetNotLeader() {
		log.Warn(resp.GetReason(), "the leader refuses to readmit this node", "reason", resp.GetReason(),
			"asked", address)
	}
	return false
}
