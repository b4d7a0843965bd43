package e2e

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestUnmeasuredLagIsNoAcceptedTail restarts the nodes after replication has broken, so that none of them can tell
// how old the unreplicated write is.
func TestUnmeasuredLagIsNoAcceptedTail(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", groupOptions{replicas: 1})
	master, replica := s.Servers[0], s.Servers[1]
	// A file with the write would make the quarantine unnecessary.
	s.start("set", s.Name, "failover-timeout=5000", "keep-lost-writes=off").expectExit(exit.OK)
	s.breakReplication(replica)
	s.must(master.Client.Set(t.Context(), "key", "updated", 0).Err())
	for _, n := range s.Nodes {
		s.must(n.Restart(t.Context()))
	}
	s.waitFormed()
	s.must(master.Freeze())
	s.waitNewMaster(master)
	s.must(master.Thaw())
	s.waitFinding("quarantined", master.Addr())
}
