package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestStatusNamesASentinelThatTookThePortOfANode starts a Redis Sentinel with an outdated master in place of a node.
func TestStatusNamesASentinelThatTookThePortOfANode(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", steady)
	stopped, replica := l.follower(), s.Servers[1]
	l.must(stopped.Stop())
	sentinel, err := l.stage.Sentinel(launcher.SentinelOptions{
		Port:   int(netip.MustParseAddrPort(stopped.Addr()).Port()),
		Config: []string{fmt.Sprintf("sentinel monitor m 127.0.0.1 %d 2", replica.Port())},
	})
	l.must(err)
	l.must(sentinel.Start(t.Context()))
	if f := s.waitFinding("sentinels_active", "returns "+replica.At); !f.GetClientsFailing() {
		t.Errorf("got %v, want failing clients", f)
	}
	_, out, _ := execute(t, paths.ctl, "--endpoints", l.leader().GRPCAddr(), "status")
	isShown := func(words string) bool { return strings.Contains(strings.Join(strings.Fields(out), " "), words) }
	if !isShown("Redis Sentinel has its port "+stopped.Addr()) || !isShown("systemctl mask --now redis-sentinel") ||
		slices.ContainsFunc([]string{"firewall", "start sentineld"}, isShown) {
		t.Errorf("want the Sentinel and the command that masks it, and no other advice about the node:\n%s", out)
	}
}
