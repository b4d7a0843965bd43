package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// openProxy opens the port of a proxy, unless that is another's: a Redis that is being restarted must find its port free.
func (d *Daemon) openProxy(ctx context.Context, s proxy.Service) (net.Listener, error) {
	st, err := d.known(ctx)
	if err != nil {
		return nil, fmt.Errorf("this node cannot check yet whether port %s is reserved: %w", s.At(), err)
	}
	if err := d.portConflict(st, s); err != nil {
		return nil, err
	}
	return proxyPorts{d.options.Listen, d.config}.open(ctx, s)
}

// portConflict says whose port it is that a proxy wants, where it is another's. A Redis may listen on every address of its host, so that the proxy's own does not
// matter.
func (d *Daemon) portConflict(st *raftfsm.State, s proxy.Service) error {
	for _, other := range st.Proxies() {
		if p := raftfsm.Proxy(s); p != other && p.Overlaps(other) {
			return fmt.Errorf("port %s is used by a cluster-wide proxy, which routes to %s (%s)", s.At(), other.Name, other.To)
		}
	}
	own, _ := net.InterfaceAddrs()
	taken := func(at raftfsm.Addr, ip, master string) error {
		if int(at.Port) != s.Port || !mayBeHere(ip, own) {
			return nil
		}
		return fmt.Errorf("port %s belongs to Redis instance %s of %s; choose a different port for the proxy", s.At(), at, master)
	}
	for m := range st.Masters() {
		for _, in := range m.Instances {
			if err := taken(in.Addr, cmp.Or(in.IP, in.Addr.Host), m.Name); err != nil {
				return err
			}
		}
	}
	for _, seed := range d.live.Load().Seeds {
		_, watched := st.Master(seed.Name)
		if _, removed := st.Tombstone(seed.Name); watched || removed {
			continue // at its present address, or not at all
		}
		if err := taken(seed.Address, seed.Address.Host, seed.Name); err != nil {
			return err
		}
	}
	return nil
}

// mayBeHere reports whether a host is this machine, whose addresses are given. A name may be, as long as no IP address is known for it.
func mayBeHere(host string, own []net.Addr) bool {
	ip := net.ParseIP(host)
	return ip == nil || ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}

// known waits for the state of a node that has just started.
func (d *Daemon) known(ctx context.Context) (*raftfsm.State, error) {
	for {
		changed := d.node.Changed()
		st, _, err := d.node.Local()
		if err == nil {
			return st, nil
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-changed:
		case <-time.After(stateRetry): // that it is known is no change of the state
		}
	}
}

// releasePorts closes the ports of proxies that the cluster knows as another's by now.
func (d *Daemon) releasePorts() {
	st, _, err := d.node.Local()
	if err != nil {
		return
	}
	for _, s := range d.proxy.Status() {
		if s.Fault == "" && d.portConflict(st, s.Service) != nil {
			d.proxy.Reopen(s.Service)
		}
	}
}

// proxyPorts opens the ports of proxies.
type proxyPorts struct {
	listen func(ctx context.Context, network, address string) (net.Listener, error)
	config *conf.Config
}

func (p proxyPorts) open(ctx context.Context, s proxy.Service) (net.Listener, error) {
	c := *p.config
	if s.Host != "" {
		c.Bind = []conf.Bind{{Host: s.Host}}
	}
	l, err := listen(ctx, p.listen, &c, "proxy "+s.Name, s.Port)
	dns, unresolved := errors.AsType[*net.DNSError](err)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("port %s is in use (find the process with ss -ltnp); free it, or choose a different port for the proxy", s.At())
	case errors.Is(err, syscall.EADDRNOTAVAIL) && s.Host != "":
		return nil, fmt.Errorf("%s is not an address of this machine; specify only the port to listen on the bind addresses", s.Host)
	case unresolved && s.Host != "":
		return nil, fmt.Errorf("port %s cannot be opened: %w", s.At(), dns)
	}
	return l, err
}
