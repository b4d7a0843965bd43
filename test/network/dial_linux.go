package network

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Dial opens a TCP connection to IP:PORT from the network namespace of a host. Partitions of that
// host affect the connection.
func Dial(ctx context.Context, name, addr string) (net.Conn, error) {
	host, err := os.Open("/run/netns/" + name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = host.Close() }()
	// A socket belongs to the namespace of the thread that creates it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer func() { _ = own.Close() }()
	if err := unix.Setns(int(host.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, fmt.Errorf("enter the network of %s: %w", name, err)
	}
	defer func() {
		if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(fmt.Sprintf("a thread cannot leave the network of %s: %v", name, err))
		}
	}()
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
