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
	// drainRetry is how often a drained leader looks for a successor. The pause grows up to drainRetryMax where transfers fail.
	drainRetry, drainRetryMax = time.Second, time.Minute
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

// abstains reports whether this node, whose Raft was started at a time, leaves leadership to others: it is drained, and has heard a leader not
// long ago.
func (n *Node) abstains(began time.Time) bool {
	r := n.raft.Load()
	if r == nil || !n.State().Drained(string(n.self)) {
		return false
	}
	heard := r.LastContact()
	if began.After(heard) {
		heard = began
	}
	return time.Since(heard) < abstainTimeouts*n.o.Timing.Election
}

// leaveLeadership transfers leadership whenever this node leads and is drained, as soon as there is a successor. A transfer that fails
// interrupts the leader's duties for half a second, so that the pauses between two of them grow.
func (n *Node) leaveLeadership(ctx context.Context) {
	log, pause := sparselog.New(n.log), drainRetry
	for {
		changed, heard := n.Changed(), n.leaderChanged.next()
		wait := (<-chan time.Time)(nil)
		if n.leads.get() != nil && n.State().Drained(string(n.self)) {
			err := n.transferIfDrained(ctx)
			if err != nil && ctx.Err() == nil {
				log.Log(slog.LevelInfo, "", "drained node is still the leader", "error", err)
			}
			// Every commit closes changed, too: only the pause decides when to try again.
			changed, heard, wait = nil, nil, time.After(pause)
			if err == nil || errors.Is(err, ErrNoSuccessor) {
				pause = drainRetry
			} else {
				pause = min(2*pause, drainRetryMax)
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
func (n *Node) transferIfDrained(ctx context.Context) error {
	select {
	case <-time.After(drainDelay):
	case <-ctx.Done():
		return nil
	}
	if !n.State().Drained(string(n.self)) {
		return nil
	}
	return n.TransferLeadership(ctx, "")
}
