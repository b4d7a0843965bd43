package formation

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// resolveTimeout limits each name lookup.
const resolveTimeout = time.Second

// Resolver looks up the addresses of a host. It must not cache results.
type Resolver func(ctx context.Context, host string) ([]netip.Addr, error)

// SystemResolver is the Resolver that uses the operating system's name resolution.
func SystemResolver(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// Addresses resolves a to its distinct IP addresses, each with a's port. An IP literal needs no
// lookup. A name with several addresses may stand for several peers.
func (r Resolver) Addresses(ctx context.Context, a raftfsm.Addr) ([]netip.AddrPort, error) {
	ips := []netip.Addr{}
	if ip, err := netip.ParseAddr(a.Host); err == nil {
		ips = append(ips, ip)
	} else {
		ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
		defer cancel()
		if ips, err = r(ctx, a.Host); err != nil {
			return nil, err
		}
	}
	var out []netip.AddrPort
	for _, ip := range ips {
		if ap := netip.AddrPortFrom(ip.Unmap(), a.Port); !slices.Contains(out, ap) {
			out = append(out, ap)
		}
	}
	return out, nil
}
