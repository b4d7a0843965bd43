//go:build !linux

package socket

import (
	"errors"
	"syscall"
)

// Read reads the available bytes. It returns EAGAIN if there are none.
func Read(fd uintptr, b []byte) (int, syscall.Errno) { return result(syscall.Read(int(fd), b)) }

// Write writes as much as the socket accepts without blocking. It returns EAGAIN if that is
// nothing.
func Write(fd uintptr, b []byte) (int, syscall.Errno) { return result(syscall.Write(int(fd), b)) }

func result(n int, err error) (int, syscall.Errno) {
	e, _ := errors.AsType[syscall.Errno](err)
	return n, e
}
