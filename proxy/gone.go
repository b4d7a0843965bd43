package proxy

import (
	"net"
	"time"
)

// halfCloseWindow is after what time a client that has ended what it sends is taken for gone, where its instance was not there at once: it has given up, and
// what it has sent must not be carried out later.
const halfCloseWindow = 200 * time.Millisecond

// watchDisconnect calls gone when a client closes its connection, or ends what it sends, before stop is called. Nothing is read from the connection. Only of
// TCP can it be told.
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

// hasDisconnected reports whether a client has closed its connection, or ended what it sends.
func hasDisconnected(client net.Conn) bool {
	tcp, ok := underlyingConn(client).(*net.TCPConn)
	if !ok {
		return false
	}
	conn, err := tcp.SyscallConn()
	left := false
	return err == nil && (conn.Control(func(fd uintptr) { left = peerClosed(fd) }) != nil || left)
}
