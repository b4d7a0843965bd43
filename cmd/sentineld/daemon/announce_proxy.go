package daemon

import (
	"context"
	"net"
	"slices"

	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// listenAndAnnounce opens the port of a proxy, and makes it available to announce-proxy until the
// listener is closed.
func (d *Daemon) listenAndAnnounce(ctx context.Context, s proxy.Service) (net.Listener, error) {
	l, err := d.listenProxy(ctx, s)
	if err != nil {
		return nil, err
	}
	return d.openProxies.Track(s, l), nil
}

// announcedProxies exposes this node's proxies to the Sentinel protocol.
type announcedProxies struct{ d *Daemon }

// Addrs implements resp.Proxies.
func (p announcedProxies) Addrs(st *raftfsm.State, name string) (master, replicas raftfsm.Addr) {
	var own raftfsm.Addr
	if n, registered := st.Node(p.d.node.RaftID()); registered {
		own = n.RESP
	}
	return p.d.openProxies.Addrs(name, own)
}

// Isolated implements resp.Proxies. While the node has a leader, a stalled barrier is temporary or
// affects every node, so clients are better off waiting in the proxy.
func (p announcedProxies) Isolated(name string) bool {
	if age := p.d.node.LastContact(); age >= 0 && age <= raftTiming(p.d.config).Response() {
		return false
	}
	return slices.ContainsFunc(p.d.proxy.Status(), func(s proxy.Status) bool {
		return s.Name == name && s.SyncError != ""
	})
}

// Changed implements resp.Proxies.
func (p announcedProxies) Changed() <-chan struct{} { return p.d.openProxies.Changed() }
