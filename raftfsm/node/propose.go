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
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

const (
	// leaderSearchInterval is the longest delay between two attempts of a call while there is no leader. A leader
	// change triggers the next attempt immediately.
	leaderSearchInterval = 50 * time.Millisecond
	// enqueueTimeout is how long Raft may take to accept a command. If it expires, nothing was
	// appended.
	enqueueTimeout = 500 * time.Millisecond
)

// proposer commits commands from any node. It appends them locally on the leader, and forwards them
// to the leader otherwise.
type proposer struct {
	server *raftServer
	client *peerClient
	leader *leaderRole
}

// Propose commits a command and returns after it has been applied on this node. A follower forwards
// the command to the leader, and never resends a command that may have been appended. If there is
// no leader, Propose retries for about a second. Facts that the state already has are not appended
// again; see [leaderRole.commitFactsOnce].
//
// ErrNoLeader, ErrNotLeader and ErrDiskFull mean that nothing was appended, and ErrUnknownOutcome
// that the command may have been. A refusal by the state machine is reported in Result.Code, not as
// an error. If ctx has no deadline, [timing.Request] applies.
func (n *Node) Propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	return n.proposer.propose(ctx, c)
}

// propose implements [Node.Propose].
func (pr *proposer) propose(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	ctx, cancel := pr.server.withDefaultTimeout(ctx)
	defer cancel()
	if pr.server.isRemoved() { // After a restart, such a node has no state whose feature level could be checked.
		return raftfsm.Result{}, ErrRemoved
	}
	c, data, err := pr.server.encode(c)
	if err != nil {
		return refusalResult(pr.server.state(), err)
	}
	var res raftfsm.Result
	err = pr.server.retryUntilLeader(ctx, func(ctx context.Context) error {
		if r := pr.server.raft.Load(); r != nil && pr.server.raftState(r) == raft.Leader {
			res, err = pr.leader.proposeAsLeader(ctx, c, data)
		} else {
			res, err = pr.forward(ctx, c)
		}
		return err
	})
	return res, err
}

// refusalResult converts a [raftfsm.Refusal] that occurred before a command was appended into a
// result, as if the state machine had refused the command. Other errors are returned unchanged.
func refusalResult(s *raftfsm.State, err error) (raftfsm.Result, error) {
	if r, ok := errors.AsType[raftfsm.Refusal](err); ok {
		return raftfsm.Result{Index: s.Index(), Code: r.Code, Detail: r.Detail}, nil
	}
	return raftfsm.Result{}, err
}

// withDefaultTimeout applies [timing.Request] to ctx unless it already has a deadline.
func (rs *raftServer) withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, rs.delays().ForChange(timing.Request))
}

// forward sends a command to the leader once, and waits until it is committed and also applied on
// this node. If only the local wait fails, it returns the result together with ErrUnknownOutcome.
func (pr *proposer) forward(ctx context.Context, c *raftlogv1.Command) (raftfsm.Result, error) {
	call, cancel := pr.server.cancelOnNewLeader(ctx)
	defer cancel()
	client, err := pr.client.leaderClient(call)
	if err != nil {
		return raftfsm.Result{}, err
	}
	resp, err := client.Propose(call, &peerv1.ProposeRequest{Command: c})
	if err != nil {
		return raftfsm.Result{}, fromStatus(err)
	}
	res := raftfsm.Result{
		Index: resp.GetIndex(), Term: resp.GetTerm(), Code: raftfsm.Code(resp.GetCode()), Detail: resp.GetDetail(),
		Changed: resp.GetChanged(), Epoch: resp.GetEpoch(),
	}
	if err := pr.server.waitApplied(ctx, res.Index); err != nil {
		return res, fmt.Errorf("%w: committed at index %d, but not yet applied on this node: %w", ErrUnknownOutcome,
			res.Index, err)
	}
	return res, nil
}
