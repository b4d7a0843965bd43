// Package hostmatch decides whether an instance is on the host that an operator has named.
package hostmatch

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// resolveTimeout limits the DNS lookup of a host name.
const resolveTimeout = time.Second

// Lookup returns the IP addresses of a host name.
type Lookup = func(ctx context.Context, host string) ([]string, error)

// Host is the set of names and IP addresses of one machine.
type Host map[string]bool

// Resolve returns the host with the given name and the IP addresses that the name resolves to. A failed lookup is
// not an error, because instances can still match by name.
func Resolve(ctx context.Context, name string, lookup Lookup) (Host, error) {
	if _, err := raftfsm.NewAddr(name, 1); err != nil {
		return nil,
			apierror.Invalid("host: %s: expected an IP address or a host name, without a port", apierror.Echo(name))
	}
	h := Host{normalize(name): true}
	if a := (raftfsm.Addr{Host: name, Port: 1}); a.IsHostname() {
		ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
		defer cancel()
		found, _ := lookup(ctx, name)
		for _, ip := range found {
			h[normalize(ip)] = true
		}
	}
	return h, nil
}

// Has reports whether an instance is on the host. name is the host in its address, and ip is the committed IP
// address of that name, or "".
func (h Host) Has(name, ip string) bool { return h[normalize(name)] || ip != "" && h[normalize(ip)] }

// normalize returns the canonical spelling of a host name or IP address.
func normalize(name string) string {
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(name, "."))
}
