package proxy

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
)

// maxHandshakeArgs is more than the number of arguments of any command in a replica's handshake.
const maxHandshakeArgs = 32

// announceReplica returns the bytes to forward for the first reads from a client. If the client is a
// replica, it adds the client's IP address to the handshake. The server would otherwise list the replica
// under the proxy's IP address, where there is no instance, or a different one. If mayFollow is true,
// the next read must be passed to announceReplica too.
func announceReplica(data []byte, client, server net.Conn) (forwarded []byte, mayFollow bool) {
	// Parse in a separate goroutine. The caller would keep the larger stack while the client is connected.
	var parsing sync.WaitGroup
	var at handshakePosition
	parsing.Go(func() { at, mayFollow = findListeningPort(data) })
	parsing.Wait()
	if at.args == 0 {
		return data, mayFollow
	}
	if ip, ok := announcedIP(client.RemoteAddr(), server.RemoteAddr()); ok {
		return at.insertIP(data, ip), false
	}
	return data, false
}

// announcedIP returns the IP address under which the server should list a replica. It returns false
// for a loopback client of a remote server, because the proxy's address is then the right one.
func announcedIP(client, server net.Addr) (netip.Addr, bool) {
	from, err := netip.ParseAddrPort(client.String())
	if err != nil {
		return netip.Addr{}, false
	}
	to, _ := netip.ParseAddrPort(server.String())
	return from.Addr().Unmap().WithZone(""), !from.Addr().IsLoopback() || to.Addr().IsLoopback()
}

// handshakePosition locates the REPLCONF command with the option listening-port in a client's bytes.
type handshakePosition struct {
	// start is the offset of the command, and options is the offset of its first option.
	start, options int
	// args counts the arguments, including the command's name. It is 0 if there is no such command.
	args int
}

// insertIP returns a copy of data in which the command has the option ip-address. The server still
// sends one reply. The option comes first, so the replica's own replica-announce-ip overrides it.
func (at handshakePosition) insertIP(data []byte, ip netip.Addr) []byte {
	host := ip.String()
	return fmt.Appendf(nil, "%s*%d\r\n$8\r\nREPLCONF\r\n$10\r\nip-address\r\n$%d\r\n%s\r\n%s",
		data[:at.start], at.args+2, len(host), host, data[at.options:])
}

// findListeningPort searches data, which must begin with a command, for REPLCONF listening-port. A
// replica sends only PING and AUTH before it. mayFollow is true if data consists of those commands.
//
// Anything else ends the search for the connection, including an incomplete command. So the search
// never delays bytes, and never mistakes a value for a command.
func findListeningPort(data []byte) (at handshakePosition, mayFollow bool) {
	for rest := data; len(rest) > 0; {
		start := len(data) - len(rest)
		args, afterHeader, ok := cutLength(rest, '*')
		if !ok || args == 0 || args > maxHandshakeArgs {
			return handshakePosition{}, false
		}
		name, options, ok := cutBulk(afterHeader)
		isReplconf := bytes.EqualFold(name, []byte("REPLCONF"))
		if !ok || !isReplconf && !bytes.EqualFold(name, []byte("PING")) && !bytes.EqualFold(name, []byte("AUTH")) {
			return handshakePosition{}, false
		}
		rest = options
		for i := 1; i < args; i++ {
			var arg []byte
			if arg, rest, ok = cutBulk(rest); !ok {
				return handshakePosition{}, false
			}
			if isOption := i%2 == 1; isReplconf && isOption && bytes.EqualFold(arg, []byte("listening-port")) {
				return handshakePosition{start: start, options: len(data) - len(options), args: args}, false
			}
		}
		if isReplconf {
			return handshakePosition{}, false
		}
	}
	return handshakePosition{}, true
}

// cutLength removes the header of a RESP array or bulk string, and returns the length in it.
func cutLength(data []byte, kind byte) (n int, rest []byte, ok bool) {
	if len(data) == 0 || data[0] != kind {
		return 0, nil, false
	}
	digits, rest, found := bytes.Cut(data[1:], []byte("\r\n"))
	n, err := strconv.Atoi(string(digits))
	return n, rest, found && err == nil && n >= 0
}

// cutBulk removes a complete RESP bulk string, and returns its content.
func cutBulk(data []byte) (content, rest []byte, ok bool) {
	n, rest, ok := cutLength(data, '$')
	if !ok || n > len(rest) {
		return nil, nil, false
	}
	content = rest[:n]
	rest, ok = bytes.CutPrefix(rest[n:], []byte("\r\n"))
	return content, rest, ok
}
