package drain

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// fenceWait limits the wait for the fence of a new master to count a replica.
const fenceWait = 3 * time.Second

// awaitFence waits after a switchover until one of the expected replicas outside the scope is promotable
// again. The fence of the new master may count the former master first, which would then look like the last
// promotable replica. A wait that expires is not an error, because the later steps check again.
func (d *Drain) awaitFence(ctx context.Context, name string, expected []raftfsm.Addr) error {
	for limit := time.Now().Add(fenceWait); time.Now().Before(limit); {
		m, promotable, err := d.Cluster.Group(ctx, name)
		if err != nil || m == nil {
			return err
		}
		remaining := slices.DeleteFunc(slices.Clone(expected), func(a raftfsm.Addr) bool {
			in, exists := m.Instance(a)
			return !exists || d.Scope.Has(in) || m.NeedsManualFailover(a)
		})
		isPromotable := func(a raftfsm.Addr) bool { return slices.Contains(promotable, a) }
		if len(remaining) == 0 || slices.ContainsFunc(remaining, isPromotable) {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil // The next step reports the cancellation.
		case <-time.After(joinPollInterval):
		}
	}
	return nil
}
