package e2e

import (
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestSyncPrintedCommandFixesSlowMember stalls one of two members repeatedly, too briefly for its
// removal. The printed command must make replies fast again while the stalls continue.
func TestSyncPrintedCommandFixesSlowMember(t *testing.T) {
	tier.LongOnly(t)
	s := newLab(t).newSyncGroup("strict", groupOptions{downAfter: time.Minute})
	master, healthy, slow := s.Servers[0], s.Servers[1], s.Servers[2]
	w := s.writeThrough(s.proxies[0])
	s.stallRepeatedly(slow)

	f := s.waitFindingShown("sync_slow_member", slow.Addr())
	s.resolve(f)
	s.waitMembers(healthy)
	s.finish(w, master)

	w = s.writeThrough(s.proxies[0])
	s.sleep(3 * stallLength)
	if pause := s.finish(w, master); pause > 3*stallLength/4 {
		t.Errorf("replies paused for %v; want them not to wait for stalls of %v", pause, stallLength)
	}
}

// stallLength is shorter than the delay after which a member is removed from the in-sync set.
const stallLength = 1150 * time.Millisecond

// stallRepeatedly freezes a server for stallLength at a time, until the test ends.
func (s *syncGroup) stallRepeatedly(v *server) {
	var stalls sync.WaitGroup
	s.t.Cleanup(stalls.Wait)
	stalls.Go(func() {
		for s.t.Context().Err() == nil {
			if err := v.Freeze(); err != nil {
				s.t.Error(err)
				return
			}
			time.Sleep(stallLength)
			if err := v.Thaw(); err != nil {
				s.t.Error(err)
				return
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}
