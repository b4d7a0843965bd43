package upgrade

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	local        = sentinelv1.Consistency_CONSISTENCY_LOCAL
	linearizable = sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE
)

// witness continuously asks every node for the master of each group, and records contradictions. An
// epoch must have a single master, and linearizable reads must never return an older epoch. No node may
// report that its state is diverged or damaged.
type witness struct {
	mu     sync.Mutex
	agreed map[string]map[uint64]string // the master, by group and epoch
	asked  int
	faults []string
}

func newWitness() *witness { return &witness{agreed: map[string]map[uint64]string{}} }

// watch polls the local state of one node.
func (w *witness) watch(ctx context.Context, n *node, groups []*group) {
	for ctx.Err() == nil {
		for _, s := range groups {
			if m, err := getMaster(ctx, n, s.Name, local); err == nil {
				w.record(n, m)
			}
		}
		if s, err := getStatus(ctx, n); err == nil && (s.GetDiverged() || s.GetDamaged()) {
			w.fault("%s reports that its state is diverged or damaged: %v", n.Name(), s.GetProblems())
			return
		}
		wait.Sleep(ctx, 20*time.Millisecond)
	}
}

// confirm does linearizable reads at the nodes in turn, and checks that the epoch never decreases.
func (w *witness) confirm(ctx context.Context, nodes []*node, s *group) {
	newest := uint64(0)
	for i := 0; ctx.Err() == nil; i++ {
		n := nodes[i%len(nodes)]
		if m, err := getMaster(ctx, n, s.Name, linearizable); err == nil {
			w.record(n, m)
			if m.GetEpoch() < newest {
				w.fault("%s returned epoch %d of %s after epoch %d", n.Name(), m.GetEpoch(), s.Name, newest)
			}
			newest = max(newest, m.GetEpoch())
		}
		wait.Sleep(ctx, 20*time.Millisecond)
	}
}

func (w *witness) record(n *node, m *sentinelv1.Master) {
	at := client.HostPort(m.GetAddress())
	w.mu.Lock()
	epochs := w.agreed[m.GetName()]
	if epochs == nil {
		epochs = map[uint64]string{}
		w.agreed[m.GetName()] = epochs
	}
	before, known := epochs[m.GetEpoch()]
	epochs[m.GetEpoch()] = at
	w.asked++
	w.mu.Unlock()
	if known && before != at {
		w.fault("%s reported for epoch %d of %s the master %s, but an earlier response had %s", n.Name(), m.GetEpoch(),
			m.GetName(), at, before)
	}
}

func (w *witness) fault(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faults = append(w.faults, fmt.Sprintf(format, args...))
}

// getMaster reads a master from a node with the given consistency.
func getMaster(ctx context.Context, n *node, name string, c sentinelv1.Consistency) (*sentinelv1.Master, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	r, err := n.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: name, Consistency: c})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n.Name(), err)
	}
	return r.GetMaster(), nil
}

// getStatus returns a node's own view of its status.
func getStatus(ctx context.Context, n *node) (*sentinelv1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{Consistency: local})
}
