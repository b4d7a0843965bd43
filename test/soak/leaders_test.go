package soak

import (
	"context"
	"errors"
	"fmt"
	"os"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// leaders hand over to each node in turn, and the last of them is killed. The first node lives on: it shows what is left.
func leaders(ctx context.Context, l *life) (int, error) {
	for _, n := range l.nodes {
		if err := l.lead(ctx, n); err != nil {
			return 0, err
		}
	}
	last := l.nodes[1+l.next()%2]
	if err := l.lead(ctx, last); err != nil {
		return 0, err
	}
	if err := last.Kill(); err != nil {
		return 0, err
	}
	if err := lab.Until(ctx, func(ctx context.Context) error { _, err := l.Leader(ctx); return err }); err != nil {
		return 0, err
	}
	if err := os.Remove(profiles(last.Node)); err != nil {
		return 0, err
	}
	return len(l.nodes) + 2, last.rejoin(ctx)
}

// rejoin starts a node, and waits until it names the leader over the test's own connection. That connection refuses calls for up to 0.2 s
// after the node listens again: gRPC waits so long between two attempts to connect.
func (n *node) rejoin(ctx context.Context) error {
	if err := n.Start(ctx); err != nil {
		return err
	}
	return lab.Until(ctx, func(ctx context.Context) error {
		s, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err == nil && s.GetLeaderNodeId() == "" {
			return fmt.Errorf("%s knows no leader", n.Name())
		}
		return err
	})
}

// lead has a node lead.
func (l *life) lead(ctx context.Context, n *node) error {
	return lab.Until(ctx, func(ctx context.Context) error {
		_, err := l.any().Cluster.TransferLeadership(ctx, &sentinelv1.TransferLeadershipRequest{Node: n.Name()})
		if leader, err := l.Leader(ctx); err == nil && l.nodes[leader] == n {
			return nil
		}
		return errors.Join(fmt.Errorf("%s does not lead", n.Name()), err)
	})
}
