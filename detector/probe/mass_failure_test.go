package probe

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

// withGroups runs a test on a fleet that probes the given number of groups, each with one replica.
// masterOf returns the address of a group's master.
func withGroups(t *testing.T, groups int, test func(r *harness, masterOf func(int) string), options ...string) {
	t.Helper()
	withHarness(t, nil, func(r *harness) {
		masterOf := func(i int) string { return fmt.Sprintf("10.9.0.%d:6379", 1+i) }
		for i := range groups {
			r.net.Add(masterOf(i))
			r.net.Add(fmt.Sprintf("10.9.1.%d:6379", 1+i)).Replicate(addrOf(masterOf(i)))
			r.fakeCluster.monitor(masterOf(i), masterOf(i), options...)
		}
		test(r, masterOf)
	})
}

// Nothing replaces the masters in this test, as if they had no usable replica.
func TestMassFailureBeginsAtTheThresholdAndExpires(t *testing.T) {
	withGroups(t, massFailureSize+1, func(r *harness, masterOf func(int) string) {
		var calls atomic.Int64
		r.fleet.opts.OnMassFailure = func(bool) { calls.Add(1) }
		check := func(when string, want bool, wantCalls int64) {
			t.Helper()
			if got := r.fleet.InMassFailure(); got != want || calls.Load() != wantCalls {
				t.Errorf("%s: InMassFailure is %t after %d calls; want %t after %d", when, got, calls.Load(), want,
					wantCalls)
			}
		}
		restart := func(i *fakeredis.Instance) { i.Restart(false) }
		r.start()
		time.Sleep(3 * time.Second)
		for i := range massFailureSize - 1 {
			r.at(masterOf(i)).Crash()
		}
		time.Sleep(2 * time.Second)
		check("with one master too few", false, 0)

		r.at(masterOf(massFailureSize - 1)).Crash()
		time.Sleep(2 * time.Second)
		check("with enough masters", true, 1)
		time.Sleep(massFailureWindow)
		check("after the time limit", false, 2)

		r.at(masterOf(massFailureSize)).Crash()
		time.Sleep(2 * time.Second)
		check("after a single further failure", false, 2)

		for _, change := range []func(*fakeredis.Instance){restart, (*fakeredis.Instance).Crash} {
			for i := range massFailureSize {
				change(r.at(masterOf(i)))
			}
			time.Sleep(2 * time.Second)
		}
		check("after a second mass failure", true, 3)
		restart(r.at(masterOf(0)))
		restart(r.at(masterOf(1)))
		time.Sleep(2 * time.Second)
		check("after two masters have returned", false, 4)
	}, "down-after-milliseconds", "1000")
}

// During a mass failure, a healthy master is probed late but never looks unresponsive. If it
// crashes, that is noticed as early as at any other time.
func TestMassFailureDefersProbesOfHealthyMasters(t *testing.T) {
	const period = 2 * time.Second
	withGroups(t, massFailureSize+1, func(r *harness, masterOf func(int) string) {
		healthy := masterOf(massFailureSize)
		longestGap := func(during time.Duration) (gap time.Duration) {
			for end := time.Now().Add(during); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
				gap = max(gap, time.Since(r.observe(healthy).LastReply))
			}
			return gap
		}
		r.start()
		time.Sleep(15 * time.Second)
		if gap := longestGap(5 * time.Second); gap > period {
			t.Fatalf("got %v between replies before the failure; want at most %v", gap, period)
		}
		for i := range massFailureSize {
			r.at(masterOf(i)).Crash()
		}
		if gap := longestGap(7 * time.Second); gap <= period || gap >= 2*period {
			t.Errorf("got %v between replies; want between one and two periods of %v", gap, period)
		}
		if !r.fleet.InMassFailure() {
			t.Fatal("the mass failure has ended too early")
		}
		r.at(healthy).Crash()
		if took := r.downAfter(healthy, 5*time.Second); took > 600*time.Millisecond {
			t.Errorf("a further crash took %v to detect; want crash-after, which is 500 ms", took)
		}
	}, "down-after-milliseconds", "30000", "crash-after-milliseconds", "500")
}

// The readings of a master with a loss limit decide whether a failover is allowed.
func TestMassFailureDoesNotDelayFrequentReadings(t *testing.T) {
	const period = 2 * time.Second
	withGroups(t, massFailureSize+1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		for i := range massFailureSize {
			r.at(masterOf(i)).Crash()
		}
		for end := time.Now().Add(7 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if age := time.Since(r.observe(masterOf(massFailureSize)).InfoAt); age > period {
				t.Fatalf("the INFO is %v old; want at most %v", age, period)
			}
		}
		if !r.fleet.InMassFailure() {
			t.Fatal("there is no mass failure")
		}
	}, "down-after-milliseconds", "30000", "crash-after-milliseconds", "500", "max-failover-loss-milliseconds", "5000")
}

func TestFlappingMastersDoNotProlongMassFailureForever(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		down := &r.fleet.downMasters
		for range massFailureSize {
			down.add(time.Now())
		}
		for began := time.Now(); time.Since(began) < 6*massFailureWindow; time.Sleep(massFailureWindow / 20) {
			down.add(time.Now())
			down.remove(time.Now(), false)
			if got, want := r.fleet.InMassFailure(), time.Since(began) < massFailureWindow; got != want {
				t.Fatalf("after %v: InMassFailure is %t; want %t", time.Since(began), got, want)
			}
		}
	})
}

func TestMassFailureLastsWhileMastersAreReplaced(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		down := &r.fleet.downMasters
		for range 3 * massFailureSize {
			down.add(time.Now())
		}
		for range massFailureSize {
			time.Sleep(massFailureWindow / 2)
			if down.remove(time.Now(), true); !r.fleet.InMassFailure() {
				t.Fatal("the mass failure has ended although masters are being replaced")
			}
		}
		time.Sleep(massFailureWindow)
		if down.remove(time.Now(), true); r.fleet.InMassFailure() {
			t.Error("a single failover has revived a mass failure that had ended")
		}
	})
}

// The postponed probes go first after the last switch. Other routine work waits longer.
func TestMassFailureOutlastsItsBacklog(t *testing.T) {
	withHarness(t, nil, func(r *harness) {
		down := &r.fleet.downMasters
		for range massFailureSize {
			down.add(time.Now())
		}
		down.remove(time.Now(), true)
		time.Sleep(massFailureWindow / 2)
		if backlog, ongoing := r.fleet.hasFailoverBacklog(), r.fleet.InMassFailure(); backlog || !ongoing {
			t.Errorf("after the last switch: the backlog is %t and InMassFailure is %t; want false and true",
				backlog, ongoing)
		}
		time.Sleep(massFailureWindow / 2)
		if r.fleet.InMassFailure() {
			t.Errorf("the mass failure has not ended %v after the last switch", massFailureWindow)
		}
	})
}

// The leader reads the replica of a single failed master in every probe period. It would otherwise do so for every
// group that waits for its failover.
func TestLeaderDoesNotReadAheadForABacklog(t *testing.T) {
	for failures, wantReadAhead := range map[int]bool{1: true, massFailureSize: false} {
		withHarness(t, nil, func(r *harness) {
			for range failures {
				r.fleet.downMasters.add(time.Now())
			}
			pr := newProber(r.fleet, &plan{failoverLikely: true})
			if got := pr.readsAhead(time.Now()); got != wantReadAhead {
				t.Errorf("with %d masters down: readsAhead is %t; want %t", failures, got, wantReadAhead)
			}
		})
	}
}

func TestProbeDeferralIsLimitedByPeriodAndDownAfter(t *testing.T) {
	for _, c := range []struct{ period, downAfter, want time.Duration }{
		{2 * time.Second, 30 * time.Second, 1500 * time.Millisecond},
		{6 * time.Second, 30 * time.Second, 3 * time.Second},
		{400 * time.Millisecond, time.Second, 50 * time.Millisecond},
		{333 * time.Millisecond, time.Second, 50 * time.Millisecond},
		{200 * time.Millisecond, 2 * time.Second, 100 * time.Millisecond},
		{110 * time.Millisecond, 1100 * time.Millisecond, 0},
		{50 * time.Millisecond, 500 * time.Millisecond, 0},
		{50 * time.Millisecond, 100 * time.Millisecond, 0},
	} {
		if got := probeDeferral(c.period, c.downAfter); got != c.want {
			t.Errorf("period %v, down-after %v: got %v, want %v", c.period, c.downAfter, got, c.want)
		}
	}
}
