package executor

import (
	"context"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// stuck polls for a while, and returns the longest time that the executor reported being stuck.
func (o *leadership) stuck(within time.Duration) (longest time.Duration) {
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		longest = max(longest, o.e.Stuck())
	}
	return longest
}

// The executor is stuck if an iteration of its loop does not finish. A worker that waits for Redis
// blocks nothing.
func TestStuckReportsOnlyABlockedLoop(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2)
		o, end := w.newLeadership("a", nil)
		wantNotStuck := func(what string, within time.Duration) {
			t.Helper()
			if longest := o.stuck(within); longest > time.Second {
				t.Errorf("%s: stuck for %v; want at most %v", what, longest, time.Second)
			}
		}
		wantNotStuck("idle", time.Minute)
		w.onDial(func(ctx context.Context, _ raftfsm.Addr) error {
			<-ctx.Done()
			return ctx.Err()
		})
		all[0].Crash()
		wantNotStuck("instances hang", time.Minute)
		release := make(chan struct{})
		o.hold.Store(&release)
		if longest := o.stuck(time.Minute); longest < 50*time.Second {
			t.Errorf("stuck for %v only; want at least %v", longest, 50*time.Second)
		}
		o.hold.Store(nil)
		close(release)
		w.pass(time.Second)
		wantNotStuck("released", time.Minute)
		end()
		w.pass(time.Second)
		wantNotStuck("no duties", time.Minute)
	})
}

// A worker that does not return after its step has timed out is stuck.
func TestStuckReportsAWorkerPastItsTimeout(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1)
		release := make(chan struct{})
		o, end := w.newLeadership("a", func(p procedure.Point) {
			if p == procedure.BeforeBegin {
				<-release
			}
		})
		defer end()
		w.pass(time.Second)
		all[0].Crash()
		if longest := o.stuck(procedure.StepTimeout); longest > time.Second {
			t.Errorf("stuck for %v within the step's time", longest)
		}
		if longest := o.stuck(10 * time.Second); longest < 5*time.Second {
			t.Errorf("stuck for only %v; want at least 5s", longest)
		}
		close(release)
		w.pass(time.Second)
		if now := o.e.Stuck(); now > 0 {
			t.Errorf("stuck for %v after the worker returned; want 0", now)
		}
	})
}
