package drain

import (
	"net/netip"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Host is the set of names and IP addresses of one machine.
type Host map[string]bool

// Has reports whether an instance is on the host.
func (h Host) Has(in raftfsm.Instance) bool {
	return h[normalizeHost(in.Addr.Host)] || in.IP != "" && h[normalizeHost(in.IP)]
}

func (Host) elsewhere() string { return "on another host" }

// normalizeHost returns the canonical spelling of a host name or IP address.
func normalizeHost(name string) string {
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(name, "."))
}

// Add adds a name or an IP address of the host.
func (h Host) Add(name string) { h[normalizeHost(name)] = true }
