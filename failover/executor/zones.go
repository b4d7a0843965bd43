package executor

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// WithoutZone predicts what would happen to a group if a zone were lost. If the master is in that
// zone and ctx is not done, it first reads the instances, as [Executor.Explain] does.
func (e *Executor) WithoutZone(
	ctx context.Context,
	s *raftfsm.State,
	m *raftfsm.Master,
	zone string,
) failover.ZoneLoss {
	if m.Zone() == zone && ctx.Err() == nil {
		_, _ = e.measure(ctx, m.Name) // If this fails, the latest observations are good enough.
	}
	v := e.explainView(s, m)
	v.AllowOldInfo = true
	return failover.WithoutZone(v, zone)
}

// reserveFailback reports whether a group may propose its failback now. The state machine allows only one
// at a time, so groups that are due together need not all try. Only the loop may call it.
func (d *duties) reserveFailback(s *group) bool {
	if d.lastFailback != nil && d.lastFailback.busy {
		return false
	}
	d.lastFailback = s
	return true
}
