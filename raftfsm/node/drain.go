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
	// abstainTimeouts is after how many election timeouts without a leader a drained node stands for election all the same. The others are
	// gone then, or their logs are behind, and a cluster without a leader cannot undrain a node either.
	abstainTimeouts = 10
	// drainRetryDelay is how often a drained leader looks for a successor. The pause grows up to drainRetryMax where transfers fail.
	drainRetryDelay, drainRetryMaxDelay = time.Second, time.Minute
	// drainDelay is how long it leads on once it is drained. A client that drained it by way of another node gets its answer first; a change of
	// the leader would leave the outcome unknown.
	drainDelay = 50 * time.Millisecond
)

// drainTransport sends no requests for pre-votes while its node abstains. A candidate without pre-votes keeps its term and votes for others, so
// that no election is disturbed. Requests for votes pass: a leader that transfers leadership has asked for those, and this node gives
// leadership up as soon as it has it.
type drainTransport struct {
	raftTransport
	abstains func() bool
}

// RequestPreVote implements raft.WithPreVote.
func (t drainTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if t.abstains() {
		*resp = raft.RequestPreVoteResponse{RPCHeader: req.RPCHeader, Term: req.Term}
		return nil
	}
	return t.raftTransport.RequestPreVote(id, target, req, resp)
}

// abstainsFromElections reports whether this node, whose Raft was started at a time, leaves leadership to others: it is drained, and has heard a leader not
// long ago.
func (rs *raftServer) abstainsFromElections(began time.Time) bool {
	r := rs.raft.Load()
	if r == nil || !rs.state().Drained(string(rs.self)) {
		return false
	}
	heard := r.LastContact()
	if began.After(heard) {
		heard = began
	}
	return time.Since(heard) < abstainTimeouts*rs.o.Timing.Election
}

// stepDownWhenDrained transfers leadership whenever this node leads and is drained, as soon as there is a successor. A transfer that fails
// interrupts the leader's duties for half a second, so that the pauses between two of them grow.
func (ho *handover) stepDownWhenDrained(ctx context.Context) {
	log, pause := sparselog.New(ho.log), drainRetryDelay
	for {
		changed, heard := ho.server.changed(), ho.server.leaderChanged.next()
		wait := (<-chan time.Time)(nil)
		if ho.leader.slot.get() != nil && ho.server.state().Drained(string(ho.server.self)) {
			err := ho.transferIfDrained(ctx)
			if err != nil && ctx.Err() == nil {
				log.Log(slog.LevelInfo, "", "drained node is still the leader", "error", err)
			}
			// Every commit closes changed, too: only the pause decides when to try again.
			changed, heard, wait = nil, nil, time.After(pause)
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
		case <-heard:
		}
	}
}

// transferIfDrained transfers leadership unless this node is undrained within drainDelay.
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
