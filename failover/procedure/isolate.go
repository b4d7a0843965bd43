package procedure

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// isolate stops a quarantined or detached instance from replicating or accepting writes, through
// [execution.tryIsolate]. A failure of the instance is logged and causes no error. The instance is
// then skipped for a while, so that it does not delay the rest of its group.
func (x *execution) isolate(ctx context.Context, m *raftfsm.Master, step steps.Isolate) error {
	a := step.Instance
	if step.Detach {
		if err := x.commitDetached(ctx, m, a, true); err != nil {
			return err
		}
	}
	switch err := x.tryIsolate(ctx, m, a); {
	case ctx.Err() != nil:
		return err
	case err != nil:
		x.result.notReconfigured = append(x.result.notReconfigured, a)
		x.log.Warn("cannot isolate the instance", "master", m.Name, "instance", a.String(), "error", err)
	default:
		x.result.reconfigured = append(x.result.reconfigured, a)
	}
	return nil
}

// tryIsolate points an instance at [raftfsm.QuarantineAddr], if the state and the INFO from the control
// connection show that this is still needed. Only the clients of a quarantined instance are disconnected.
func (x *execution) tryIsolate(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) error {
	c, info, err := x.openControl(ctx, m, a)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	st := x.cluster.State()
	now, ok := st.Master(x.group.name)
	if !ok || !topology.NeedsIsolation(x.group.View(st, now), a) {
		return nil
	}
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	_, rewriteErr, err := c.Follow(ctx, raftfsm.QuarantineAddr, now.Quarantined(a))
	if err != nil {
		return err
	}
	x.log.Warn("instance isolated", "master", m.Name, "instance", a.String(), "role", raftfsm.RoleName(info.Role),
		"quarantined", now.Quarantined(a), "detail", rewriteFailure(rewriteErr))
	if info, err = c.Info(ctx); err == nil {
		x.group.recordInfo(a, info)
	}
	return err
}

// commitDetached commits whether a replica is detached, and sends nothing to Redis.
func (x *execution) commitDetached(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, detached bool) error {
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Detach{Detach: &raftlogv1.Detach{
		Master: m.Name, Generation: m.Generation, Instance: a.Proto(), End: !detached,
	}}})
	return err
}
