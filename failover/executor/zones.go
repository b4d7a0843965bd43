package executor

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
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
		_, _ = e.measure(ctx, m.Name, nil) // If this fails, the latest observations are good enough.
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

// redirectCheck reports whether a replica must be detached, or whether it must be reattached.
type redirectCheck func(observed.View, raftfsm.Addr) bool

// redirect detaches or reattaches the replica at a, by making it replicate from to. If the replica does not
// comply, it is skipped for a while, so that it does not delay the rest of its group.
func (d *duties) redirect(ctx context.Context, s *group, m *raftfsm.Master, a, to raftfsm.Addr, needed redirectCheck) {
	if err := d.tryRedirect(ctx, s, m, a, to, needed); err != nil {
		s.noteRepointFailure(a)
		d.e.o.Log.Warn("cannot redirect the replica in another zone", "master", m.Name, "instance", a.String(),
			"to", to.String(), "error", err)
	}
}

// tryRedirect sends the REPLICAOF, if the INFO from the control connection shows that it is still needed. The
// replica's clients stay connected.
func (d *duties) tryRedirect(
	ctx context.Context,
	s *group,
	m *raftfsm.Master,
	a, to raftfsm.Addr,
	needed redirectCheck,
) error {
	c, _, err := d.openControl(ctx, s, m, a)
	if err != nil {
		return err
	}
	defer s.keepConn(a, c)
	st := d.e.o.Cluster.State()
	if now, ok := st.Master(s.name); !ok || now.Address != m.Address || !needed(d.viewOf(s, st, now), a) {
		return errChanged
	}
	ctx, cancel := context.WithTimeout(ctx, d.e.deadlineFor(a))
	defer cancel()
	_, rewriteErr, err := c.Follow(ctx, to, false)
	if err != nil {
		return err
	}
	d.e.o.Log.Warn("replica in another zone redirected", "master", m.Name, "instance", a.String(),
		"to", to.String(), "detached", to == raftfsm.QuarantineAddr, "detail", rewriteFailure(rewriteErr))
	info, err := c.Info(ctx)
	if err == nil {
		s.recordInfo(a, info)
	}
	return err
}
