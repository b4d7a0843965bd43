package node

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// isObservedFacts reports whether c holds facts from a node's probes. Facts with a term are part of a failover
// step, whose commit must also prove the leadership.
func isObservedFacts(c *raftlogv1.Command) bool {
	return c.GetStateFacts() != nil && c.GetHeader().GetTerm() == 0
}

// commitFactsOnce commits the facts in c, which is encoded as data, unless the state already has them. If the same
// facts are being committed, it waits for that result instead.
//
// Every node proposes a fact that is not recorded soon. A busy leader would therefore get each fact from all nodes,
// and the duplicates would add to its backlog.
func (l *leadership) commitFactsOnce(
	ctx context.Context,
	server *raftServer,
	r *raft.Raft,
	c *raftlogv1.Command,
	data []byte,
) (raftfsm.Result, error) {
	key, err := proto.MarshalOptions{Deterministic: true}.Marshal(c.GetStateFacts())
	if err != nil {
		return raftfsm.Result{}, fmt.Errorf("propose: %w", err)
	}
	res, err, _ := l.pendingFacts.Do(string(key), func() (any, error) {
		s := server.state()
		if trial := raftfsm.NewBatch(s).Apply(s.Index()+1, c); trial.Code == raftfsm.OK && !trial.Changed {
			return raftfsm.Result{Index: s.Index(), Term: l.term}, nil
		}
		return server.commit(ctx, r, data)
	})
	return res.(raftfsm.Result), err
}
