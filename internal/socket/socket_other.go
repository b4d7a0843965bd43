//go:build !linux

package socket

import (
	"errors"
	"syscall"
)

// Read reads the available bytes from a non-blocking socket. It returns EAGAIN if there are none,
// and 0 without an error at EOF.
func Read(fd uintptr, b []byte) (int, syscall.Errno) { return result(syscall.Read(int(fd), b)) }

// Write writes as many bytes as a non-blocking socket accepts, which may be fewer than len(b). It
// returns EAGAIN if the socket accepts none.
func Write(fd uintptr, b []byte) (int, syscall.Errno) { return result(syscall.Write(int(fd), b)) }

func result(n int, err error) (int, syscall.Errno) {
	e, _ := errors.AsType[syscall.Errno](err)
	return n, e
}
