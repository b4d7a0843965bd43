package proxy

import (
	"crypto/tls"
	"net"
	"net/netip"
	"strconv"
	"time"
)

// Role selects the instances that a service routes to.
type Role = string

// The roles, spelled as in the proxy directive.
const (
	// Master routes to the current master.
	Master Role = "master"
	// Replicas routes to the healthy replicas. Clients wait while there is none.
	Replicas Role = "replicas"
	// ReplicasOrMaster routes to the healthy replicas, or to the master if there is none. A master in
	// the proxy's own zone is preferred to replicas in other zones.
	ReplicasOrMaster Role = "replicas master"
)

// Service is one port of the proxy.
type Service struct {
	// Name is the master name.
	Name string
	// Host is the address to listen on. If it is empty, the bind addresses are used.
	Host string
	Port int
	To   Role
}

// Address returns the listen address as HOST:PORT, or only the port if Host is empty.
func (s Service) Address() string {
	if s.Host == "" {
		return strconv.Itoa(s.Port)
	}
	return net.JoinHostPort(s.Host, strconv.Itoa(s.Port))
}

// Settings can be changed while the proxy runs. Wait, Allow and TLS apply to new connections.
type Settings struct {
	Services []Service
	// Wait is how long a client waits for an instance to become available.
	Wait time.Duration
	// Grace is how long connections keep working after their service has stopped. They are then drained.
	Grace time.Duration
	// Allow lists the networks that clients may connect from. If it is empty, all are allowed, except
	// as described for [Options.IsLocalOnly].
	Allow []netip.Prefix
	// BindsLoopbackOnly is set if all bind addresses are loopback addresses.
	BindsLoopbackOnly bool
	// TLS, if not nil, makes the proxy terminate TLS for its clients.
	TLS *tls.Config
}

// allows reports whether the client's IP address is in one of the networks of the allowlist. An
// empty allowlist admits every client.
func (s *Settings) allows(client net.Addr) bool {
	if len(s.Allow) == 0 {
		return true
	}
	at, err := netip.ParseAddrPort(client.String())
	if err != nil {
		return false
	}
	ip := at.Addr().Unmap().WithZone("")
	for _, network := range s.Allow {
		if network.Contains(ip) {
			return true
		}
	}
	return false
}
