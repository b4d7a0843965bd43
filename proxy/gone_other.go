//go:build !linux

package proxy

import "golang.org/x/sys/unix"

// peerClosed reports whether the peer of a socket has ended what it sends, and nothing is left to be read.
func peerClosed(fd uintptr) bool {
	n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK)
	return err == nil && n == 0
}
