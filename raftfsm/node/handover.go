package node

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// dutyStopTimeout is how long a transfer waits for the leader's duties to return. After that,
	// it proceeds anyway.
	dutyStopTimeout = 500 * time.Millisecond
	// electionPollInterval is how often a leader checks whether its successor has been elected.
	electionPollInterval = 5 * time.Millisecond
)

// handover transfers leadership to another voter: on request, when this node is drained or has
// diverged, and at shutdown.
type handover struct {
	o      *Options
	log    *slog.Logger
	server *raftServer
	leader *leaderRole
}

// TransferLeadership transfers leadership to a voter that is reachable, has caught up and is not
// drained. If raftID is empty, it chooses the reachable, undrained voter with the longest log. The
// current leadership ends first, and its duties get half a second to return before the other node
// is asked to take over.
//
// A nil error means that this node's term as leader has ended, but not necessarily that the target
// won the election. ErrNotLeader means that this node is not the leader; the request is not
// forwarded. ErrNoSuccessor means that there is no suitable voter and that nothing was attempted.
// After ErrNotTaken, this node remains the leader and begins a new leadership.
func (n *Node) TransferLeadership(ctx context.Context, raftID string) error {
	return n.handover.transferLeadership(ctx, raftID)
}

// transferLeadership implements [Node.TransferLeadership].
func (ho *handover) transferLeadership(ctx context.Context, raftID string) error {
	l, err := ho.leader.awaitLeadership(ctx)
	if err != nil {
		return err
	}
	r := ho.server.raft.Load()
	target, err := ho.chooseTarget(r, raftID)
	if err != nil {
		return err
	}
	if !ho.leader.slot.endIfCurrent(l, ErrLeadershipLost) {
		return fmt.Errorf("leadership is changing: %w", ErrNotLeader)
	}
	return ho.transfer(ctx, r, target)
}

// chooseTarget returns the voter with the given Raft ID, or the best successor if raftID is empty.
// It returns ErrNoSuccessor with the reason if that voter cannot take over.
func (ho *handover) chooseTarget(r *raft.Raft, raftID string) (raft.Server, error) {
	if raftID == "" {
		return ho.bestSuccessor(r)
	}
	s := ho.server.state()
	name := s.NodeName(raftID)
	target, member := ho.server.fsm.members.Load().find(raft.ServerID(raftID))
	switch {
	case !member || target.Suffrage != raft.Voter:
		return target, fmt.Errorf("%w: %s is not a voter of this cluster", ErrNoSuccessor, name)
	case target.ID == ho.server.self:
		return target, fmt.Errorf("%w: %s is already the leader", ErrNoSuccessor, name)
	case s.Drained(raftID) && !s.BridgesZones(raftID):
		return target,
			fmt.Errorf("%w: node %s is drained: undrain it first, or choose another node", ErrNoSuccessor, name)
	case ho.server.integrity.hasMemberDiverged(target.ID):
		return target,
			fmt.Errorf("%w: node %s has diverged and needs a repair: choose another node", ErrNoSuccessor, name)
	case !ho.server.isReachable(target.ID, r):
		return target,
			fmt.Errorf(
				"%w: node %s is unreachable: start it or fix its network connection first, or choose another node",
				ErrNoSuccessor, name,
			)
	case !ho.server.hasRecentLog(target.ID, r):
		return target,
			fmt.Errorf(
				"%w: node %s has not caught up with the leader's log: try again when it has, or choose another node",
				ErrNoSuccessor, name,
			)
	}
	return target, nil
}

// bestSuccessor returns the voter with the longest log among the other voters that are reachable,
// not drained and not diverged. It returns ErrNoSuccessor if there is none.
func (ho *handover) bestSuccessor(r *raft.Raft) (raft.Server, error) {
	s := ho.server.state()
	var best raft.Server
	var match uint64
	for _, v := range r.GetConfiguration().Configuration().Servers {
		if v.ID == ho.server.self || v.Suffrage != raft.Voter || s.Drained(string(v.ID)) ||
			!ho.server.isReachable(v.ID, r) || ho.server.integrity.hasMemberDiverged(v.ID) {
			continue
		}
		if a := ho.server.acks.latest(v.ID); best.ID == "" || a.match > match {
			best, match = v, a.match
		}
	}
	if best.ID == "" {
		return best, fmt.Errorf("%w: no other voter is both reachable and undrained", ErrNoSuccessor)
	}
	return best, nil
}

// awaitSuccessor retries bestSuccessor after each acknowledgement, until it succeeds, this node is
// no longer the leader, or ctx is done. A leader may not have any acknowledgements yet if it was
// just elected, or if its connections are stale because the other nodes were restarted.
func (ho *handover) awaitSuccessor(ctx context.Context, r *raft.Raft) (raft.Server, error) {
	for {
		updated := ho.server.acks.updated.next()
		next, err := ho.bestSuccessor(r)
		if err == nil || ho.server.raftState(r) != raft.Leader {
			return next, err
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return next, err
		}
	}
}

// transfer waits up to dutyStopTimeout for running duties and proposals, and then makes target
// start an election. The caller must have ended the current leadership, so that nothing new is
// appended. If the transfer fails, a new leadership is requested and ErrNotTaken is returned.
//
// A duty may call transfer. Because a duty's context is canceled when the leadership ends, the
// election uses only the deadline of ctx and ignores cancellation. It is abandoned if the node stops.
func (ho *handover) transfer(ctx context.Context, r *raft.Raft, target raft.Server) error {
	delays := ho.server.delays()
	until := time.Now().Add(delays.ForChange(ho.o.Timing.Election + time.Second))
	if d, ok := ctx.Deadline(); ok && d.Before(until) {
		until = d
	}
	wait, done := context.WithTimeout(ctx, delays.ForChange(dutyStopTimeout))
	_ = ho.leader.slot.tasks.wait(wait)
	// An entry whose proposer has given up may still be appended, and the successor would miss it.
	_ = ho.server.pendingCalls.wait(wait)
	done()
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), until)
	defer cancel()
	err := ho.triggerElection(ctx, r, target)
	if err == nil {
		return nil
	}
	select {
	case ho.leader.reestablish <- struct{}{}:
	default:
	}
	//nolint:errorlint // not wrapped: a timeout here does not mean that the outcome is unknown
	return fmt.Errorf("%w by node %s: %v", ErrNotTaken, ho.server.state().NodeName(string(target.ID)), err)
}

// triggerElection waits until target has every entry, sends it TimeoutNow so that it starts an
// election immediately, and returns when this node is no longer the leader (Ongaro's thesis,
// section 3.10). hashicorp/raft's LeadershipTransfer is not used: if its target dies or this node
// loses leadership during the transfer, Raft may refuse every change until the process exits
// (hashicorp/raft issue 696).
func (ho *handover) triggerElection(ctx context.Context, r *raft.Raft, target raft.Server) error {
	term := r.CurrentTerm()
	for {
		updated := ho.server.acks.updated.next()
		if a := ho.server.acks.latest(target.ID); a.term == term && a.match >= r.LastIndex() {
			break
		}
		select {
		case <-updated:
		case <-ho.server.stopping:
			return errStopping
		case <-ctx.Done():
			return fmt.Errorf("it did not replicate the latest log entries in time")
		}
	}
	if err := ho.server.awaitCall(ctx, func() error { return ho.sendTimeoutNow(target) }); err != nil {
		return fmt.Errorf("it could not be reached: %w", err)
	}
	for ho.server.raftState(r) == raft.Leader && r.CurrentTerm() == term {
		select {
		case <-time.After(electionPollInterval):
		case <-ho.server.stopping:
			return errStopping
		case <-ctx.Done():
			return fmt.Errorf("it was not elected in time")
		}
	}
	return nil
}

// hastenElection makes the best successor start an election without waiting for its heartbeat timeout. It is for a
// leader that has ended all other contact. If the request is lost, the followers time out as usual.
func (ho *handover) hastenElection() {
	if r := ho.server.raft.Load(); r != nil {
		if next, err := ho.bestSuccessor(r); err == nil {
			_ = ho.sendTimeoutNow(next)
		}
	}
}

func (ho *handover) sendTimeoutNow(target raft.Server) error {
	trans := *ho.server.trans.Load()
	req := &raft.TimeoutNowRequest{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(ho.server.self),
		Addr: trans.EncodePeer(ho.server.self, trans.LocalAddr()),
	}
	return trans.TimeoutNow(target.ID, target.Address, req, &raft.TimeoutNowResponse{})
}
