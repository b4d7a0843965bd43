package e2e

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// abandonConnections blocks the open connections for good, without closing them, as the reset of a host does.
func (p *faultProxy) abandonConnections() {
	p.mu.Lock()
	old := maps.Clone(p.conns)
	p.mu.Unlock()
	p.block(func(client net.Conn) bool { return old[client] })
}

// Neither the nodes nor the replica see their connections to the old process close.
func TestReplicaKeepsItsDataAfterAResetOfTheMastersHost(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	for name, safe := range map[string]bool{"empty": false, "safe-restart": true} {
		t.Run(name, func(t *testing.T) {
			var proxy *faultProxy
			s := l.in(t).newGroup(name, groupOptions{
				replicas: 1, downAfter: 2 * time.Minute,
				proxied: func(addr string) string {
					proxy = newFaultProxy(t, addr)
					return proxy.addr()
				},
			})
			ctx, master, replica := t.Context(), s.Servers[0], s.Servers[1]
			s.configure(replica, "replica-priority", "0")
			if safe {
				s.save(master)
				s.appendToConfigFile(master, "replicaof 127.0.0.1 1")
			}
			s.writeKeys(master, "old:", quarantinedKeys-1, 0)
			proxy.abandonConnections()
			s.must(master.Kill())
			s.must(master.Restart(ctx))
			s.eventually("the restart is noticed", 10*time.Second, func(context.Context) error {
				if events := s.events(s.Name); countEvents(events, "+reboot") == 0 {
					return fmt.Errorf("got the events%s", formatEvents(events))
				}
				return nil
			})
			s.waitQuarantined(replica)
		})
	}
}

// appendToConfigFile adds a line to the configuration file of a server, for its next start.
func (s *group) appendToConfigFile(v *server, line string) {
	s.t.Helper()
	path, err := v.Info(s.t.Context(), "server", "config_file")
	s.must(err)
	text, err := os.ReadFile(path)
	s.must(err)
	s.must(os.WriteFile(path, fmt.Appendf(text, "\n%s\n", line), 0o600))
}

// The nodes are frozen, so that they never see the instance connected to the master.
func TestQuarantineEndsIfTheInstanceResyncedBeforeItsIsolation(t *testing.T) {
	tier.Extended(t)
	s, _ := newLab(t).newQuarantinedGroup("resynced")
	ctx, master, replica := t.Context(), s.Servers[0], s.Servers[1]
	s.configure(master, "repl-diskless-sync-delay", "0")
	for _, n := range s.Nodes {
		s.must(n.Freeze())
	}
	s.must(replica.ReplicaOf(ctx, master))
	s.eventually("the resync has finished", waitLimit, func(ctx context.Context) error {
		return s.Replicating(ctx, master)
	})
	s.must(replica.Client.Do(ctx, "REPLICAOF", "127.0.0.1", 1).Err())
	for _, n := range s.Nodes {
		s.must(n.Thaw())
	}
	s.waitRecovered(master, 1)
}
