package socket

import (
	"syscall"
	"unsafe"
)

// The sockets never block, so the Go runtime does not need to know about these system calls.
// Notifying the runtime costs a third of an address lookup (measured: 16 us of CPU per request with
// the notification, 10 us without).

// Read reads the available bytes from a non-blocking socket. It returns EAGAIN if there are none,
// and 0 without an error at EOF. The count is -1 after an error.
func Read(fd uintptr, b []byte) (int, syscall.Errno) {
	n, _, e := syscall.RawSyscall(
		syscall.SYS_READ,
		fd,
		uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)),
	) //nolint:gosec // the kernel writes into b
	return int(n), e
}

// Write writes as many bytes as a non-blocking socket accepts, which may be fewer than len(b). It
// returns EAGAIN if the socket accepts none. The count is -1 after an error.
func Write(fd uintptr, b []byte) (int, syscall.Errno) {
	n, _, e := syscall.RawSyscall(
		syscall.SYS_WRITE,
		fd,
		uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)),
	) //nolint:gosec // the kernel reads from b
	return int(n), e
}
