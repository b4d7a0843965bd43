package clients

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	sdk "github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/acl"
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

func newSecuredWatcher(t *testing.T, s *lab.Lab, p pki) securedWatcher {
	t.Helper()
	c, err := s.NewCluster(3, launcher.ClusterOptions{Binary: sentineld(t), Config: []string{
		"user admin on >door &* +@all", "user default on >of-applications " + acl.ApplicationRules,
		"user app on >another-secret " + acl.ApplicationRules,
		"tls-cert-file " + p.file("node.crt"), "tls-key-file " + p.file("node.key"),
		"tls-ca-cert-file " + p.file("ca.crt"),
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		if err := n.AppendConfig("port 0", "tls-port "+portOf(n.Addr())); err != nil {
			t.Fatal(err)
		}
		if n.API, err = lab.Dial(n.Node, sdk.WithLogin("admin", "door")); err != nil {
			t.Fatal(err)
		}
		s.Own(n.API)
	}
	return securedWatcher{&lab.Sentineld{Cluster: c}}
}

// TestClientsAuthenticateOverTLSAndFollowFailover checks that clients that authenticate over TLS, with
// the ACL permissions of applications, find the master and follow a failover. The user name is optional.
func TestClientsAuthenticateOverTLSAndFollowFailover(t *testing.T) {
	t.Parallel()
	t.Run("named", func(t *testing.T) { followFailoverAs(t, "app", "another-secret") })
	t.Run("default", func(t *testing.T) { followFailoverAs(t, "", "of-applications") })
}

func followFailoverAs(t *testing.T, user, password string) {
	t.Parallel()
	s, p := newLab(t), newPKI(t)
	l := startSite(t, s, newSecuredWatcher(t, s, p))
	named := redis.NewSentinelClient(&redis.Options{
		Addr: l.Addrs()[0], Username: user, Password: password, ClientName: "shop",
		TLSConfig: p.config(t, tlsWithCert),
	})
	defer func() { _ = named.Close() }()
	if _, err := named.GetMasterAddrByName(t.Context(), lab.MasterName).Result(); err != nil {
		t.Errorf("go-redis with a client name: %v", err)
	}
	env := []string{"SENTINEL_PASSWORD=" + password, "SENTINEL_TLS=" + p.dir}
	if user != "" {
		env = append(env, "SENTINEL_USER="+user)
	}
	clients := startScripts(t, s, l.Addrs(), env...)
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
