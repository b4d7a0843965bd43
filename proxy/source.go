package proxy

// Source supplies the instances of each group. Its methods return the current state and must not
// block.
type Source interface {
	Group(name string) Group
	// Changed returns a channel that is closed when any group may have changed. To miss no change,
	// get the channel before calling Group.
	Changed() <-chan struct{}
}

// Group describes the instances that serve one master name.
type Group struct {
	// Master is the zero value if no master is known.
	Master Backend
	// Unavailable is set while the master is unavailable. New connections wait for it or for its
	// successor. Established connections stay open.
	Unavailable bool
	// Leaving is set if the master is about to be replaced. New connections wait for the successor.
	// Established connections are drained, because the master may now reject or lose writes.
	Leaving bool
	// Untrusted is set if the source's earlier groups may have been wrong. Master is then unknown, and
	// established connections are drained.
	Untrusted bool
	// Replicas are the replicas that can serve reads.
	Replicas []Backend
	// Unresponsive holds the addresses of unresponsive replicas. Their connections are closed if
	// another instance can take the clients.
	Unresponsive []string
	// SameZone holds the addresses of the instances in the proxy's own zone, which readers prefer.
	SameZone []string
	// Sync is nil unless the master is in synchronous mode.
	Sync *SyncSet
	// Revision increases with every change of Master or Sync. Revisions are comparable only if
	// Cluster is the same.
	Revision uint64
	Cluster  string
}

// Backend is an instance that connections are forwarded to.
type Backend struct {
	// Addr is HOST:PORT.
	Addr string
	// TLS is set if the instance requires TLS. It matters only if the proxy terminates TLS for its
	// clients. Otherwise, their bytes are forwarded unchanged.
	TLS bool
}
