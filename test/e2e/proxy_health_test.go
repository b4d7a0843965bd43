package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestHealthChecksDetectABrokenLinkToTheMaster breaks the link between one node and one master, and freezes
// another master for all nodes. Only the broken link may fail a check, and it must do so before down-after.
func TestHealthChecksDetectABrokenLinkToTheMaster(t *testing.T) {
	tier.LongOnly(t)
	runAlone(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	l, net, nodes, hosts := newHosts(t, 2)
	l.newGroup("m", groupOptions{replicas: 1, downAfter: time.Minute, masterHost: hosts[0], replicaHost: hosts[1]})
	other := l.newGroup("other",
		groupOptions{replicas: 1, downAfter: time.Minute, masterHost: hosts[1], replicaHost: hosts[1]})
	partitioned := l.Nodes[0]
	l.ctl(partitioned, 0, "proxy", "add", "m", "6400")
	l.ctl(partitioned, 0, "proxy", "add", "other", "6401")
	check := func(n *node, query string, want int) error {
		for _, path := range []string{"/readyz", "/proxyz"} {
			if code, text := getHealth(n, path+query); code != want {
				return fmt.Errorf("%s%s of %s is %d %q; want %d", path, query, n.Name(), code, text, want)
			}
		}
		return nil
	}
	await := func(what string, limit time.Duration, query string, want int) {
		l.eventually(what, limit, func(context.Context) error { return check(partitioned, query, want) })
	}
	await("the proxy is healthy", waitLimit, "?master=m", http.StatusOK)

	l.must(net.BreakLink(nodes[0], hosts[0]))
	await("the check of the master fails", 10*time.Second, "?master=m", http.StatusServiceUnavailable)
	l.must(check(partitioned, "", http.StatusOK))
	l.must(check(l.Nodes[1], "?master=m", http.StatusOK))

	l.must(other.Servers[0].Freeze())
	await("the node serves no master", waitLimit, "", http.StatusServiceUnavailable)
	for _, n := range l.Nodes {
		l.must(check(n, "?master=other", http.StatusOK))
	}
	l.must(other.Servers[0].Thaw())

	l.must(net.Heal())
	await("the check passes again", waitLimit, "?master=m", http.StatusOK)
}
