package proxy

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
)

// encodeCommands returns the RESP encoding of commands whose arguments are separated by spaces.
func encodeCommands(commands ...string) string {
	var out strings.Builder
	for _, command := range commands {
		args := strings.Split(command, " ")
		fmt.Fprintf(&out, "*%d\r\n", len(args))
		for _, arg := range args {
			fmt.Fprintf(&out, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	return out.String()
}

// peerAt is a connection that only has a remote address.
type peerAt struct {
	net.Conn
	addr string
}

func (p peerAt) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(p.addr))
}

// forwardedCommands returns the bytes that the server receives if the proxy reads the given chunks.
func forwardedCommands(client, server string, chunks ...string) string {
	var out strings.Builder
	inHandshake := true
	for _, chunk := range chunks {
		data := []byte(chunk)
		if inHandshake {
			data, inHandshake = announceReplica(data, peerAt{addr: client}, peerAt{addr: server})
		}
		out.Write(data)
	}
	return out.String()
}

func TestReplicaHandshakeGetsTheClientAddress(t *testing.T) {
	const port, announced = "REPLCONF listening-port 6379", "REPLCONF ip-address 10.2.0.1 listening-port 6379"
	c := encodeCommands
	for name, tt := range map[string]struct {
		chunks []string
		want   string
	}{
		"one command at a time": {[]string{c("PING"), c("AUTH u p"), c(port)}, c("PING", "AUTH u p", announced)},
		"pipeline": {
			[]string{c("PING"), c("AUTH p", port, "REPLCONF ip-address r2", "REPLCONF capa eof")},
			c("PING", "AUTH p", announced, "REPLCONF ip-address r2", "REPLCONF capa eof"),
		},
		"RDB channel": {
			[]string{c("replconf rdb-channel 1 listening-port 6379")},
			c("REPLCONF ip-address 10.2.0.1 rdb-channel 1 listening-port 6379"),
		},
	} {
		if got := forwardedCommands("10.2.0.1:50000", one, tt.chunks...); got != tt.want {
			t.Errorf("%s: got %q; want %q", name, got, tt.want)
		}
	}
	for _, tt := range []struct{ client, server, want string }{
		{"[::ffff:10.2.0.1]:50000", one, announced},
		{"[fe80::1%eth0]:50000", one, "REPLCONF ip-address fe80::1 listening-port 6379"},
		{"127.0.0.4:50000", "127.0.0.2:6379", "REPLCONF ip-address 127.0.0.4 listening-port 6379"},
		{"127.0.0.1:50000", one, port},
	} {
		if got := forwardedCommands(tt.client, tt.server, c(port)); got != c(tt.want) {
			t.Errorf("from %s to %s: got %q; want %q", tt.client, tt.server, got, c(tt.want))
		}
	}
}

// TestOtherCommandsAreUnchanged splits each stream at every byte. Some contain a handshake as a value.
func TestOtherCommandsAreUnchanged(t *testing.T) {
	c := encodeCommands
	handshake := c("REPLCONF listening-port 6379")
	for _, stream := range []string{
		c("SET k " + handshake),
		c("PING "+handshake, "AUTH "+handshake),
		c("GET k") + handshake,
		c("REPLCONF ip-address r2") + handshake,
		c("AUTH p", "REPLCONF capa eof", "REPLCONF rdb-only 1", "SYNC"), // redis-cli --rdb
		c("REPLCONF capa listening-port"),
		"PING\r\n" + handshake,
		"*0\r\n*-1\r\n",
		"*2\r\n$4\r\nPING\r\n$9223372036854775807\r\n" + handshake,
		"\x16\x03\x01\x02\x00" + handshake, // TLS
	} {
		for i := range len(stream) {
			if got := forwardedCommands("10.2.0.1:50000", one, stream[:i], stream[i:]); got != stream {
				t.Fatalf("split at %d: got %q; want %q", i, got, stream)
			}
		}
	}
}
