package proxy

import "golang.org/x/sys/unix"

// peerClosed reports whether the peer of a socket has stopped sending, even if unread data remains.
func peerClosed(fd uintptr) bool {
	p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}} //nolint:gosec // descriptors are small
	n, err := unix.Poll(p, 0)
	return err == nil && n > 0 && p[0].Revents != 0
}

// unacknowledgedBytes returns the length of a socket's send queue.
func unacknowledgedBytes(fd uintptr) int {
	n, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) //nolint:gosec // descriptors are small
	return n
}
