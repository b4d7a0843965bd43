package probe

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// If the demand is twice the probe budget, each period doubles, and a hang still counts from its
// first unanswered probe. Removing half of the masters restores the periods.
func TestProbePeriodsAreStretchedOverTheProbeBudget(t *testing.T) {
	tier.Extended(t)
	withHarness(t, nil, func(r *harness) {
		const masters = 2 * probesPerSecond / 10 // ten a second each
		for i := range masters {
			a := fmt.Sprintf("10.9.%d.%d:6379", i/200, 1+i%200)
			r.net.Add(a)
			r.fakeCluster.monitor(a, a)
		}
		r.net.LogOnly(func(args []string) bool { return args[0] == "PING" })
		r.start()
		time.Sleep(5 * time.Second)
		pings := func() int {
			synctest.Wait()
			return len(r.net.Log())
		}
		before := pings()
		time.Sleep(5 * time.Second)
		if n := pings() - before; n < 4*probesPerSecond || n > 5*probesPerSecond {
			t.Errorf("got %d PINGs in 5 s; want at least %v and at most %v", n, 4*probesPerSecond, 5*probesPerSecond)
		}
		const one = "10.9.0.1:6379"
		r.at(one).Hang()
		took := r.downAfter(one, 5*time.Second)
		if since := time.Since(r.observe(one).DownSince); since < time.Second || since > time.Second+lateReadTimeout {
			t.Errorf("SDOWN came %v after the first unanswered probe; want at least %v and at most %v", since,
				time.Second, time.Second+lateReadTimeout)
		}
		if took > 1200*time.Millisecond+lateReadTimeout {
			t.Errorf("SDOWN came %v after the hang; want at most %v", took, 1200*time.Millisecond+lateReadTimeout)
		}
		for i := range masters / 2 {
			name := fmt.Sprintf("10.9.%d.%d:6379", i/200, 1+i%200)
			r.fakeCluster.apply(&raftlogv1.Command{
				Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: name}},
			})
		}
		time.Sleep(time.Second)
		if s := r.fleet.stretch.Load(); s != 1000 {
			t.Errorf("stretched by %d thousandths for half as many; want 1000", s)
		}
	})
}
