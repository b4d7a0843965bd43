//go:build !linux

package socket

import (
	"errors"
	"syscall"
)

// Read takes what has arrived; EAGAIN where that is nothing.
func Read(fd uintptr, b []byte) (int, syscall.Errno) { return result(syscall.Read(int(fd), b)) }

// Write sends as much as the socket takes at once; EAGAIN where that is nothing.
func Write(fd uintptr, b []byte) (int, syscall.Errno) { return result(syscall.Write(int(fd), b)) }

func result(n int, err error) (int, syscall.Errno) {
	e, _ := errors.AsType[syscall.Errno](err)
	return n, e
}
