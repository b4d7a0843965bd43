package clients

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// announcedSite is a site in which every node but the first has a proxy, and its clients.
type announcedSite struct {
	*lab.Site
	nodes   []*lab.Node
	clients []*client
}

// TestAnnouncedProxy checks that with announce-proxy, every client keeps writing through a
// switchover, a crash of the master and the death of the node whose proxy it uses. The clients must
// skip the first node, which has no proxy.
func TestAnnouncedProxy(t *testing.T) {
	if *useRedisSentinel {
		t.Skip("Redis Sentinel has no proxy")
	}
	if !tier.Long() {
		tier.Elsewhere(t, "make test-long")
	}
	a := newAnnouncedSite(t)
	warnings := a.set(t, &sentinelv1.MasterOptions{AnnounceProxy: new("yes")})
	if !strings.Contains(warnings, "other nodes: "+a.nodes[0].Name()+".") {
		t.Errorf("got the warnings %q, want one about %s", warnings, a.nodes[0].Name())
	}
	// The switchover also moves the clients that were connected directly.
	a.survive(t, "SENTINEL FAILOVER", func() error { return a.awaitPromotion(t, a.SentinelFailover(t.Context())) })
	a.survive(t, "the master is killed", func() error {
		return a.awaitPromotion(t, a.Group.KillAfterReplication(t.Context(), a.Master))
	})
	// Each client uses one of the two proxies, so it loses its node at least once.
	a.survive(t, "the first proxy's node is killed", a.nodes[1].Kill)
	a.survive(t, "the second proxy's node is killed", a.nodes[2].Kill)

	// In synchronous mode, the master can be killed without waiting for its replicas.
	a.set(t, &sentinelv1.MasterOptions{SyncReplication: new("on")})
	a.waitInSync(t)
	a.survive(t, "the synchronous master is killed", func() error { return a.awaitPromotion(t, a.Master.Kill()) })
	a.survive(t, "a synchronous proxy's node is killed", a.busiestNode(t).Kill)
}

// newAnnouncedSite starts the site and the clients, and waits until they write.
func newAnnouncedSite(t *testing.T) *announcedSite {
	t.Helper()
	s := newLab(t)
	d, err := s.NewSentineld(sentineld(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range d.Nodes[1:] {
		port, err := s.Port()
		if err != nil {
			t.Fatal(err)
		}
		if err := n.AppendConfig(fmt.Sprintf("proxy %s %d", lab.MasterName, port)); err != nil {
			t.Fatal(err)
		}
	}
	a := &announcedSite{Site: startSite(t, s, d), nodes: d.Nodes}
	a.clients = newClients(t, s, a.Addrs())
	waitWriting(t, a.clients)
	return a
}

// set changes options of the master, and returns the warnings.
func (a *announcedSite) set(t *testing.T, o *sentinelv1.MasterOptions) string {
	t.Helper()
	r, err := a.nodes[0].Admin.UpdateMaster(t.Context(),
		&sentinelv1.UpdateMasterRequest{Name: lab.MasterName, Options: o})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(r.GetWarnings(), "\n")
}

// awaitPromotion waits for a new master, unless the fault that should cause it has failed.
func (a *announcedSite) awaitPromotion(t *testing.T, faultErr error) error {
	t.Helper()
	if faultErr != nil {
		return faultErr
	}
	_, err := a.Promoted(t.Context())
	return err
}

// survive causes a fault, and checks that every client resumes writing through a proxy without
// losing an acknowledged write. It restarts the killed processes only after the clients have resumed.
func (a *announcedSite) survive(t *testing.T, name string, fault func() error) {
	t.Helper()
	begun := time.Now()
	if err := fault(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	waitWriting(t, a.clients)
	var proxied int64
	for _, n := range a.nodes {
		proxied += proxyConnections(t, n)
	}
	if proxied < int64(len(a.clients)) {
		t.Errorf("%s: the proxies have %d connections for %d clients", name, proxied, len(a.clients))
	}
	if err := a.Settle(t.Context()); err != nil {
		t.Fatalf("after %s: %v", name, err)
	}
	for _, c := range a.clients {
		outage := c.outage(begun, time.Now())
		t.Logf(
			"%s: %s wrote nothing for %d ms; errors: %v",
			name,
			c.prefix,
			outage.Milliseconds(),
			c.errorCounts(begun),
		)
		if outage > maxOutage {
			t.Errorf("%s: %s wrote nothing for %v, want at most %v", name, c.prefix, outage, maxOutage)
		}
		if _, lost := c.lost(t, a.Site, time.Time{}); lost > 0 {
			t.Errorf("%s: %d acknowledged writes of %s are lost", name, lost, c.prefix)
		}
	}
}

// waitInSync waits until both replicas are members of the in-sync set.
func (a *announcedSite) waitInSync(t *testing.T) {
	t.Helper()
	lab.Poll.For(t, "the replicas are in sync", func(ctx context.Context) error {
		m, err := a.nodes[0].Master(ctx, lab.MasterName)
		if r := m.GetSyncSet().GetReplicas(); err == nil && (len(r) != 2 || r[0].GetJoining() || r[1].GetJoining()) {
			return fmt.Errorf("the set is %v", r)
		}
		return err
	})
}

// busiestNode returns the node whose proxy has the most connections.
func (a *announcedSite) busiestNode(t *testing.T) *lab.Node {
	t.Helper()
	if proxyConnections(t, a.nodes[1]) > proxyConnections(t, a.nodes[2]) {
		return a.nodes[1]
	}
	return a.nodes[2]
}

// proxyConnections returns the number of clients of a node's proxies, or 0 if the node is dead.
func proxyConnections(t *testing.T, n *lab.Node) (total int64) {
	t.Helper()
	if !n.Running() {
		return 0
	}
	r, err := n.Admin.ListProxies(t.Context(), &sentinelv1.ListProxiesRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range r.GetProxies() {
		total += p.GetConnections()
	}
	return total
}
