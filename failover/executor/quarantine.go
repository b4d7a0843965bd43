package executor

import (
	"context"
	"errors"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// quarantine commits the quarantine of an instance, and sends nothing to Redis. The caller sends
// the REPLICAOF afterwards, so that the next leader isolates the instance if this leader dies in
// between.
func (d *duties) quarantine(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, q *raftfsm.Quarantine) error {
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Quarantine{Quarantine: &raftlogv1.Quarantine{
		Master: m.Name, Generation: m.Generation, Instance: a.Proto(), Evidence: q.Proto(),
	}}})
	if err == nil {
		d.e.o.Log.Warn("instance quarantined", "master", m.Name, "instance", a.String(), "reason", q.Reason())
	}
	return err
}

// endQuarantine commits that an instance may be resynced, and sends nothing to Redis. With the
// reason EndWritesSaved, it also exempts an instance that is not quarantined yet.
func (d *duties) endQuarantine(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	reason raftfsm.QuarantineEnd,
) error {
	_, err := d.propose(ctx,
		&raftlogv1.Command{Op: &raftlogv1.Command_EndQuarantine{EndQuarantine: &raftlogv1.EndQuarantine{
			Master: m.Name, Generation: m.Generation, Instance: a.Proto(), Reason: reason,
		}}})
	if err == nil {
		d.e.o.Log.Info("instance may be resynced without quarantine", "master", m.Name, "instance", a.String(),
			"reason", reason.String())
	}
	return err
}

// isolate stops a quarantined instance from replicating or accepting writes, through
// [duties.tryIsolate]. A failure of the instance is logged and causes no error. The instance is
// then skipped for a while, so that it does not delay the rest of its group.
func (d *duties) isolate(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr) error {
	switch err := d.tryIsolate(ctx, s, m, a); {
	case errors.Is(err, errChanged) || ctx.Err() != nil:
		return err
	case err != nil:
		s.noteRepointFailure(a)
		d.e.o.Log.Warn("cannot isolate the quarantined instance", "master", m.Name, "instance",
			a.String(), "error", err)
	default:
		delete(s.repointFailures, a)
	}
	return nil
}

// tryIsolate points a quarantined instance at [raftfsm.QuarantineAddr] and disconnects its clients,
// if the INFO from the control connection shows that this is still needed. It returns errChanged if
// the quarantine has ended or the group is suspended.
func (d *duties) tryIsolate(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr) error {
	c, info, err := d.openControl(ctx, s, m, a)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	st := d.e.o.Cluster.State()
	now, ok := st.Master(s.name)
	if !ok || !now.Quarantined(a) || topology.IsSuspended(now) {
		return errChanged
	}
	if step, _ := topology.MaintainQuarantine(d.viewOf(s, st, now)).(steps.Isolate); step.Instance != a {
		return nil // the new reading calls for something else
	}
	ctx, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	_, rewriteErr, err := c.Follow(ctx, raftfsm.QuarantineAddr, true)
	if err != nil {
		return err
	}
	d.e.o.Log.Warn("quarantined instance isolated again", "master", m.Name, "instance", a.String(), "role",
		raftfsm.RoleName(info.Role),
		"detail", rewriteFailure(rewriteErr))
	if info, err = c.Info(ctx); err == nil {
		s.recordInfo(a, info)
	}
	return err
}

// recordGuess commits that the first master of a group is chosen by key count.
func (d *duties) recordGuess(ctx context.Context, m *raftfsm.Master, step steps.Guess) error {
	d.e.o.Log.Warn("master chosen by key count", "master", m.Name, "instance", step.Chosen.String(), "keys", step.Keys)
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Guess{Guess: &raftlogv1.Guess{
		Master: m.Name, Generation: m.Generation, Chosen: step.Chosen.Proto(), Keys: step.Keys,
	}}})
	return err
}
