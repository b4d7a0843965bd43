package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// foreignEvery is how often a leader looks for nodes of another cluster among its peers.
const foreignEvery = 30 * time.Second

// ForeignNodes returns, on the leader, the nodes at addresses of cluster-peers that belong to another cluster. Neither cluster accepts anything from
// the other, but clients that are given all addresses may be answered by either.
func (n *Node) ForeignNodes() []string {
	if found := n.foreignNodes.Load(); found != nil {
		return *found
	}
	return nil
}

// watchForeignNodes looks for such nodes as long as this node leads.
func (n *Node) watchForeignNodes(ctx context.Context) error {
	defer n.foreignNodes.Store(nil)
	var known []string
	look := func() {
		found := n.findForeignNodes(ctx)
		for _, who := range found {
			if !slices.Contains(known, who) {
				n.log.Warn("cluster-peers lists a node of another cluster: remove it from cluster-peers, or empty its data directory so that it joins this cluster",
					"peer", who, "cluster_id", n.id.Get().ClusterID)
			}
		}
		known = found
		n.foreignNodes.Store(&found)
	}
	look()
	every(ctx, foreignEvery, look)
	return nil
}

// findForeignNodes asks all peers that are no members, at the same time.
func (n *Node) findForeignNodes(ctx context.Context) []string {
	var members []string
	for v := range n.State().Nodes() {
		members = append(members, v.GRPC.String())
	}
	self := n.id.Get().ClusterID
	var mu sync.Mutex
	var wg sync.WaitGroup
	var out []string
	for _, address := range n.peerAddresses(ctx) {
		if slices.Contains(members, address) {
			continue
		}
		wg.Go(func() {
			d, err := n.describe(ctx, address)
			if err != nil || d.GetRemoved() || d.GetClusterId() == "" || d.GetClusterId() == self {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out = append(out, fmt.Sprintf("%s (%s), of cluster %s", d.GetNodeId(), address, d.GetClusterId()))
		})
	}
	wg.Wait()
	slices.Sort(out)
	return out
}
