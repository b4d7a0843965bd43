package executor

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// isolate stops a quarantined or detached instance from replicating or accepting writes, through
// [duties.tryIsolate]. A failure of the instance is logged and causes no error. The instance is
// then skipped for a while, so that it does not delay the rest of its group.
func (d *duties) isolate(ctx context.Context, s *group, m *raftfsm.Master, step steps.Isolate) error {
	a := step.Instance
	if step.Detach {
		if err := d.commitDetached(ctx, m, a, true); err != nil {
			return err
		}
	}
	switch err := d.tryIsolate(ctx, s, m, a); {
	case ctx.Err() != nil:
		return err
	case err != nil:
		s.noteRepointFailure(a)
		d.e.o.Log.Warn("cannot isolate the instance", "master", m.Name, "instance", a.String(), "error", err)
	default:
		delete(s.repointFailures, a)
	}
	return nil
}

// tryIsolate points an instance at [raftfsm.QuarantineAddr], if the state and the INFO from the control
// connection show that this is still needed. Only the clients of a quarantined instance are disconnected.
func (d *duties) tryIsolate(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr) error {
	c, info, err := d.openControl(ctx, s, m, a)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	st := d.e.o.Cluster.State()
	now, ok := st.Master(s.name)
	if !ok || !topology.NeedsIsolation(d.viewOf(s, st, now), a) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.e.deadlineFor(a))
	defer cancel()
	_, rewriteErr, err := c.Follow(ctx, raftfsm.QuarantineAddr, now.Quarantined(a))
	if err != nil {
		return err
	}
	d.e.o.Log.Warn("instance isolated", "master", m.Name, "instance", a.String(), "role", raftfsm.RoleName(info.Role),
		"quarantined", now.Quarantined(a), "detail", rewriteFailure(rewriteErr))
	if info, err = c.Info(ctx); err == nil {
		s.recordInfo(a, info)
	}
	return err
}

// commitDetached commits whether a replica is detached, and sends nothing to Redis.
func (d *duties) commitDetached(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, detached bool) error {
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Detach{Detach: &raftlogv1.Detach{
		Master: m.Name, Generation: m.Generation, Instance: a.Proto(), End: !detached,
	}}})
	return err
}
