// Package sockowner asks the kernel which user owns a TCP socket on this host. It needs Linux, but no privileges, and
// sees only the sockets of the caller's network namespace.
package sockowner

import (
	"errors"
	"net"
	"net/netip"
)

var errNoSocket = errors.New("no process on this host has that socket open")

// Peer returns the user ID of the other end of an open connection.
func Peer(conn net.Conn) (int, error) {
	peer, own := addrPort(conn.RemoteAddr()), addrPort(conn.LocalAddr())
	if !peer.IsValid() || !own.IsValid() {
		return 0, errNoSocket
	}
	return lookUp(peer, own)
}

// Listener returns the user ID of the socket that accepts the connections to an address.
func Listener(addr net.Addr) (int, error) {
	at := addrPort(addr)
	if !at.IsValid() {
		return 0, errNoSocket
	}
	return lookUp(at, netip.AddrPort{})
}

// addrPort returns a TCP address with IPv4 in its short form, and otherwise the zero value.
func addrPort(a net.Addr) netip.AddrPort {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap(), tcp.AddrPort().Port())
}
