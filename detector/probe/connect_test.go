package probe

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// Unreachable instances are added and removed for years. Each prober must release its resources,
// whenever it is stopped.
func TestRemovedProbersReleaseTheirResources(t *testing.T) {
	withGroup(t, func(r *harness) {
		for i := range 3 * maxConcurrentDials {
			name, addr := fmt.Sprint("gone", i), fmt.Sprintf("10.0.9.%d:6379", i+1)
			in := r.net.Add(addr)
			if i%2 == 0 {
				in.Drop()
			} else {
				in.Hang()
			}
			r.fakeCluster.monitor(name, addr)
			if i%8 == 7 { // Several at once, so that they wait for each other.
				time.Sleep(time.Duration(i*37) * time.Millisecond % (3 * time.Second))
				for k := i - 7; k <= i; k++ {
					r.fakeCluster.apply(&raftlogv1.Command{
						Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: fmt.Sprint("gone", k)}},
					})
				}
			}
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if slots, lost := len(r.fleet.dials), r.fleet.unreachable.Load(); slots != 0 || lost != 0 {
			t.Errorf("%d dial slots are taken, and %d instances count as unreachable; want 0 and 0", slots, lost)
		}
		if news := r.fleet.TakeChangedMasters(); len(news) > 1 {
			t.Errorf("changes of %d groups are pending; want at most 1", len(news))
		}
		r.at(master).Restart(false)
		time.Sleep(2 * time.Second)
		if o := r.observe(master); !o.Connected || o.Down {
			t.Errorf("the broken connection to a healthy master was not reopened: %+v", o)
		}
	})
}

// A second connection or a new plan can make a prober publish once more after it has stopped.
func TestStoppedProberIsNotCountedAsUnreachable(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.at(third).Crash()
		time.Sleep(5 * time.Second)
		pr, _ := r.fleet.probers.lookup(addrOf(third))
		if lost := r.fleet.unreachable.Load(); lost != 1 {
			t.Fatalf("%d instances count as unreachable; want 1", lost)
		}
		r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
		time.Sleep(time.Second)
		pr.mu.Lock()
		pr.publish()
		pr.mu.Unlock()
		if lost := r.fleet.unreachable.Load(); lost != 0 {
			t.Errorf("%d instances count as unreachable; want none after the master's removal", lost)
		}
	})
}

// A brief outage of the master while this node is out of file descriptors is no SDOWN, and the node
// reports its local error.
func TestLocalErrorCausesNoSDown(t *testing.T) {
	var refuse atomic.Bool
	way := func(n *fakeredis.Net) func(context.Context, string, string) (net.Conn, error) {
		dial := n.From("a")
		return func(ctx context.Context, network, address string) (net.Conn, error) {
			if refuse.Load() {
				return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("socket", syscall.EMFILE)}
			}
			return dial(ctx, network, address)
		}
	}
	withHarness(t, way, func(r *harness) {
		r.net.Add(master)
		r.fakeCluster.monitor("m", master)
		r.start()
		time.Sleep(3 * time.Second)
		refuse.Store(true)
		r.at(master).Restart(false)
		time.Sleep(time.Minute)
		if o := r.observe(master); o.Down || o.HasEvidence() || len(r.fakeCluster.reports()) != 0 {
			t.Errorf("got an SDOWN, or no vote withheld: %+v, %d reports", o, len(r.fakeCluster.reports()))
		}
		if why := r.fleet.WithholdReason(); !strings.Contains(why, "1 of 1 instances") ||
			!strings.Contains(why, "too many open files") {
			t.Errorf("withheld: %q; want the number of instances and the local error", why)
		}
		if stuck := r.fleet.Stuck(); stuck < 50*time.Second {
			t.Errorf("stuck for %v; want about a minute, because no probe is possible", stuck)
		}
		refuse.Store(false)
		time.Sleep(time.Second)
		if o := r.observe(master); !o.HasEvidence() || !o.Connected || r.fleet.WithholdReason() != "" ||
			r.fleet.Stuck() > time.Second {
			t.Errorf("after the local error: %+v, withheld %q, stuck for %v; want it probed again",
				o, r.fleet.WithholdReason(),
				r.fleet.Stuck())
		}
		r.at(master).Crash()
		refuse.Store(true)
		time.Sleep(10 * time.Second)
		refuse.Store(false)
		if took := r.downAfter(master, 3*time.Second); took < time.Second {
			t.Errorf("down %v after the local error ended; want down-after", took)
		}
	})
}
