package node

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// drainRetryDelay is how often a drained leader tries to find a successor. The delay doubles
	// after each failed transfer, up to drainRetryMaxDelay.
	drainRetryDelay, drainRetryMaxDelay = time.Second, time.Minute
	// drainDelay is how long a leader stays in office after it is drained. The delay lets a client
	// that sent the command through another node get its response first. A leader change would
	// leave the outcome unknown.
	drainDelay = 50 * time.Millisecond
	// bridgeVoteWait is how long a witness leads before it relies on the absence of a node's votes. A
	// node that could not reach the former leader has had no way to commit its votes.
	bridgeVoteWait = 3 * time.Second
)

// stepDownWhenDrained runs until ctx is done, and transfers leadership whenever this node is a
// drained leader and a successor is available. It backs off after failed transfers, because each
// one interrupts the leader's duties for half a second.
func (ho *handover) stepDownWhenDrained(ctx context.Context) {
	log, delays := sparselog.New(ho.log), backoff.Policy{First: drainRetryDelay, Max: drainRetryMaxDelay}.Start()
	for {
		changed, leaderChanged := ho.server.changed(), ho.server.leaderChanged.next()
		wait := (<-chan time.Time)(nil)
		if ho.leader.slot.get() != nil && ho.server.state().Drained(string(ho.server.self)) {
			err := ho.transferIfDrained(ctx)
			if err != nil && ctx.Err() == nil {
				log.Log(slog.LevelInfo, "", "drained node is still the leader", "error", err)
			}
			if err == nil || errors.Is(err, ErrNoSuccessor) {
				delays.Reset()
			}
			// Wait only for the timer. Every commit closes changed, which would defeat the backoff.
			changed, leaderChanged, wait = nil, nil, time.After(delays.Next())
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
// drained. It returns nil without a transfer if the node was undrained, must bridge two zones, or ctx
// is done first.
func (ho *handover) transferIfDrained(ctx context.Context) error {
	select {
	case <-time.After(drainDelay):
	case <-ctx.Done():
		return nil
	}
	s, self := ho.server.state(), string(ho.server.self)
	if !s.Drained(self) {
		return nil
	}
	if !s.BridgesZones(self) {
		return ho.transferLeadership(ctx, "")
	}
	if successor, ok := ho.successorOfBridge(s); ok {
		return ho.transferLeadership(ctx, successor)
	}
	return nil
}

// successorOfBridge returns the Raft ID of a voter that can take over and reaches every instance that this
// node reaches. If there is such a voter, this node is not needed as a bridge between two zones.
func (ho *handover) successorOfBridge(s *raftfsm.State) (raftID string, ok bool) {
	if l := ho.leader.slot.get(); l == nil || time.Since(l.since) < ho.server.delays().ForChange(bridgeVoteWait) {
		return "", false
	}
	for _, v := range s.Servers() {
		if s.Drained(v.ID) || !s.ReachesAsMuchAs(v.ID, string(ho.server.self)) {
			continue
		}
		if _, err := ho.chooseTarget(ho.server.raft.Load(), v.ID); err == nil {
			return v.ID, true
		}
	}
	return "", false
}
