package ctl

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

func TestAdviceForAnUnreachableNodeFollowsTheCause(t *testing.T) {
	plain, secure := httptest.NewServer(nil), httptest.NewUnstartedServer(nil)
	defer plain.Close()
	secure.Config.ErrorLog, secure.EnableHTTP2 = log.New(io.Discard, "", 0), true
	secure.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	secure.StartTLS()
	defer secure.Close()
	ca := filepath.Join(t.TempDir(), "ca.crt")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	if err := os.WriteFile(ca, certificate, 0o600); err != nil {
		t.Fatal(err)
	}
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = frozen.Close() }()
	for _, c := range []struct {
		server net.Listener
		flags  []string
		want   string
	}{
		{frozen, nil, "nothing responds"},
		{plain.Listener, nil, "which program listens"},
		{plain.Listener, []string{"--tls"}, "whether to use TLS"},
		{secure.Listener, nil, "requires TLS"},
		{secure.Listener, []string{"--tls"}, "Pass the node's CA"},
		{secure.Listener, []string{"--cacert", ca}, "Pass a valid client certificate"},
	} {
		r := ctl(t.Context(), t, c.server.Addr().String(), nil, append(c.flags, "status")...)
		if r.status != exit.Unreachable || !strings.Contains(r.stderr, c.want) ||
			strings.Contains(r.stderr, "firewall") || strings.Contains(r.stderr, "is running") {
			t.Errorf("got %+v; want %q, and no advice about a firewall or a stopped node", r, c.want)
		}
	}
}
