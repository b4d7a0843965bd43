package probe

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRoutineProbeIsSentAtItsDeadlineIfQueueIsNotServed(t *testing.T) {
	const period, downAfter, poll = 2 * time.Second, 30 * time.Second, 10 * time.Millisecond
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		var gap time.Duration
		for end := time.Now().Add(downAfter); time.Now().Before(end); time.Sleep(poll) {
			synctest.Wait()
			r.fleet.routine.takeDue(end.Add(time.Hour)) // The probers of this slot are never woken.
			gap = max(gap, time.Since(r.observe(masterOf(0)).LastReply))
		}
		if want := period + maxQueueDelay; gap > want || gap < want-poll {
			t.Errorf("got up to %v between replies; want %v", gap, want)
		}
	}, "down-after-milliseconds", "30000")
}

func TestQueueDelayKeepsInfoFreshEnoughForLoadBalancerChecks(t *testing.T) {
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		synctest.Wait()
		r.fleet.stretch.Store(3300) // Every other probe is an INFO, 13.2 s after the last.
		time.Sleep(time.Minute)
		synctest.Wait() // While a probe is in flight, the next one is not queued.
		pr, _ := r.fleet.probers.lookup(addrOf(masterOf(0)))
		pr.mu.Lock()
		defer pr.mu.Unlock()
		due := pr.infoAt.Add(2 * pr.period())
		if latest := pr.queueProbe(time.Now(), due); !latest.After(due) || latest.Sub(pr.infoAt) >= 20*time.Second {
			r.t.Errorf("the probe may wait for %v, until the INFO is %v old; want a wait that ends before 20 s",
				latest.Sub(due), latest.Sub(pr.infoAt))
		}
	}, "down-after-milliseconds", "30000")
}

func TestQueueDelayKeepsProbesWithinHalfOfDownAfter(t *testing.T) {
	for _, c := range []struct{ period, downAfter, want time.Duration }{
		{2 * time.Second, 15 * time.Minute, 7500 * time.Millisecond},
		{10 * time.Second, 30 * time.Second, 3500 * time.Millisecond},
		{100 * time.Millisecond, time.Second, 350 * time.Millisecond},
		{333 * time.Millisecond, time.Second, 50 * time.Millisecond},
		{50 * time.Millisecond, 500 * time.Millisecond, 0},
	} {
		if got := queueDelayLimit(c.period, c.downAfter); got != c.want {
			t.Errorf("period %v, down-after %v: got %v, want %v", c.period, c.downAfter, got, c.want)
		}
	}
}

func TestRoutineQueueReturnsDueSlotsInOrder(t *testing.T) {
	var q routineQueue
	start := time.Unix(1000, 0)
	for _, seconds := range []time.Duration{2, 3, 1, 2} {
		q.add(&prober{}, start.Add(seconds*time.Second))
	}
	now := start.Add(2 * time.Second)
	for _, n := range []int{1, 2} {
		slot, _ := q.takeDue(now)
		if after := slot.due.Sub(start); after != time.Duration(n)*time.Second || len(slot.probers) != n {
			t.Errorf("got %d probers that are due after %v; want %d after %d s", len(slot.probers), after, n, n)
		}
	}
	if slot, ok := q.takeDue(now); ok {
		t.Errorf("got the slot for %v at %v", slot.due, now)
	}
}
