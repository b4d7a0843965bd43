package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentineld/ports"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/proxysource"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/setup"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// portCheckInterval is how often the open proxy ports are checked for conflicts.
const portCheckInterval = time.Second

// newProxy sets d.proxy and d.proxySource, without starting them. The proxy serves both the
// configuration file's and the cluster's proxy ports.
func (d *Daemon) newProxy(dialer *redisconn.Dialer) (err error) {
	d.proxySource = proxysource.NewLocal(d.node, d.observations(), d.fleet.Changed, d.live.Load)
	masters := masterDialer{d, dialer}
	d.proxy, err = proxy.New(proxy.Options{
		Source: d.proxySource, Listen: d.listenAndAnnounce, Dial: setup.ProxyDialer(d.dialInstance, d.certs),
		DialBarrier: masters.dialBarrier, DialInspector: masters.dialInspector, Confirm: d.proxySource.Confirm,
		IsLocalOnly: masters.isLocalOnly, IsExempt: d.isExemptProxy,
		Limit: d.fds.ProxyClients, Log: d.log,
	}, d.proxySettings(d.config))
	return err
}

// isExemptProxy implements [proxy.Options.IsExempt].
func (d *Daemon) isExemptProxy(s proxy.Service) bool {
	p := raftfsm.Proxy(s)
	fromFile := slices.Contains(d.live.Load().Proxy.Services, p)
	if fromFile && !slices.Contains(d.initialProxies, p) {
		return false
	}
	return d.node.State().IsLegacyProxy(p, fromFile)
}

// recordInitialProxies records the proxies of the configuration file once the node can no longer be rolled back. Until
// then, an older release may still add more.
func (d *Daemon) recordInitialProxies(ctx context.Context) error {
	if !d.awaitState(ctx, (*raftfsm.State).HasClosedDefaults) {
		return nil
	}
	if err := ports.RecordInitialProxies(d.config.Dir, d.initialProxies); err != nil {
		d.log.Warn("cannot record which proxies are older than the upgrade", "error", err)
	}
	return nil
}

// masterDialer opens the connections on which a node's proxy sends commands of its own.
type masterDialer struct {
	daemon *Daemon
	dialer *redisconn.Dialer
}

// target returns the credentials and options of the named group, for the given master.
func (m masterDialer) target(name string, master proxy.Backend) (redisconn.Target, error) {
	group, ok := m.daemon.node.State().Master(name)
	if !ok || group.Address.String() != master.Addr {
		return redisconn.Target{}, fmt.Errorf("%s is no longer the master", master.Addr)
	}
	return redisconn.TargetOf(group, group.Address), nil
}

// dialBarrier implements [proxy.Options.DialBarrier].
func (m masterDialer) dialBarrier(
	ctx context.Context,
	name string,
	master proxy.Backend,
	version uint64,
) (proxy.BarrierConn, error) {
	target, err := m.target(name, master)
	if err != nil {
		return nil, err
	}
	conn, err := m.dialer.DialBarrier(ctx, target, version, m.daemon.config.NodeID)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// dialInspector implements [proxy.Options.DialInspector].
func (m masterDialer) dialInspector(ctx context.Context, name string, master proxy.Backend) (proxy.Inspector, error) {
	target, err := m.target(name, master)
	if err != nil {
		return nil, err
	}
	conn, err := m.dialer.Dial(ctx, target, redisconn.InspectorName(m.daemon.config.NodeID))
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// isLocalOnly implements [proxy.Options.IsLocalOnly].
func (m masterDialer) isLocalOnly(ctx context.Context, name string, instance proxy.Backend) (bool, error) {
	group, ok := m.daemon.node.State().Master(name)
	if !ok {
		return false, fmt.Errorf("no master named %s", name)
	}
	addr, err := raftfsm.ParseAddr(instance.Addr)
	if err != nil {
		return false, err
	}
	return m.dialer.IsLocalOnly(ctx, redisconn.TargetOf(group, addr))
}

// syncClusterProxies applies changes to the cluster-wide proxies until ctx is done. It also
// periodically releases proxy ports that have come into conflict.
func (d *Daemon) syncClusterProxies(ctx context.Context) error {
	tick := time.NewTicker(portCheckInterval)
	defer tick.Stop()
	for {
		changed := d.node.Changed()
		// Local fails if the state is missing or outdated, or if the node was removed.
		if st, _, err := d.node.Local(); err == nil {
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

// proxiesAdapter exposes this node's proxies to the API.
type proxiesAdapter struct{ d *Daemon }

// Status implements [api.Proxies].
func (p proxiesAdapter) Status() []proxy.Status { return p.d.proxy.Status() }

// IsFromFile implements [api.Proxies].
func (p proxiesAdapter) IsFromFile(of raftfsm.Proxy) bool {
	return slices.Contains(p.d.live.Load().Proxy.Services, of)
}

// CheckPort implements [api.Proxies]. It returns an error if this node could not serve the proxy.
// If the proxy already exists here, the result is its current listen error. Otherwise CheckPort
// tests the port by briefly opening it.
func (p proxiesAdapter) CheckPort(ctx context.Context, wanted raftfsm.Proxy) error {
	s := proxy.Service(wanted)
	for _, here := range p.d.proxy.Status() {
		switch {
		case here.Service != s && wanted.Overlaps(raftfsm.Proxy(here.Service)) &&
			p.IsFromFile(raftfsm.Proxy(here.Service)):
			return fmt.Errorf("port %s is used by a proxy in this node's configuration file, which routes to %s (%s)",
				here.Address(), here.Name, here.To)
		case here.Service != s:
		case here.ListenError != "":
			return errors.New(here.ListenError)
		default:
			return nil // this proxy is already listening
		}
	}
	l, err := p.d.listenProxy(ctx, s)
	if err != nil {
		return err
	}
	return l.Close()
}

// proxySettings returns the proxy settings of c, with the cluster-wide proxies added. While the
// node runs, the caller must hold configMu.
func (d *Daemon) proxySettings(c *config.Config) proxy.Settings {
	s := setup.ProxySettings(c, d.certs)
	for _, p := range d.clusterProxies {
		s.Services = append(s.Services, proxy.Service(p))
	}
	return s
}
