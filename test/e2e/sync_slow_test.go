package e2e

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestSyncSlowMember stalls one of two members repeatedly, too briefly for its removal. The printed
// command must make replies fast again while the stalls continue.
func TestSyncSlowMember(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newSyncGroup("strict", groupOptions{downAfter: time.Minute})
	master, healthy, slow := s.Servers[0], s.Servers[1], s.Servers[2]
	w := s.writeThrough(s.proxies[0])
	s.stallRepeatedly(slow)

	f := s.waitFindingShown("sync_slow_member", slow.Addr())
	s.resolve(f)
	s.waitMembers(healthy)

	// While it was a member, the slow replica let only a few replies through between two stalls.
	s.eventually("replies are fast again", waitLimit, func(ctx context.Context) error {
		for began := time.Now(); time.Since(began) < 3*stallLength; {
			sent := time.Now()
			if err := s.proxies[0].Incr(ctx, "n").Err(); err != nil {
				return err
			}
			if took := time.Since(sent); took > stallLength/2 {
				return fmt.Errorf("a write took %v", took)
			}
		}
		return nil
	})
	s.finish(w, master)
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
