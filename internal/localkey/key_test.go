package localkey

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

func TestProofIsValidOnlyOnItsConnectionAndUntilARestart(t *testing.T) {
	dir := t.TempDir()
	node, err := Create(dir)
	if err != nil {
		t.Fatal(err)
	}
	copied, err := read(dir)
	if err != nil {
		t.Fatal(err)
	}
	restarted, err := Create(dir)
	if err != nil {
		t.Fatal(err)
	}
	between := func(client, server string) connection {
		return connection{netip.MustParseAddrPort(client), netip.MustParseAddrPort(server)}
	}
	own, remote := between("127.0.0.1:1000", "127.0.0.1:26479"), between("192.0.2.2:1000", "192.0.2.1:26479")
	for name, c := range map[string]struct {
		key           *Key
		madeFor, used connection
		want          bool
	}{
		"same connection": {node, own, own, true},
		"another server":  {node, between("127.0.0.1:1000", "127.0.0.2:26479"), own, false},
		"another client":  {node, between("127.0.0.1:1001", "127.0.0.1:26479"), own, false},
		"another host":    {node, remote, remote, false},
		"restarted node":  {restarted, own, own, false},
		"no key":          {nil, own, own, false},
	} {
		ctx := peer.NewContext(t.Context(), &peer.Peer{
			Addr: net.TCPAddrFromAddrPort(c.used.client), LocalAddr: net.TCPAddrFromAddrPort(c.used.server),
		})
		ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(proofHeader, string(copied.proof(c.madeFor))))
		if got := c.key.Verify(ctx); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestReadRefusesOtherFiles(t *testing.T) {
	other, err := Create(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, create := range map[string]func(path string) error{
		"link":      func(path string) error { return os.Symlink(filepath.Join(other.dir, File), path) },
		"pipe":      func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"long file": func(path string) error { return os.WriteFile(path, make([]byte, keySize+1), 0o600) },
	} {
		dir := t.TempDir()
		if err := create(filepath.Join(dir, File)); err != nil {
			t.Fatal(err)
		}
		if _, err := read(dir); err == nil {
			t.Errorf("a %s was read as a key", name)
		}
	}
}
