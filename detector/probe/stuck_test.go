package probe

import (
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// stuck looks for a while, and returns the longest that the fleet was seen stuck.
func (r *harness) stuck(within time.Duration) (longest time.Duration) {
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		longest = max(longest, r.fleet.Stuck())
	}
	return longest
}

// A fleet that waits for instances, for a leader, or for nothing is not stuck.
func TestNotStuck(t *testing.T) {
	for name, what := range map[string]func(r *harness){
		"at rest":        func(*harness) {},
		"instances hang": func(r *harness) { r.at(master).Hang(); r.at(replica).Hang() },
		"a patient one hangs": func(r *harness) {
			r.fakeCluster.setOption("m", "down-after-milliseconds", "60000")
			r.at(replica).Hang()
		},
		"packets are dropped": func(r *harness) { r.at(master).Drop() },
		"an instance is gone": func(r *harness) { r.at(master).Crash() },
		"there is no leader":  func(r *harness) { r.fakeCluster.set(false, errNoLeader); r.at(master).Crash() },
		"there are no masters": func(r *harness) {
			r.fakeCluster.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGroup(t, func(r *harness) {
				what(r)
				if longest := r.stuck(tier.Pick(90*time.Second, 10*time.Minute)); longest > time.Second {
					t.Errorf("stuck for %v; want at most %v", longest, time.Second)
				}
			})
		})
	}
}

// One watch that hangs in the midst of its work is enough.
func TestStuckWatch(t *testing.T) {
	withGroup(t, func(r *harness) {
		r.fakeCluster.set(true, errNoLeader) // else the other loops would wait for the watch too, and time for them
		release := make(chan struct{})
		r.sdowns.hold.Store(&release)
		r.at(master).Crash()
		if longest := r.stuck(time.Minute); longest < 50*time.Second {
			t.Errorf("stuck for %v only; want at least %v", longest, 50*time.Second)
		}
		close(release)
		r.sdowns.hold.Store(nil)
		time.Sleep(time.Second)
		if longest := r.stuck(time.Minute); longest > time.Second {
			t.Errorf("stuck for %v still; want at most %v", longest, time.Second)
		}
	})
}
