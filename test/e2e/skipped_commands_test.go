package e2e

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestReplicaThatRejectedACommandRanksLower makes the preferred replica skip a write, as an older release would.
func TestReplicaThatRejectedACommandRanksLower(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", groupOptions{})
	master, preferred := s.Servers[0], s.Servers[1]
	s.configure(preferred, "replica-priority", "1", "replica-read-only", "no")
	s.must(preferred.Client.Set(t.Context(), "n", "not a number", 0).Err())
	s.must(master.Client.Incr(t.Context(), "n").Err())
	s.must(master.Client.Wait(t.Context(), 2, 5*time.Second).Err())
	s.must(master.Kill())
	if s.waitNewMaster(master) == preferred {
		t.Error("the replica that skipped a write was promoted")
	}
}
