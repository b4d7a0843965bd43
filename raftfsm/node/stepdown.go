package node

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// stepDownInterval is how often a leader whose state cannot be trusted looks for a successor.
const stepDownInterval = 100 * time.Millisecond

// stepDownWhenUntrusted runs until ctx is done, and transfers leadership whenever this node is Raft's
// leader although its state cannot be trusted. Such a node has no leadership, and only replicates its
// log.
func (ho *handover) stepDownWhenUntrusted(ctx context.Context, r *raft.Raft) {
	log, in := sparselog.New(ho.log), ho.server.integrity
	for attempt := 0; ctx.Err() == nil; {
		changed, leaderChanged := in.changed.next(), ho.server.leaderChanged.next()
		wait := (<-chan time.Time)(nil)
		if !in.isTrusted() && ho.server.raftState(r) == raft.Leader {
			wait = time.After(stepDownInterval)
			// The voters take turns, because one that has diverged too refuses to take over.
			if voters := ho.lastResorts(r); len(voters) > 0 {
				ho.leader.slot.end(ErrLeadershipLost)
				if err := ho.transfer(ctx, r, voters[attempt%len(voters)]); err != nil && ctx.Err() == nil {
					log.Warn("", "a node with an untrusted state is still the leader", "error", err)
					attempt++
				}
				changed, leaderChanged = nil, nil
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-leaderChanged:
		case <-wait:
		}
	}
}

// lastResorts returns the other reachable voters, starting with the best successor if there is one.
// Even a drained voter is a better leader than a node with an untrusted state.
func (ho *handover) lastResorts(r *raft.Raft) []raft.Server {
	best, err := ho.bestSuccessor(r)
	voters := slices.DeleteFunc(slices.Clone(r.GetConfiguration().Configuration().Servers), func(v raft.Server) bool {
		return v.ID == ho.server.self || v.ID == best.ID || v.Suffrage != raft.Voter || !ho.server.isReachable(v.ID, r)
	})
	if err == nil {
		return slices.Insert(voters, 0, best)
	}
	return voters
}
