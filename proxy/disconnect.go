package proxy

import (
	"net"
	"time"
)

// halfCloseWindow is how quickly the proxy must reach an instance for a half-closed client to still
// be served. After that, the client is assumed to have given up, and its commands must not be
// executed late.
const halfCloseWindow = 200 * time.Millisecond

// watchDisconnect calls gone, from another goroutine, if the client closes or half-closes its
// connection before stop is called. It reads no data, and works only for TCP connections. The
// caller must call stop before reading from client; stop clears the read deadline.
func watchDisconnect(client net.Conn, gone func()) (stop func()) {
	tcp, ok := underlyingConn(client).(*net.TCPConn)
	if !ok {
		return func() {}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if conn, err := tcp.SyscallConn(); err == nil && conn.Read(peerClosed) == nil {
			gone()
		}
	}()
	return func() {
		_ = tcp.SetReadDeadline(time.Unix(1, 0))
		<-ended
		_ = tcp.SetReadDeadline(time.Time{})
	}
}

// hasDisconnected reports whether a client has closed or half-closed its connection. It does not
// block or consume data, and returns false for connections other than TCP.
func hasDisconnected(client net.Conn) bool {
	tcp, ok := underlyingConn(client).(*net.TCPConn)
	if !ok {
		return false
	}
	conn, err := tcp.SyscallConn()
	left := false
	return err == nil && (conn.Control(func(fd uintptr) { left = peerClosed(fd) }) != nil || left)
}
