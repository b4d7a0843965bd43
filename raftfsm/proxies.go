package raftfsm

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// Whom a proxy leads to, as files and commands spell it.
const (
	ProxyMaster           = "master"
	ProxyReplicas         = "replicas"
	ProxyReplicasOrMaster = "replicas master"
)

// Proxy is a port that leads to the master of a name, or to its replicas.
type Proxy struct {
	Name string
	// Host is an address to listen on; "" for those that a node listens on.
	Host string
	Port int
	// To is ProxyMaster, ProxyReplicas or ProxyReplicasOrMaster.
	To string
}

// maxProxies bounds how many ports the cluster has every node open.
const maxProxies = 10_000

// At is HOST:PORT, or the port alone.
func (p Proxy) At() string {
	if p.Host == "" {
		return strconv.Itoa(p.Port)
	}
	return net.JoinHostPort(p.Host, strconv.Itoa(p.Port))
}

// String returns the proxy as a line of a file has it.
func (p Proxy) String() string { return p.Name + " " + p.At() + " " + p.To }

// Overlaps reports whether two proxies cannot both have their ports.
func (p Proxy) Overlaps(other Proxy) bool {
	return p.Port == other.Port && (p.Host == other.Host || p.Host == "" || other.Host == "")
}

// Proxies returns those of every node, in the order of their ports. The slice is the state's own.
func (s *State) Proxies() []Proxy { return s.proxies }

func (d *draft) setProxy(c *raftlogv1.SetProxy) applyStatus {
	p := proxyOf(c)
	if p.To == "" {
		return d.closeProxy(p)
	}
	if p.Port < 1 || p.Port > 65535 || !slices.Contains([]string{ProxyMaster, ProxyReplicas, ProxyReplicasOrMaster}, p.To) {
		return refuse(InvalidArgument, "a proxy needs a port (1 to 65535) and a target: master, replicas, or replicas master")
	}
	if _, known := d.s.Master(p.Name); !known {
		return refuse(NotFound, "no master named %s", p.Name)
	}
	for _, other := range d.s.proxies {
		if other == p {
			return accept()
		}
		if other.Overlaps(p) {
			return refuse(AddressTaken, "port %s already routes to %s (%s): remove that proxy first, or choose another port", other.At(), other.Name, other.To)
		}
	}
	if len(d.s.proxies) >= maxProxies {
		return refuse(TooMany, "the limit of %d proxies has been reached: remove one first", maxProxies)
	}
	i, _ := slices.BinarySearchFunc(d.s.proxies, p, compareProxies)
	d.s.proxies, d.changed = slices.Insert(slices.Clone(d.s.proxies), i, p), true
	d.emit(Event{Kind: EventConfigure, Detail: "proxy " + p.String()})
	return accept()
}

// closeProxy closes the port of a proxy, if it leads to that name: another one may have taken the port since its caller looked.
func (d *draft) closeProxy(p Proxy) applyStatus {
	i, known := slices.BinarySearchFunc(d.s.proxies, p, compareProxies)
	if !known || d.s.proxies[i].Name != p.Name {
		return accept()
	}
	d.s.proxies, d.changed = slices.Delete(slices.Clone(d.s.proxies), i, i+1), true
	d.emit(Event{Kind: EventConfigure, Detail: "proxy " + p.Name + " " + p.At() + " removed"})
	return accept()
}

func compareProxies(a, b Proxy) int {
	return cmp.Or(cmp.Compare(a.Port, b.Port), strings.Compare(a.Host, b.Host))
}

func proxyOf(r *raftlogv1.SetProxy) Proxy {
	return Proxy{Name: r.GetName(), Host: r.GetHost(), Port: int(r.GetPort()), To: r.GetTo()}
}

// Command returns the log command that opens the port of a proxy.
func (p Proxy) Command() *raftlogv1.SetProxy {
	return &raftlogv1.SetProxy{Name: p.Name, Host: p.Host, Port: uint32(p.Port), To: p.To}
}
