package e2e

import (
	"context"
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func TestMissingSentinelPortIsAWarning(t *testing.T) {
	tier.Extended(t)
	const code = "no_sentinel_port"
	l := newLab(t)
	s := l.newServers("orders", groupOptions{replicas: 1})
	host, port, _ := strings.Cut(s.Servers[0].At, ":")
	s.sentinelctl("monitor", s.Name, host, port, "2")
	s.waitDoctorOmits(code)
	for _, n := range l.Nodes {
		l.reloadWith(n, "port 0")
	}
	waitWarning := func() { s.waitFirstScreen("doctor", "no node has a Sentinel port", "orders", "port 26379") }
	waitWarning()

	s.sentinelctl("pause", s.Name)
	if strings.Contains(unwrapped(s.onTerminal("doctor")), "no node has a Sentinel port") {
		t.Fatal("doctor warns about a paused master")
	}
	s.sentinelctl("resume", s.Name)

	ctx, stopWatch := context.WithCancel(t.Context())
	defer stopWatch()
	_, err := l.Nodes[1].Masters.WatchMasters(ctx, &sentinelv1.WatchMastersRequest{Names: []string{s.Name}})
	l.must(err)
	s.waitDoctorOmits(code)
	stopWatch()
	waitWarning()

	_, err = l.Nodes[2].Master(t.Context(), s.Name)
	l.must(err)
	s.waitDoctorOmits(code)
}
