package probe

import (
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// stuck samples the fleet for a while, and returns the longest time that it was stuck.
func (r *harness) stuck(within time.Duration) (longest time.Duration) {
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		longest = max(longest, r.fleet.Stuck())
	}
	return longest
}

// A fleet that is idle, or is waiting for instances or a leader, is not stuck.
func TestIdleOrWaitingFleetIsNotStuck(t *testing.T) {
	tier.Extended(t)
	for name, what := range map[string]func(r *harness){
		"idle":           func(*harness) {},
		"instances hang": func(r *harness) { r.at(master).Hang(); r.at(replica).Hang() },
		"a hang with a long down-after": func(r *harness) {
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

// One prober that hangs during a step makes the fleet stuck.
func TestHungProberMakesTheFleetStuck(t *testing.T) {
	withGroup(t, func(r *harness) {
		// Otherwise the other loops would block on the prober too, and virtual time would stop.
		r.fakeCluster.set(true, errNoLeader)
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
