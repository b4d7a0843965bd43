package soak

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// churnNodes joins a node with a new name and address and removes it again, as when a pod is
// replaced.
func churnNodes(ctx context.Context, l *fixture) (_ int, err error) {
	s, err := lab.New("")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	k := l.next()
	peers := l.cluster.GRPCAddrs()
	x, err := s.Node(launcher.NodeOptions{
		Name: fmt.Sprintf("x%d", k), Binary: l.binary, Host: address(5, k), Peers: peers, BootstrapExpect: len(peers),
	})
	if err != nil {
		return 0, err
	}
	if err := x.Start(ctx); err != nil {
		return 0, err
	}
	if err := lab.Poll.Until(ctx, func(ctx context.Context) error {
		r, err := l.nextNode().Cluster.ListNodes(ctx, &sentinelv1.ListNodesRequest{})
		for _, m := range r.GetNodes() {
			if m.GetNodeId() == x.Name() && m.GetVoter() {
				return nil
			}
		}
		return errors.Join(fmt.Errorf("%s is not a voter: %s", x.Name(), x.Log(1000)), err)
	}); err != nil {
		return 0, err
	}
	return 1, lab.Poll.Until(ctx, func(ctx context.Context) error {
		_, err := l.nextNode().Cluster.RemoveNode(ctx,
			&sentinelv1.RemoveNodeRequest{Node: x.Name(), AllowMissing: true})
		return err
	})
}
