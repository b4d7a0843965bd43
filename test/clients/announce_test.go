package clients

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// announcedSite is a site with proxies, and its Sentinel clients.
type announcedSite struct {
	*lab.Site
	nodes   []*lab.Node
	clients []*client
	// worker blocks on a job queue, and writes no keys.
	worker *client
}

// TestClientsKeepWritingThroughAnnouncedProxy checks that with announce-proxy, every client keeps
// writing through a switchover, a crash of the master and the death of the node whose proxy it uses. The
// clients must skip the first node, which has no proxy.
func TestClientsKeepWritingThroughAnnouncedProxy(t *testing.T) {
	skipUnlessLongWithProxies(t)
	a := newAnnouncedSite(t)
	warnings := setOptions(t, a.nodes[0], &sentinelv1.MasterOptions{AnnounceProxy: new("yes")})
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
	setOptions(t, a.nodes[0], &sentinelv1.MasterOptions{SyncReplication: new("on")})
	a.waitInSync(t)
	a.survive(t, "the synchronous master is killed", func() error { return a.awaitPromotion(t, a.Master.Kill()) })
	a.survive(t, "a synchronous proxy's node is killed", a.busiestNode(t).Kill)
}

// TestClientsKeepWritingThroughAnnouncedLoadBalancer checks that with announce-proxy HOST:PORT, every
// client keeps writing through a crash of the master and the death of the node that the load balancer
// routes to.
func TestClientsKeepWritingThroughAnnouncedLoadBalancer(t *testing.T) {
	skipUnlessLongWithProxies(t)
	s, l, proxies := newProxies(t)
	a := &announcedSite{Site: l, nodes: l.Watcher.(*lab.Sentineld).Nodes}
	setOptions(t, a.nodes[0], &sentinelv1.MasterOptions{AnnounceProxy: new(newProxyBalancer(t, s, a.nodes, proxies))})
	a.startClients(t, s)
	a.survive(t, "the master is killed", func() error {
		return a.awaitPromotion(t, a.Group.KillAfterReplication(t.Context(), a.Master))
	})
	a.survive(t, "the proxy's node is killed", a.busiestNode(t).Kill)
}

// skipUnlessLongWithProxies puts a test into the long tier, and skips it for Redis Sentinel. These
// tests assert [maxOutage], so they cannot save time by running in parallel.
func skipUnlessLongWithProxies(t *testing.T) {
	t.Helper()
	if *useRedisSentinel {
		t.Skip("Redis Sentinel has no proxy")
	}
	if !tier.Long() {
		tier.Elsewhere(t, "make test-long")
	}
}

// newAnnouncedSite starts a site in which every node but the first has a proxy, and its clients.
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
	a.startClients(t, s)
	return a
}

// startClients starts all Sentinel clients, and waits until they work.
func (a *announcedSite) startClients(t *testing.T, s *lab.Lab) {
	t.Helper()
	a.clients = newClients(t, s, a.Addrs())
	a.worker = startScript(t, s, "jobs", "python3", "redis_py_worker.py", a.Addrs())
	feed(t, a.Addrs(), []*client{a.worker})
	a.waitWorking(t)
}

// waitWorking waits until every client writes, and the worker receives jobs.
func (a *announcedSite) waitWorking(t *testing.T) {
	t.Helper()
	waitWriting(t, a.clients)
	waitProgress(t, []*client{a.worker}, time.Now(), 5)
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
	a.waitWorking(t)
	var proxied int64
	for _, n := range a.nodes {
		proxied += proxyConnections(t, n)
	}
	// The worker and its producer are clients too.
	if want := int64(len(a.clients) + 2); proxied < want {
		t.Errorf("%s: the proxies have %d connections for %d clients", name, proxied, want)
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
	return slices.MaxFunc(a.nodes, func(x, y *lab.Node) int {
		return cmp.Compare(proxyConnections(t, x), proxyConnections(t, y))
	})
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
