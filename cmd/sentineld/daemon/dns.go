package daemon

import (
	"context"
	"net"

	"github.com/raftsentinel/raftsentinel/internal/dnscache"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// refreshHostNames keeps the addresses of all nodes and instances in the DNS cache, until ctx is
// done.
func (d *Daemon) refreshHostNames(ctx context.Context) error {
	d.dns.Run(ctx, func() (hosts []string) {
		st := d.node.State()
		for n := range st.Nodes() {
			hosts = append(hosts, n.Raft.Host, n.GRPC.Host, n.RESP.Host)
		}
		for m := range st.Masters() {
			for _, in := range m.Instances {
				if in.Addr.IsHostname() {
					hosts = append(hosts, in.Addr.Host)
				}
			}
		}
		return hosts
	})
	return nil
}

// dialInstance connects to an instance for a proxy client. During a DNS outage, it uses the last
// known address. If the name no longer exists, that address may belong to another server, so it is
// used only while this node's probe is still connected to the instance.
func (d *Daemon) dialInstance(ctx context.Context, network, address string) (net.Conn, error) {
	if at, err := raftfsm.ParseAddr(address); err == nil && at.IsHostname() {
		committed, knownIP := d.node.State().ResolvedAddr(at), ""
		if committed != at {
			knownIP = committed.Host
		}
		if address, err = d.dns.Resolve(ctx, address, knownIP); err != nil {
			if seen, _ := d.fleet.Observe(at); !dnscache.IsNotFound(err) || !seen.Connected {
				return nil, err
			}
			address = committed.String()
		}
	}
	dial := d.options.Dialer.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return dial(ctx, network, address)
}
