package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/proxy/source"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// portCheckInterval is how often the proxies look whether the node has lost its leader, which changes no state.
const portCheckInterval = time.Second

// lookupTimeout is how long a client waits for a name server before its connection goes to the address that is known.
const lookupTimeout = time.Second

// newProxy makes what serves the proxies of the file and of the cluster.
func (d *Daemon) newProxy() (err error) {
	d.proxySource = source.NewLocal(d.node, d.observations(), d.fleet.Changed, d.live.Load)
	d.proxy, err = proxy.New(proxy.Options{
		Source: d.proxySource, Listen: d.listenProxy, Dial: setup.ProxyDialer(d.dialInstance, d.certs), Limit: d.fds.ProxyClients, Log: d.log,
	}, d.proxySettings(d.config))
	return err
}

// dialInstance dials an instance by its host name or, while that does not resolve, at the IP address that is committed for it.
func (d *Daemon) dialInstance(ctx context.Context, network, address string) (net.Conn, error) {
	if at, err := raftfsm.ParseAddr(address); err == nil && at.IsName() {
		limit, cancel := context.WithTimeout(ctx, lookupTimeout)
		if _, err := d.options.LookupHost(limit, at.Host); err != nil {
			address = d.node.State().Located(at).String()
		}
		cancel()
	}
	dial := d.options.Dialer.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return dial(ctx, network, address)
}

// syncClusterProxies keeps the proxies of the whole cluster up to date on this node, and gives up ports that have become another's.
func (d *Daemon) syncClusterProxies(ctx context.Context) error {
	tick := time.NewTicker(portCheckInterval)
	defer tick.Stop()
	for {
		changed := d.node.Changed()
		if st, _, err := d.node.Local(); err == nil { // an error: it has no state yet, an old one, or was removed
			d.configMu.Lock()
			if !slices.Equal(st.Proxies(), d.clusterProxies) {
				d.clusterProxies = st.Proxies()
				d.proxy.Set(d.proxySettings(d.live.Load()))
			}
			d.configMu.Unlock()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-tick.C:
			d.releaseConflictingPorts()
		}
	}
}

// proxiesAdapter are those of this node, for the API.
type proxiesAdapter struct{ d *Daemon }

// Status implements [api.Proxies].
func (p proxiesAdapter) Status() []proxy.Status { return p.d.proxy.Status() }

// OfFile implements [api.Proxies].
func (p proxiesAdapter) OfFile(of raftfsm.Proxy) bool {
	return slices.Contains(p.d.live.Load().Proxy.Services, of)
}

// Try implements [api.Proxies].
func (p proxiesAdapter) Try(ctx context.Context, wanted raftfsm.Proxy) error {
	s := proxy.Service(wanted)
	for _, here := range p.d.proxy.Status() {
		switch {
		case here.Service != s && wanted.Overlaps(raftfsm.Proxy(here.Service)) && p.OfFile(raftfsm.Proxy(here.Service)):
			return fmt.Errorf("port %s is used by a proxy in this node's configuration file, which routes to %s (%s)", here.At(), here.Name, here.To)
		case here.Service != s:
		case here.Fault != "":
			return errors.New(here.Fault)
		default:
			return nil // a line of the file says the same
		}
	}
	l, err := p.d.listenProxy(ctx, s)
	if err != nil {
		return err
	}
	return l.Close()
}

// proxySettings are those of the file, with the proxies of the whole cluster.
func (d *Daemon) proxySettings(c *conf.Config) proxy.Settings {
	s := setup.ProxySettings(c, d.certs)
	for _, p := range d.clusterProxies {
		s.Services = append(s.Services, proxy.Service(p))
	}
	return s
}
