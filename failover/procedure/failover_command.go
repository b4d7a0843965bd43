package procedure

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// abortFailoverCommand ends a FAILOVER command on the master. A failure, such as a missing ACL permission, only
// delays the next attempt, and not the group's other steps.
func (x *execution) abortFailoverCommand(ctx context.Context, m *raftfsm.Master) {
	if err := x.tryAbortFailoverCommand(ctx, m); err != nil {
		x.result.notReconfigured = append(x.result.notReconfigured, m.Address)
		x.log.Warn("cannot abort a FAILOVER command that blocks all writes", "master", m.Name,
			"instance", m.Address.String(), "error", err)
		return
	}
	x.result.reconfigured = append(x.result.reconfigured, m.Address)
}

// tryAbortFailoverCommand sends FAILOVER ABORT, if the master's current INFO still calls for that.
func (x *execution) tryAbortFailoverCommand(ctx context.Context, m *raftfsm.Master) error {
	c, _, err := x.openControl(ctx, m, m.Address)
	if err != nil {
		return err
	}
	defer x.group.keepConn(m.Address, c)
	if due, err := isStillDue[steps.AbortFailoverCommand](x, m); !due {
		return err
	}
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(m.Address))
	defer cancel()
	if err := c.AbortFailover(ctx); err != nil {
		return err
	}
	x.log.Warn("aborted a FAILOVER command that had blocked all writes for failover-timeout", "master", m.Name,
		"instance", m.Address.String())
	info, err := c.Info(ctx)
	if err == nil {
		x.group.recordInfo(m.Address, info)
	}
	return err
}
