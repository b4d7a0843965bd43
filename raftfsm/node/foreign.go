package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// foreignCheckInterval is how often the leader checks cluster-peers for nodes of another cluster.
const foreignCheckInterval = 30 * time.Second

// foreignNodeMonitor checks on the leader whether cluster-peers lists nodes of another cluster.
type foreignNodeMonitor struct {
	log    *slog.Logger
	server *raftServer
	client *peerClient

	// foreignNodes is the result of the last check. It is nil unless this node is the leader.
	foreignNodes atomic.Pointer[[]string]
}

// ForeignNodes describes the nodes in cluster-peers that belong to another cluster. It returns nil
// unless this node is the leader. Neither cluster accepts anything from the other, but a client
// that is configured with all addresses may get responses from either.
func (n *Node) ForeignNodes() []string {
	if found := n.foreign.foreignNodes.Load(); found != nil {
		return *found
	}
	return nil
}

// watchForeignNodes periodically updates foreignNodes and logs each new entry. It clears the result
// when ctx is done.
func (fm *foreignNodeMonitor) watchForeignNodes(ctx context.Context) error {
	defer fm.foreignNodes.Store(nil)
	var known []string
	check := func() {
		found := fm.findForeignNodes(ctx)
		for _, peer := range found {
			if !slices.Contains(known, peer) {
				fm.log.Warn(
					"cluster-peers lists a node of another cluster: remove it from cluster-peers, or empty its data directory so that it joins this cluster",
					"peer",
					peer,
					"cluster_id",
					fm.server.id.Get().ClusterID,
				)
			}
		}
		known = found
		fm.foreignNodes.Store(&found)
	}
	check()
	runEvery(ctx, foreignCheckInterval, check)
	return nil
}

// findForeignNodes concurrently queries the addresses in cluster-peers that do not belong to a
// member. It returns sorted descriptions of the nodes that are in another cluster.
func (fm *foreignNodeMonitor) findForeignNodes(ctx context.Context) []string {
	var members []string
	for v := range fm.server.state().Nodes() {
		members = append(members, v.GRPC.String())
	}
	self := fm.server.id.Get().ClusterID
	var mu sync.Mutex
	var wg sync.WaitGroup
	var out []string
	for _, address := range fm.client.peerAddresses(ctx) {
		if slices.Contains(members, address) {
			continue
		}
		wg.Go(func() {
			d, err := fm.client.describe(ctx, address)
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
