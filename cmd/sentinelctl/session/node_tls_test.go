package session

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// TestTLSFromConnectsLikeANode uses a certificate without a host name, which is common for Redis.
func TestTLSFromConnectsLikeANode(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	authority, _, err := certs.OpenAuthority(dir, "site")
	must(err)
	pair := certs.Pair{Cert: filepath.Join(dir, "redis.crt"), Key: filepath.Join(dir, "redis.key")}
	must(authority.Issue(pair.Cert, pair.Key, "redis"))
	node, err := certs.New(certs.Files{Server: pair, CAFile: filepath.Join(dir, "ca.crt")})
	must(err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(err)
	defer func() { _ = listener.Close() }()

	for verify, wantAccepted := range map[string]bool{"no": true, "yes": false} {
		conf := filepath.Join(dir, "sentineld.conf")
		must(os.WriteFile(conf, []byte("dir "+dir+"\ntls-cert-file redis.crt\ntls-key-file redis.key\n"+
			"tls-ca-cert-file ca.crt\ntls-verify-hostnames "+verify+"\n"), 0o600))
		config, err := (&Session{Settings: Settings{TLSFrom: conf}}).TLSConfig("node.example.com")
		must(err)
		raw, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
		must(err)
		accepted, err := listener.Accept()
		must(err)
		result := make(chan error)
		go func() { result <- tls.Server(accepted, node.Server()).HandshakeContext(t.Context()) }()
		clientErr := tls.Client(raw, config).HandshakeContext(t.Context())
		if serverErr := <-result; (clientErr == nil && serverErr == nil) != wantAccepted {
			t.Errorf("with tls-verify-hostnames %s, got the errors %v and %v", verify, clientErr, serverErr)
		}
		_, _ = raw.Close(), accepted.Close()
	}
}
