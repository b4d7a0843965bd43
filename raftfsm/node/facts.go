package node

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// isObservedFacts reports whether c holds facts from a node's probes. Facts with a term are part of a failover
// step, whose commit must also prove the leadership.
func isObservedFacts(c *raftlogv1.Command) bool {
	return c.GetStateFacts() != nil && c.GetHeader().GetTerm() == 0
}

// commitFactsOnce commits the facts in c, which is encoded as data. If the same facts are being committed, it waits
// for that result instead. The commit continues after ctx is done, so that a retry can share it too.
//
// Every node proposes a fact that is not recorded soon. A busy leader would therefore get each fact from all nodes,
// and the duplicates would add to its backlog.
func (lr *leaderRole) commitFactsOnce(
	ctx context.Context,
	l *leadership,
	c *raftlogv1.Command,
	data []byte,
) (raftfsm.Result, error) {
	key, err := proto.MarshalOptions{Deterministic: true}.Marshal(c.GetStateFacts())
	if err != nil {
		return raftfsm.Result{}, fmt.Errorf("propose: %w", err)
	}
	done := l.pendingFacts.DoChan(string(key), func() (any, error) { return lr.commitIfNew(l, c, data) })
	select {
	case shared := <-done:
		res, _ := shared.Val.(raftfsm.Result)
		return res, shared.Err
	case <-ctx.Done():
		return raftfsm.Result{}, notCommittedInTime(ctx)
	}
}

// commitIfNew commits c, unless it would leave the current state unchanged.
func (lr *leaderRole) commitIfNew(l *leadership, c *raftlogv1.Command, data []byte) (raftfsm.Result, error) {
	s := lr.server.state()
	if trial := raftfsm.NewBatch(s).Apply(s.Index()+1, c); trial.Code == raftfsm.OK && !trial.Changed {
		return raftfsm.Result{Index: s.Index(), Term: l.term}, nil
	}
	ctx, cancel := lr.server.withDefaultTimeout(l.ctx)
	defer cancel()
	return lr.commitIn(ctx, l, data)
}
