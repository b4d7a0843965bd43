package procedure

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// rollBack commits the abort of a switchover, and then promotes the old master again if it has
// stepped down. If this node fails in between, the next leader reappoints the master.
//
// The argument h is this leader's handover attempt, or nil. The loss is recorded as unknown unless
// h shows that the old master never stepped down.
func (x *execution) rollBack(
	ctx context.Context,
	m *raftfsm.Master,
	f *raftfsm.Failover,
	h *handover,
	reason string,
) error {
	x.o.OnPoint(BeforeRollback)
	loss := raftfsm.LossUnknown
	if h != nil && h.stayedMaster {
		loss = raftfsm.LossExact
	}
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: &raftlogv1.EndFailover{
		Master: m.Name, Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted, Reason: sanitize(reason),
		Loss: &raftlogv1.Loss{Kind: loss},
	}}})
	if _, watched := x.cluster.State().Master(m.Name); !watched && h != nil && h.steppedDown {
		// The group is no longer monitored, so no leader would undo the step-down later.
		_, backErr := x.sendPromote(ctx, f.From, h.old)
		return errors.Join(err, backErr)
	}
	if err != nil {
		return err
	}
	x.o.OnPoint(AfterRollback)
	x.log.Warn("switchover rolled back", "master", m.Name, "epoch", f.Epoch, "reason", reason)
	if h != nil {
		h.keepConns() // the old master may not accept a second connection
	}
	c, info, err := x.openControl(ctx, m, f.From)
	if err != nil {
		return fmt.Errorf("master %s after the rollback: %w", f.From, err)
	}
	defer x.group.keepConn(f.From, c)
	// The replicas would resync from a restarted master, so the rules must compare its data first.
	if record, _ := m.Instance(f.From); info.Role == raftfsm.RoleReplica && !lineage.RestartedAsReplica(record, info) {
		if info, err = x.sendPromote(ctx, f.From, c); err != nil {
			return fmt.Errorf("master %s after the rollback: %w", f.From, err)
		}
		x.group.recordInfo(f.From, info)
	}
	x.allowWrites(ctx, m, f.From, c)
	return nil
}
