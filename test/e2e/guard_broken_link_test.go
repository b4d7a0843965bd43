package e2e

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// The master restarts as soon as the leader has lost its link, and long before the leader considers it down. The
// cluster races with the replica's full resync.
func TestRestartGuardWorksIfOnlyTheLeaderCannotReachTheMaster(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	var proxy *faultProxy
	s := l.newGroup("guard", groupOptions{
		replicas: 1, config: defaultResyncConfig, downAfter: 30 * time.Second,
		proxied: func(addr string) string {
			proxy = newFaultProxy(t, addr)
			return proxy.addr()
		},
	})
	master := s.Servers[0]
	s.fill(master)
	s.waitDataKnown(master)
	proxy.block(clientsOfProcess(t, l.leader().PID()))
	l.must(master.Kill())
	s.restartEmpty(master)
	l.must(checkFilled(t.Context(), s.waitNewMaster(master)))
}
