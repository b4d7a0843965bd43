package daemon

import "github.com/raftsentinel/raftsentinel/config"

// withNextPeers returns live with the cluster-peers of next if the node has a cluster. A member finds the other
// members in the cluster state, so the list that matters is the one for its next start, and a change needs no restart.
func (d *Daemon) withNextPeers(live, next *config.Config) *config.Config {
	if d.node.Status().ClusterID == "" {
		return live
	}
	c := *live
	c.Peers = next.Peers
	return &c
}
