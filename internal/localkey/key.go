// Package localkey lets a gRPC client prove that it can read the data directory of a node.
//
// The node writes a new random key into that directory at each start, and reports the directory to
// clients on its own host. The client never sends the key. It sends a MAC of the two addresses of
// its TCP connection, which is valid on no other connection. A server that names another node's
// directory therefore learns nothing that it could replay.
package localkey

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

// File is the name of the key in the data directory. It is hidden, because it is not part of the
// node's state, and a directory with only hidden files counts as unused.
const File = ".local-key"

const (
	keySize = 32
	// dirHeader asks for the data directory in a request, and has the directory in the response.
	dirHeader = "sentineld-dir-bin"
	// proofHeader has the client's MAC.
	proofHeader = "sentineld-local-proof-bin"
)

// Key is the key of one run of a node. A nil Key accepts no proof.
type Key struct {
	dir    string
	secret [keySize]byte
}

// Create writes a new key into dir. The node must already listen on its gRPC port, so that no other
// process can receive a proof for the new key at that address.
func Create(dir string) (*Key, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	k, path := &Key{dir: dir}, filepath.Join(dir, File)
	_, _ = rand.Read(k.secret[:]) // Read never fails.
	err = atomicfile.Write(path, path+".tmp", func(w io.Writer) error {
		_, err := w.Write(k.secret[:])
		return err
	})
	if err != nil {
		return nil, err
	}
	return k, nil
}

var errNoKey = errors.New("the file is not a key")

// read loads the key in dir. A server has named dir, so the file may be a link or a pipe.
func read(dir string) (*Key, error) {
	f, err := os.OpenFile(filepath.Join(dir, File), os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() != keySize {
		return nil, errNoKey
	}
	k := &Key{dir: dir}
	_, err = io.ReadFull(f, k.secret[:])
	return k, err
}

// Announce adds the data directory to the response, if a client on this host has asked for it.
func (k *Key) Announce(ctx context.Context) {
	if _, local := incoming(ctx); k != nil && local && len(metadata.ValueFromIncomingContext(ctx, dirHeader)) > 0 {
		_ = grpc.SetHeader(ctx, metadata.Pairs(dirHeader, k.dir)) // Without it, the client sends no proof.
	}
}

// Verify reports whether the caller has proved that it can read the key.
func (k *Key) Verify(ctx context.Context) bool {
	c, local := incoming(ctx)
	proofs := metadata.ValueFromIncomingContext(ctx, proofHeader)
	return k != nil && local && len(proofs) == 1 && hmac.Equal([]byte(proofs[0]), k.proof(c))
}

func (k *Key) proof(c connection) []byte {
	mac := hmac.New(sha256.New, k.secret[:])
	_, _ = fmt.Fprintf(mac, "%s %s", c.client, c.server) // Writing to a hash never fails.
	return mac.Sum(nil)
}

// connection identifies a TCP connection.
type connection struct{ client, server netip.AddrPort }

// localConnection returns the connection between two addresses, and reports whether it stays on
// this host.
func localConnection(client, server net.Addr) (c connection, local bool) {
	c = connection{addrPort(client), addrPort(server)}
	from, to := c.client.Addr(), c.server.Addr()
	return c, from.IsValid() && (from == to || from.IsLoopback() && to.IsLoopback())
}

// incoming is [localConnection] for the call that a server handles.
func incoming(ctx context.Context) (c connection, local bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return c, false
	}
	return localConnection(p.Addr, p.LocalAddr)
}

// addrPort returns a TCP address in the form in which both ends see it, and otherwise the zero value.
func addrPort(a net.Addr) netip.AddrPort {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}
