package executor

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

// limitWrites gives the master the settings that the option fence wants. It may do without a replica only once that is committed, and a replica counts only
// once the master needs it: whoever dies in between leaves too much behind and never too little.
func (d *duties) limitWrites(ctx context.Context, s *group, m *raftfsm.Master, step steps.LimitWrites) error {
	c, info, err := d.openControl(ctx, s, m, m.Address)
	if err != nil {
		s.delayLimitsRetry(m.Address)
		return err
	}
	defer s.keepConn(m.Address, c)
	loses := step.Fence != nil && m.Fence.Loses(step.Fence.Replicas)
	if loses {
		if err := d.commitLimits(ctx, m, step.Fence, nil, nil); err != nil {
			return err
		}
	}
	if err := d.setLimits(ctx, c, step.Limits); err != nil {
		s.delayLimitsRetry(m.Address)
		return fmt.Errorf("configure the fence on %s: %w", m.Address, err)
	}
	was := s.memory.Fence.Applied
	s.memory.Fence.Applied = observed.AppliedLimits{RunID: info.RunID, WriteLimits: step.Limits, At: time.Now()}
	level := slog.LevelInfo
	if was.WriteLimits == step.Limits {
		level = slog.LevelDebug
	}
	d.e.o.Log.Log(ctx, level, "fence settings applied", "master", m.Name, "instance", m.Address.String(), "min_replicas_to_write", step.Limits.ToWrite,
		"min_replicas_max_lag", step.Limits.MaxLag)
	if loses || step.Fence.Equal(m.Fence) {
		return nil
	}
	return d.commitLimits(ctx, m, step.Fence, nil, nil)
}

// limitsRetry is the pause after an instance has refused to have its settings read or changed. It may be promoted all the same.
const limitsRetry = 5 * time.Second

func (s *group) delayLimitsRetry(a raftfsm.Addr) {
	s.memory.Fence.RetryAt = cloneWith(s.memory.Fence.RetryAt, a, time.Now().Add(limitsRetry))
}

// getLimits returns the settings of what is at the end of a connection.
func (d *duties) getLimits(ctx context.Context, c Conn) (raftfsm.WriteLimits, error) {
	ctx, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	return c.WriteLimits(ctx)
}

func (d *duties) setLimits(ctx context.Context, c Conn, limits raftfsm.WriteLimits) error {
	ctx, cancel := context.WithTimeout(ctx, d.e.o.Deadline)
	defer cancel()
	return c.SetWriteLimits(ctx, limits)
}

// allowWritesWithoutReplicas lets an instance take writes on its own, before it is made the master: nobody follows it yet. Where it refuses that, its clients wait
// for a replica.
func (d *duties) allowWritesWithoutReplicas(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr, c Conn) {
	if !hasRecordedLimits(m, a) || !m.Options.Fence {
		return
	}
	s.memory.Fence.Applied, s.memory.Fence.HasOwnLimits = observed.AppliedLimits{}, nil
	alone := raftfsm.WriteLimits{MaxLag: uint32(fence.MaxLag(m.Options) / time.Second)}
	if err := d.setLimits(ctx, c, alone); err != nil {
		d.e.o.Log.Warn("the new master rejects writes until a replica is in sync", "master", m.Name, "instance", a.String(), "error", err)
	} else if o, ok := d.observer(s)(a); ok && o.Info != nil {
		s.memory.Fence.Applied = observed.AppliedLimits{RunID: o.Info.RunID, WriteLimits: alone, At: time.Now()}
	}
}

// commitLimits commits on which replicas the writes of the master depend, the settings that were found at instances, and which of them have theirs back.
func (d *duties) commitLimits(ctx context.Context, m *raftfsm.Master, f *raftfsm.Fence, found []*raftlogv1.WriteLimits, back []*raftlogv1.Address) error {
	c := &raftlogv1.Fence{Master: m.Name, Generation: m.Generation, Found: found, PutBack: back}
	if f != nil {
		c.On = true
		for _, a := range f.Replicas {
			c.Replicas = append(c.Replicas, a.Proto())
		}
	}
	_, err := d.propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Fence{Fence: c}})
	return err
}

// readLimits commits the settings that instances have, before anything changes them.
func (d *duties) readLimits(ctx context.Context, s *group, m *raftfsm.Master, instances []raftfsm.Addr) error {
	var found []*raftlogv1.WriteLimits
	for _, a := range instances {
		c, _, err := d.openControl(ctx, s, m, a)
		var limits raftfsm.WriteLimits
		if err == nil {
			limits, err = d.getLimits(ctx, c)
			s.keepConn(a, c)
		}
		if err != nil {
			s.delayLimitsRetry(a)
			d.e.o.Log.Warn("cannot set up the fence", "master", m.Name, "instance", a.String(), "error", err)
			continue
		}
		found = append(found, &raftlogv1.WriteLimits{Instance: a.Proto(), ToWrite: limits.ToWrite, MaxLag: limits.MaxLag})
	}
	if len(found) == 0 {
		return nil
	}
	if err := d.commitLimits(ctx, m, m.Fence, found, nil); err != nil {
		return err
	}
	m, ok := d.e.o.Cluster.State().Master(m.Name)
	for _, f := range found {
		if a := raftfsm.AddrOf(f.GetInstance()); ok && !hasRecordedLimits(m, a) { // below feature level 9 there may be no room for them
			s.delayLimitsRetry(a)
		}
	}
	return nil
}

func hasRecordedLimits(m *raftfsm.Master, a raftfsm.Addr) bool {
	_, known := m.LimitsOf(a)
	return known
}

// putBackLimits gives instances that have other settings than their own those again, in their configuration files, too.
func (d *duties) putBackLimits(ctx context.Context, s *group, m *raftfsm.Master, instances []raftfsm.Addr) error {
	var back []*raftlogv1.Address
	for _, a := range instances {
		if err := d.putBackInstanceLimits(ctx, s, m, a); err != nil {
			s.delayLimitsRetry(a)
			d.e.o.Log.Warn("cannot restore the original min-replicas settings", "master", m.Name, "instance", a.String(), "error", err)
			continue
		}
		s.memory.Fence.HasOwnLimits = cloneWith(s.memory.Fence.HasOwnLimits, a, true)
		back = append(back, a.Proto())
	}
	if m.Options.Fence || len(back) == 0 {
		return nil
	}
	return d.commitLimits(ctx, m, nil, nil, back)
}

func (d *duties) putBackInstanceLimits(ctx context.Context, s *group, m *raftfsm.Master, a raftfsm.Addr) error {
	c, _, err := d.openControl(ctx, s, m, a)
	if err != nil {
		return err
	}
	defer s.keepConn(a, c)
	own, _ := m.LimitsOf(a)
	if has, err := d.getLimits(ctx, c); err != nil || has == own && m.Options.Fence {
		return err // without the fence its file is to have them, too
	}
	if err := d.setLimits(ctx, c, own); err != nil {
		return err
	}
	d.e.o.Log.Info("original min-replicas settings restored", "master", m.Name, "instance", a.String(), "min_replicas_to_write", own.ToWrite, "min_replicas_max_lag", own.MaxLag)
	if err := d.saveConfig(ctx, c); err != nil {
		d.e.o.Log.Warn("configuration not saved", "master", m.Name, "instance", a.String(), "error", err)
	}
	return nil
}
