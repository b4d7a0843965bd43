package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestTLSGroupsRestrictClients(t *testing.T) {
	tier.Extended(t)
	f := &secureLab{testLab: newLab(t), certs: t.TempDir()}
	if code, _, stderr := execute(t, paths.ctl, "tls", "init", "--dir", f.certs, "node.example"); code != 0 {
		t.Fatal(stderr)
	}
	store, err := certs.New(certs.Files{
		Client: certs.Pair{Cert: f.file("client", "client.crt"), Key: f.file("client", "client.key")},
		CAFile: f.file("ca.crt"),
	})
	f.must(err)
	port := f.port()
	f.reloadWith(f.Nodes[0], append(f.tlsDirectives(port), "tls-groups secp384r1")...)
	connect := func(ctx context.Context, group tls.CurveID) error {
		d := tls.Dialer{Config: store.Client("node.example")}
		d.Config.CurvePreferences = []tls.CurveID{group}
		conn, err := d.DialContext(ctx, "tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return err
		}
		return conn.Close()
	}
	f.eventually("the node accepts P-384", waitLimit,
		func(ctx context.Context) error { return connect(ctx, tls.CurveP384) })
	if connect(t.Context(), tls.X25519) == nil {
		t.Error("the node accepted X25519; want only P-384")
	}
}
