package drain

import (
	"net/netip"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Host is a machine: every name and address that it is known by.
type Host map[string]bool

// Has reports whether an instance is on the host.
func (h Host) Has(in raftfsm.Instance) bool {
	return h[normalizeHost(in.Addr.Host)] || in.IP != "" && h[normalizeHost(in.IP)]
}

// normalizeHost returns a host name or address in one spelling.
func normalizeHost(name string) string {
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(name, "."))
}

// Add adds a name or an IP address of the host.
func (h Host) Add(name string) { h[normalizeHost(name)] = true }
