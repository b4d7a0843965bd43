package node

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// abstainTimeouts is the number of election timeouts without a leader after which a drained
	// node stands for election anyway. By then the other nodes are down or their logs are behind,
	// and a cluster without a leader could not even undrain the node.
	abstainTimeouts = 10
	// drainRetryDelay is how often a drained leader tries to find a successor. The delay doubles
	// after each failed transfer, up to drainRetryMaxDelay.
	drainRetryDelay, drainRetryMaxDelay = time.Second, time.Minute
	// drainDelay is how long a leader stays in office after it is drained. The delay lets a client
	// that sent the command through another node get its response first. A leader change would
	// leave the outcome unknown.
	drainDelay = 50 * time.Millisecond
)

// drainTransport rejects the node's own pre-vote requests locally while the node abstains from
// elections. A candidate without pre-votes keeps its term and still votes for others, so it
// disturbs no election. Real vote requests pass through: they result from a leadership transfer to
// this node, which then steps down as soon as it is elected.
type drainTransport struct {
	raftTransport
	abstains func() bool
}

// RequestPreVote implements raft.WithPreVote. While the node abstains, it sends nothing and stores
// a rejection in resp.
func (t drainTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if t.abstains() {
		*resp = raft.RequestPreVoteResponse{RPCHeader: req.RPCHeader, Term: req.Term}
		return nil
	}
	return t.raftTransport.RequestPreVote(id, target, req, resp)
}

// abstainsFromElections reports whether this node should not stand for election. That is the case
// if it is drained, and fewer than abstainTimeouts election timeouts have passed since its last
// contact with a leader or since Raft was started at began.
func (rs *raftServer) abstainsFromElections(began time.Time) bool {
	r := rs.raft.Load()
	if r == nil || !rs.state().Drained(string(rs.self)) {
		return false
	}
	lastContact := r.LastContact()
	if began.After(lastContact) {
		lastContact = began
	}
	return time.Since(lastContact) < abstainTimeouts*rs.o.Timing.Election
}

// stepDownWhenDrained runs until ctx is done, and transfers leadership whenever this node is a
// drained leader and a successor is available. It backs off after failed transfers, because each
// one interrupts the leader's duties for half a second.
func (ho *handover) stepDownWhenDrained(ctx context.Context) {
	log, pause := sparselog.New(ho.log), drainRetryDelay
	for {
		changed, leaderChanged := ho.server.changed(), ho.server.leaderChanged.next()
		wait := (<-chan time.Time)(nil)
		if ho.leader.slot.get() != nil && ho.server.state().Drained(string(ho.server.self)) {
			err := ho.transferIfDrained(ctx)
			if err != nil && ctx.Err() == nil {
				log.Log(slog.LevelInfo, "", "drained node is still the leader", "error", err)
			}
			// Wait only for the timer. Every commit closes changed, which would defeat the backoff.
			changed, leaderChanged, wait = nil, nil, time.After(pause)
			if err == nil || errors.Is(err, ErrNoSuccessor) {
				pause = drainRetryDelay
			} else {
				pause = min(2*pause, drainRetryMaxDelay)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-wait:
		case <-changed:
		case <-leaderChanged:
		}
	}
}

// transferIfDrained waits for drainDelay, and then transfers leadership if this node is still
// drained. It returns nil without a transfer if the node was undrained or ctx is done first.
func (ho *handover) transferIfDrained(ctx context.Context) error {
	select {
	case <-time.After(drainDelay):
	case <-ctx.Done():
		return nil
	}
	if !ho.server.state().Drained(string(ho.server.self)) {
		return nil
	}
	return ho.transferLeadership(ctx, "")
}
