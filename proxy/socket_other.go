//go:build !linux

package proxy

import "golang.org/x/sys/unix"

// peerClosed reports whether the peer of a socket has stopped sending and no unread data remains.
func peerClosed(fd uintptr) bool {
	n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK)
	return err == nil && n == 0
}

// unacknowledgedBytes returns 0, because there is no portable way to read a socket's send queue.
func unacknowledgedBytes(uintptr) int { return 0 }
