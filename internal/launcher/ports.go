package launcher

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
)

// Ports come from blocks of 400 below the kernel's ephemeral range. A launcher reserves one block
// with a file lock, which the kernel releases if the process dies. Node i listens on offsets i,
// i+100, i+200 and i+300 of its block, like the daemon's defaults. Redis instances use the upper
// half of each hundred.
const (
	firstBlock = 20000
	blockSize  = 400
	blocks     = 30
	nodePorts  = 50
)

// portBlock is a range of ports that no other launcher of this user allocates from.
type portBlock struct {
	lock *os.File
	base int

	mu    sync.Mutex
	nodes int
	redis int
}

// reserveBlock reserves a block of ports with a file lock, so that no other launcher of this user
// allocates from it. It fails without waiting if all blocks are reserved. The caller must release
// the block.
func reserveBlock() (*portBlock, error) {
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("sentineld-ports-%d", os.Getuid()))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("reserve ports: %w", err)
	}
	start := rand.IntN(blocks)
	for i := range blocks {
		base := firstBlock + (start+i)%blocks*blockSize
		if base <= 26700 && base+blockSize > 26379 {
			continue // Leave the default ports of Redis Sentinel and sentineld free.
		}
		f, err := os.OpenFile(filepath.Join(dir, strconv.Itoa(base)), os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return nil, fmt.Errorf("reserve ports: %w", err)
		}
		if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			return &portBlock{lock: f, base: base}, nil
		}
		_ = f.Close()
	}
	return nil, fmt.Errorf("reserve ports: %w: all %d blocks starting at %d are in use", errNoPorts, blocks, firstBlock)
}

func (b *portBlock) release() { _ = b.lock.Close() }

// allocNodePorts allocates the four ports of a sentineld node, and returns the Sentinel protocol
// port. The gRPC, Raft and HTTP ports are 100, 200 and 300 above it. The ports are free now, but
// are not kept open.
func (b *portBlock) allocNodePorts() (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for ; b.nodes < nodePorts; b.nodes++ {
		p := b.base + b.nodes
		if isPortFree(p) && isPortFree(p+100) && isPortFree(p+200) && isPortFree(p+300) {
			b.nodes++
			return p, nil
		}
	}
	return 0, fmt.Errorf("port of a node: %w in %d to %d", errNoPorts, b.base, b.base+nodePorts-1)
}

// allocPort allocates one free port, for example for a Redis server, from the part of the block
// that nodes do not use. It never returns the same port twice, and does not keep the port open.
func (b *portBlock) allocPort() (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for ; b.redis < 4*nodePorts; b.redis++ {
		p := b.base + b.redis/nodePorts*100 + nodePorts + b.redis%nodePorts
		if isPortFree(p) {
			b.redis++
			return p, nil
		}
	}
	return 0, fmt.Errorf("port of a server: %w from %d to %d", errNoPorts, b.base, b.base+blockSize-1)
}

// isPortFree reports whether a port on 127.0.0.1 can be bound right now. It does not reserve the
// port.
func isPortFree(port int) bool {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp",
		net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return false
	}
	return l.Close() == nil
}
