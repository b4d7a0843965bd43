package clients

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	sdk "github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// securedWatcher is a sentineld cluster that requires a password, and accepts only TLS on the
// Sentinel port.
type securedWatcher struct{ *lab.Sentineld }

// Start implements [lab.Watcher]. It does not wait for the nodes, because they do not respond
// without TLS.
func (d securedWatcher) Start(context.Context) error {
	for _, n := range d.Nodes {
		if n.Running() {
			continue
		}
		if err := n.Launch(); err != nil {
			return err
		}
	}
	return nil
}

// appUser returns the user directive for applications from docs/guides/security.md.
func appUser(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "guides", "security.md"))
	if err != nil {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`(?m)^user app on >another-secret .*$`).FindString(string(text))
	if line == "" {
		t.Fatal("docs/guides/security.md has no user app with the password another-secret")
	}
	return line
}

func newSecuredWatcher(t *testing.T, s *lab.Lab, p pki) securedWatcher {
	t.Helper()
	c, err := s.NewCluster(3, launcher.ClusterOptions{Binary: sentineld(t), Config: []string{
		"requirepass door", appUser(t), "tls-cert-file " + p.file("node.crt"), "tls-key-file " + p.file("node.key"),
		"tls-ca-cert-file " + p.file("ca.crt"),
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		if err := n.AppendConfig("port 0", "tls-port "+portOf(n.Addr())); err != nil {
			t.Fatal(err)
		}
		if n.API, err = lab.Dial(n.Node, sdk.WithLogin("", "door")); err != nil {
			t.Fatal(err)
		}
		s.Own(n.API)
	}
	return securedWatcher{&lab.Sentineld{Cluster: c}}
}

// TestClientsAuthenticateOverTLSAndFollowFailover checks that clients that authenticate over TLS, with
// the ACL permissions that the documentation recommends for applications, find the master and follow a
// failover.
func TestClientsAuthenticateOverTLSAndFollowFailover(t *testing.T) {
	t.Parallel()
	s, p := newLab(t), newPKI(t)
	l := startSite(t, s, newSecuredWatcher(t, s, p))
	named := redis.NewSentinelClient(&redis.Options{
		Addr: l.Addrs()[0], Username: "app", Password: "another-secret", ClientName: "shop",
		TLSConfig: p.config(t, tlsWithCert),
	})
	defer func() { _ = named.Close() }()
	if _, err := named.GetMasterAddrByName(t.Context(), lab.MasterName).Result(); err != nil {
		t.Errorf("go-redis with a client name: %v", err)
	}
	clients := startScripts(t, s, l.Addrs(), "SENTINEL_USER=app", "SENTINEL_PASSWORD=another-secret",
		"SENTINEL_TLS="+p.dir)
	waitWriting(t, clients)
	if err := l.Master.Kill(); err != nil {
		t.Fatal(err)
	}
	promoted, err := l.Promoted(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	seen := time.Now()
	for _, c := range clients {
		waitWritesTo(t, l, c, promoted, seen)
	}
}
