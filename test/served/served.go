// Package served checks the nodes' verdict on clients against the experience of real clients, so that a test need not
// foresee how a fault makes clients fail.
package served

import (
	"context"
	"fmt"
	"slices"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

const (
	// FailingLimit is how long the clients of a master may fail before no node may call them served.
	FailingLimit = 30 * time.Second
	// RecoveryLimit is how long the clients must succeed after the last fault before every node must call them served.
	RecoveryLimit = time.Minute
	// statusTimeout covers a node's wait for unresponsive members.
	statusTimeout = 5 * time.Second
)

// Ask returns an error unless the node calls the clients of the master served.
func Ask(ctx context.Context, n *lab.Node, master string) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	s, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{Names: []string{master}})
	if err != nil {
		return fmt.Errorf("%s: %w", n.Name(), err)
	}
	v := s.GetVerdict()
	if slices.Contains(v.GetServedMasters(), master) {
		return nil
	}
	reason := v.GetHeadline()
	if len(v.GetFindings()) > 0 {
		reason += ": " + v.GetFindings()[0].GetText()
	}
	return fmt.Errorf("%s reports: %s", n.Name(), reason)
}

// ByAll returns an error unless every node calls the clients of the master served.
func ByAll(ctx context.Context, nodes []*lab.Node, master string) error {
	return lab.Each(nodes, func(n *lab.Node) error { return Ask(ctx, n, master) })
}

// ByNone returns an error if any node calls the clients of the master served.
func ByNone(ctx context.Context, nodes []*lab.Node, master string) error {
	return lab.Each(nodes, func(n *lab.Node) error {
		if Ask(ctx, n, master) == nil {
			return fmt.Errorf("%s calls the clients served", n.Name())
		}
		return nil
	})
}
