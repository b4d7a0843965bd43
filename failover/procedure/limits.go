package procedure

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// limitWrites sends the fence's min-replicas settings to the master, and commits the fence. The
// order matters. The removal of a replica is committed before the master's setting is lowered, and
// an addition is committed after the setting is raised. If the leader crashes between the two
// steps, min-replicas-to-write is too high, never too low.
func (x *execution) limitWrites(ctx context.Context, m *raftfsm.Master, step steps.LimitWrites) error {
	c, info, err := x.openControl(ctx, m, m.Address)
	if err != nil {
		x.result.failLimits(m.Address)
		return err
	}
	defer x.group.keepConn(m.Address, c)
	loses := step.Fence != nil && m.Fence.HasReplicaOutside(step.Fence.Replicas)
	if loses {
		if err := x.commitLimits(ctx, m, step.Fence, nil, nil); err != nil {
			return err
		}
	}
	if err := x.setLimits(ctx, m.Address, c, step.Limits); err != nil {
		x.result.failLimits(m.Address)
		return fmt.Errorf("configure the fence on %s: %w", m.Address, err)
	}
	was := x.group.memory.Fence.Applied
	x.result.applied = &observed.AppliedLimits{RunID: info.RunID, WriteLimits: step.Limits, At: x.clock.Now()}
	level := slog.LevelInfo
	if was.WriteLimits == step.Limits {
		level = slog.LevelDebug
	}
	x.log.Log(ctx, level, "fence settings applied", "master", m.Name, "instance", m.Address.String(),
		"min_replicas_to_write", step.Limits.ToWrite,
		"min_replicas_max_lag", step.Limits.MaxLag)
	if !loses && !step.Fence.Equal(m.Fence) {
		err = x.commitLimits(ctx, m, step.Fence, nil, nil)
	}
	if step.SaveOriginal {
		if err := x.saveConfig(ctx, m.Address, c); err != nil {
			x.log.Warn("configuration not saved", "master", m.Name, "instance", m.Address.String(), "error", err)
		}
	}
	return err
}

// limitsRetry is the delay after the min-replicas settings of an instance could not be read or
// changed. The instance may still be promoted.
const limitsRetry = 5 * time.Second

// getLimits reads the min-replicas settings of the instance behind c.
func (x *execution) getLimits(ctx context.Context, a raftfsm.Addr, c Conn) (raftfsm.WriteLimits, error) {
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	return c.WriteLimits(ctx)
}

// setLimits changes the min-replicas settings of the instance behind c. It does not save them to
// the configuration file.
func (x *execution) setLimits(ctx context.Context, a raftfsm.Addr, c Conn, limits raftfsm.WriteLimits) error {
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	return c.SetWriteLimits(ctx, limits)
}

// allowWritesWithoutReplicas sets min-replicas-to-write to 0 on a replica of a fenced group that is
// about to be promoted, because it has no replicas yet. The committed master is not new, so it keeps
// the operator's own minimum if it is promoted again. A failure is only logged: the master may then
// reject writes until a replica is in sync.
func (x *execution) allowWritesWithoutReplicas(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, c Conn) {
	if !hasRecordedLimits(m, a) || !m.Options.Fence {
		return
	}
	x.result.applied, x.result.limitsChanged = &observed.AppliedLimits{}, true
	limits := raftfsm.WriteLimits{MaxLag: uint32(fence.MaxLag(m.Options) / time.Second)}
	if a == m.Address {
		limits.ToWrite = m.OwnMinimum(a)
	}
	if err := x.setLimits(ctx, a, c, limits); err != nil {
		x.log.Warn("the new master rejects writes until a replica is in sync", "master", m.Name, "instance",
			a.String(), "error", err)
	} else if o, ok := x.group.Observe(a); ok && o.Info != nil {
		x.result.applied = &observed.AppliedLimits{RunID: o.Info.RunID, WriteLimits: limits, At: x.clock.Now()}
	}
}

// commitLimits commits f as the group's fence, and removes the fence if f is nil. The command also
// records the original settings in found, and that the instances in back have their original
// settings again.
func (x *execution) commitLimits(
	ctx context.Context,
	m *raftfsm.Master,
	f *raftfsm.Fence,
	found []*raftlogv1.WriteLimits,
	back []*raftlogv1.Address,
) error {
	c := &raftlogv1.Fence{Master: m.Name, Generation: m.Generation, Found: found, PutBack: back}
	if f != nil {
		c.On = true
		for _, a := range f.Replicas {
			c.Replicas = append(c.Replicas, a.Proto())
		}
	}
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Fence{Fence: c}})
	return err
}

// readLimits reads and commits the original min-replicas settings of instances, before anything
// changes them. An instance that fails causes no error, and is retried after [limitsRetry].
func (x *execution) readLimits(ctx context.Context, m *raftfsm.Master, instances []raftfsm.Addr) error {
	var found []*raftlogv1.WriteLimits
	for _, a := range instances {
		c, _, err := x.openControl(ctx, m, a)
		var limits raftfsm.WriteLimits
		if err == nil {
			limits, err = x.getLimits(ctx, a, c)
			x.group.keepConn(a, c)
		}
		if err != nil {
			x.result.failLimits(a)
			x.log.Warn("cannot set up the fence", "master", m.Name, "instance", a.String(), "error", err)
			continue
		}
		found = append(found, &raftlogv1.WriteLimits{
			Instance: a.Proto(), ToWrite: limits.ToWrite, MaxLag: limits.MaxLag,
		})
	}
	if len(found) == 0 {
		return nil
	}
	if err := x.commitLimits(ctx, m, m.Fence, found, nil); err != nil {
		return err
	}
	m, ok := x.cluster.State().Master(m.Name)
	for _, f := range found {
		// below feature level 9 there may be no room for them
		if a := raftfsm.AddrOf(f.GetInstance()); ok && !hasRecordedLimits(m, a) {
			x.result.failLimits(a)
		}
	}
	return nil
}

// hasRecordedLimits reports whether the state has the original min-replicas settings of an
// instance.
func hasRecordedLimits(m *raftfsm.Master, a raftfsm.Addr) bool {
	_, known := m.OriginalLimits(a)
	return known
}

// putBackLimits restores the original min-replicas settings of instances. If the option fence is
// off, it also commits that they are restored. An instance that fails causes no error, and is
// retried after [limitsRetry].
func (x *execution) putBackLimits(ctx context.Context, m *raftfsm.Master, instances []raftfsm.Addr) error {
	var back []*raftlogv1.Address
	for _, a := range instances {
		if err := x.putBackInstanceLimits(ctx, m, a); err != nil {
			x.result.failLimits(a)
			x.log.Warn("cannot restore the original min-replicas settings", "master", m.Name, "instance",
				a.String(), "error", err)
			continue
		}
		x.result.limitsRestored = append(x.result.limitsRestored, a)
		back = append(back, a.Proto())
	}
	if m.Options.Fence || len(back) == 0 {
		return nil
	}
	return x.commitLimits(ctx, m, nil, nil, back)
}

// putBackInstanceLimits restores the original min-replicas settings of one instance, and saves them
// to its configuration file. A failed save is only logged.
func (x *execution) putBackInstanceLimits(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr) error {
	c, _, err := x.openControl(ctx, m, a)
	if err != nil {
		return err
	}
	defer x.group.keepConn(a, c)
	own, _ := m.OriginalLimits(a)
	if has, err := x.getLimits(ctx, a, c); err != nil || has == own && m.Options.Fence {
		return err // if the fence is off, continue even with equal settings, to rewrite the file
	}
	if err := x.setLimits(ctx, a, c, own); err != nil {
		return err
	}
	x.log.Info("original min-replicas settings restored", "master", m.Name, "instance", a.String(),
		"min_replicas_to_write", own.ToWrite, "min_replicas_max_lag", own.MaxLag)
	if err := x.saveConfig(ctx, a, c); err != nil {
		x.log.Warn("configuration not saved", "master", m.Name, "instance", a.String(), "error", err)
	}
	return nil
}
