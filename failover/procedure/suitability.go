package procedure

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// setCompatibility commits the records of a step, and logs each replica that has become unsuitable or suitable.
func (x *execution) setCompatibility(ctx context.Context, m *raftfsm.Master, step steps.SetCompatibility) error {
	c := &raftlogv1.SetCompatibility{Master: m.Name, Generation: step.Generation}
	for _, in := range step.Instances {
		c.Instances = append(c.Instances,
			&raftlogv1.InstanceCompatibility{Address: in.Addr.Proto(), Compatibility: in.Compatibility.Proto()})
	}
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_SetCompatibility{SetCompatibility: c}})
	after, ok := x.cluster.State().Master(m.Name)
	if err != nil || !ok {
		return err
	}
	for _, in := range step.Instances {
		was, _ := m.Instance(in.Addr)
		switch now := after.RecordedUnsuitability(in.Addr); {
		case now.IsZero() && !m.RecordedUnsuitability(in.Addr).IsZero():
			x.log.Info("replica is suitable for synchronous mode again", "master", m.Name,
				"instance", in.Addr.String())
		case !now.IsZero() && (now != m.RecordedUnsuitability(in.Addr) || in.Exposed != was.Compatibility.Exposed):
			x.log.Warn("replica is unsuitable for synchronous mode", "master", m.Name,
				"instance", in.Addr.String(), "reason", now.Detail)
		}
	}
	return nil
}

// forceResync makes a replica resync in full. A failure of the replica is logged and causes no error, so that
// it does not delay the rest of its group.
func (x *execution) forceResync(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) {
	if err := x.tryForceResync(ctx, m, a); err != nil {
		x.log.Warn("cannot begin a full resync", "master", m.Name, "instance", a.String(), "error", err)
	}
	x.result.resyncAt = x.clock.Now().Add(fence.ResyncInterval)
}

// tryForceResync begins the full resync, if the state and the INFO from the control connection still allow it.
func (x *execution) tryForceResync(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) error {
	c, info, err := x.openControl(ctx, m, a)
	if err != nil {
		return err
	}
	defer x.group.keepConn(a, c)
	st := x.cluster.State()
	if now, ok := st.Master(x.group.name); !ok || !fence.MayForceResync(x.group.View(st, now), a, info) {
		return nil
	}
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	if err := c.ForceFullResync(ctx, info.MasterHost, info.MasterPort); err != nil {
		return err
	}
	x.result.resyncs = observed.With(x.result.resyncs, a,
		observed.ForcedResync{RunID: info.RunID, At: x.clock.Now(), ErrorReplies: info.ErrorReplies})
	x.log.Info("began a full resync of a replica that may have skipped writes before its restart",
		"master", m.Name, "instance", a.String())
	return nil
}
