package ports

import (
	"net"

	"github.com/raftsentinel/raftsentinel/internal/socket"
)

// directListener accepts connections that read and write through package socket, as the Sentinel
// protocol server does on its plaintext port. Their reads must not overlap, and neither must their
// writes. A TLS connection on top of them guarantees that.
type directListener struct{ net.Listener }

func (l directListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return socket.Direct(c), nil
}
