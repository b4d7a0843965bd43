package raftfsm

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// These are the targets of a proxy, as configuration files and commands spell them.
const (
	ProxyMaster           = "master"
	ProxyReplicas         = "replicas"
	ProxyReplicasOrMaster = "replicas master"
)

// Proxy is a port that routes connections to the named master or to its replicas.
type Proxy struct {
	Name string
	// Host is the address to listen on. If it is empty, the node's own listen addresses are used.
	Host string
	Port int
	// To is ProxyMaster, ProxyReplicas or ProxyReplicasOrMaster.
	To string
}

// maxProxies limits how many proxy ports the cluster makes every node open.
const maxProxies = 10_000

// ListenAddr returns HOST:PORT, or only the port if Host is empty.
func (p Proxy) ListenAddr() string {
	if p.Host == "" {
		return strconv.Itoa(p.Port)
	}
	return net.JoinHostPort(p.Host, strconv.Itoa(p.Port))
}

// String returns the proxy in the syntax of the configuration file.
func (p Proxy) String() string { return p.Name + " " + p.ListenAddr() + " " + p.To }

// Overlaps reports whether two proxies need the same port on the same address.
func (p Proxy) Overlaps(other Proxy) bool {
	return p.Port == other.Port && (p.Host == other.Host || p.Host == "" || other.Host == "")
}

// Proxies returns the cluster-wide proxies, sorted by port. The caller must not modify the slice.
func (s *State) Proxies() []Proxy { return s.proxies }

// setProxy adds a cluster-wide proxy, or removes it if the command has no target. It never replaces
// a proxy: it refuses one that overlaps a different proxy, or whose master is unknown.
func (d *draft) setProxy(c *raftlogv1.SetProxy) applyStatus {
	p := proxyOf(c)
	if p.To == "" {
		return d.removeProxy(p)
	}
	if p.Port < 1 || p.Port > 65535 ||
		!slices.Contains([]string{ProxyMaster, ProxyReplicas, ProxyReplicasOrMaster}, p.To) {
		return refuse(InvalidArgument,
			"a proxy needs a port (1 to 65535) and a target: master, replicas, or replicas master")
	}
	if _, known := d.s.Master(p.Name); !known {
		return refuse(NotFound, "no master named %s", p.Name)
	}
	for _, other := range d.s.proxies {
		if other == p {
			return accept()
		}
		if other.Overlaps(p) {
			return refuse(AddressTaken,
				"port %s already routes to %s (%s): remove that proxy first, or choose another port",
				other.ListenAddr(), other.Name, other.To)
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

// removeProxy removes the proxy at p's host and port, but only if it routes to the same master name.
// Another proxy may have taken the port since the proposer read the state.
func (d *draft) removeProxy(p Proxy) applyStatus {
	i, known := slices.BinarySearchFunc(d.s.proxies, p, compareProxies)
	if !known || d.s.proxies[i].Name != p.Name {
		return accept()
	}
	d.s.proxies, d.changed = slices.Delete(slices.Clone(d.s.proxies), i, i+1), true
	d.s.forgetLegacyProxy(p)
	d.emit(Event{Kind: EventConfigure, Detail: "proxy " + p.Name + " " + p.ListenAddr() + " removed"})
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

// isProxyAnnouncement reports whether v is a valid value of the option announce-proxy.
func isProxyAnnouncement(v string) bool {
	_, err := ParseAddr(v)
	return err == nil || slices.Contains(yesNo, v)
}
