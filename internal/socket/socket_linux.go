package socket

import (
	"syscall"
	"unsafe"
)

// The sockets never block, so the runtime does not need to know about these system calls. Notifying
// it costs a third of an address lookup (measured: 16 us of CPU per request with it, 10 us
// without).

// Read reads the available bytes. It returns EAGAIN if there are none.
func Read(fd uintptr, b []byte) (int, syscall.Errno) {
	n, _, e := syscall.RawSyscall(
		syscall.SYS_READ,
		fd,
		uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)),
	) //nolint:gosec // the kernel writes into b
	return int(n), e
}

// Write writes as much as the socket accepts without blocking. It returns EAGAIN if that is
// nothing.
func Write(fd uintptr, b []byte) (int, syscall.Errno) {
	n, _, e := syscall.RawSyscall(
		syscall.SYS_WRITE,
		fd,
		uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)),
	) //nolint:gosec // the kernel reads from b
	return int(n), e
}
