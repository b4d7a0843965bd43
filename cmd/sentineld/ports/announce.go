package ports

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// routeTimeout is how long a start waits for a route to a peer and for a name server, and routeRetry how often it looks for them. A
	// failed start takes so long that a service manager which limits the rate of starts never gives up.
	routeTimeout    = 3 * time.Second
	routeRetryDelay = 250 * time.Millisecond
)

// AnnouncedHost returns the host that the node announces to other nodes and to clients.
func AnnouncedHost(ctx context.Context, c *conf.Config) (string, error) {
	return announcedHost(ctx, c, defaultLocalIP)
}

// announcedHost is the host that nodes and clients are given: the configured one, else the local address from which the first peer
// beyond loopback is reached, if it is listened on, else the first address that is, else, where no other machine is named, own's. It
// is never a wildcard. If none is found, the configuration is not at fault: at a boot, routes and name servers may come later.
func announcedHost(ctx context.Context, c *conf.Config, own func(context.Context) string) (string, error) {
	if c.AnnounceIP != "" {
		return c.AnnounceIP, nil
	}
	if !c.BindsBeyondLoopback() {
		return c.Bind[0].Host, nil
	}
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	remote := slices.DeleteFunc(slices.Clone(c.Peers), func(peer string) bool {
		a, err := raftfsm.ParseAddr(peer)
		return err == nil && a.IsLoopback()
	})
	if ip := localIPForPeers(ctx, remote); ip != "" && listensAt(c, ip) {
		return ip, nil
	}
	for _, b := range c.Bind {
		if b.Host != "*" && !b.Loopback() && net.ParseIP(b.Host) != nil && !net.ParseIP(b.Host).IsUnspecified() {
			return b.Host, nil
		}
	}
	if len(remote) == 0 {
		if ip := own(ctx); ip != "" {
			return ip, nil
		}
	}
	for len(remote) > 0 && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(routeRetryDelay):
		}
		if ip := localIPForPeers(ctx, remote); ip != "" {
			return ip, nil
		}
	}
	return "", errors.New("cannot determine the address to announce to other machines: no peer could be resolved, or there is no route to one; set announce-ip")
}

// listensAt reports whether the ports are bound on an address of this machine. A machine may have others, from which its packets leave.
func listensAt(c *conf.Config, ip string) bool {
	return slices.ContainsFunc(c.Bind, func(b conf.Bind) bool {
		bound := net.ParseIP(b.Host)
		return bound == nil || bound.IsUnspecified() || bound.Equal(net.ParseIP(ip))
	})
}

// localIPForPeers is the local address from which the first of the peers is reached; "" where none is.
func localIPForPeers(ctx context.Context, peers []string) string {
	for _, peer := range peers {
		if ip := localIP(ctx, peer); ip != "" {
			return ip
		}
	}
	return ""
}

// localIP is the address from which another machine is reached; "" where it is not, or not from outside. Connecting a UDP
// socket sends nothing: it only asks the kernel for the route.
func localIP(ctx context.Context, to string) string {
	conn, err := new(net.Dialer).DialContext(ctx, "udp", to)
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	if local := conn.LocalAddr().(*net.UDPAddr); !local.IP.IsLoopback() {
		return local.IP.String()
	}
	return ""
}

// defaultLocalIP is the machine's address on its default route, else the first of its addresses that others can reach; "" for
// none.
func defaultLocalIP(ctx context.Context) string {
	for _, documentation := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} { // RFC 5737, RFC 3849
		if ip := localIP(ctx, documentation); ip != "" {
			return ip
		}
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return ""
	}
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return ""
}
