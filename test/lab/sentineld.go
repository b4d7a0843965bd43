package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Sentineld is a cluster in the role of a [Watcher].
type Sentineld struct{ *Cluster }

// NewSentineld creates three nodes that do not run yet, with additional configuration lines.
func (l *Lab) NewSentineld(binary string, config ...string) (*Sentineld, error) {
	c, err := l.NewCluster(3, launcher.ClusterOptions{Binary: binary, Config: config})
	if err != nil {
		return nil, err
	}
	return &Sentineld{c}, nil
}

// Name implements [Watcher].
func (d *Sentineld) Name() string { return "sentineld" }

// Procs implements [Watcher].
func (d *Sentineld) Procs() []*launcher.Process {
	var procs []*launcher.Process
	for _, n := range d.Nodes {
		procs = append(procs, n.Process)
	}
	return procs
}

// Monitor implements [Watcher]. It disables the cooldown, because a master that crashes in every
// round would count as flapping.
func (d *Sentineld) Monitor(ctx context.Context, g *Group) error {
	return d.Nodes[0].Monitor(ctx, g, &sentinelv1.MasterOptions{
		Quorum: new(int32(2)), DownAfterMs: new(DownAfter.Milliseconds()), FailoverCooldownMs: new(int64(0)),
	})
}

// LeaderIndex implements [Watcher].
func (d *Sentineld) LeaderIndex(ctx context.Context) (int, error) {
	leader, err := d.Leader(ctx)
	return slices.Index(d.Nodes, leader), err
}

// Failover implements [Watcher].
func (d *Sentineld) Failover(ctx context.Context) error {
	_, err := d.Nodes[0].Admin.FailoverMaster(ctx, &sentinelv1.FailoverMasterRequest{Name: MasterName, Force: true})
	return err
}

// Settled implements [Watcher]. Unlike [Cluster.Settled], it requires every node to run.
func (d *Sentineld) Settled(ctx context.Context, g *Group, master *Server) error {
	if _, err := d.Leader(ctx); err != nil {
		return err
	}
	for _, n := range d.Nodes {
		m, err := n.Master(ctx, g.Name)
		if err != nil {
			return err
		}
		if err := errors.Join(g.Stable(m, master), g.Complete(m)); err != nil {
			return fmt.Errorf("%s: %w", n.Name(), err)
		}
	}
	return d.Formed(ctx)
}
