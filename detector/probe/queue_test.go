package probe

import (
	"testing"
	"testing/synctest"
	"time"
)

// longestGapWithout returns the longest time between the replies of an instance while the given queues wake no prober.
func (r *harness) longestGapWithout(addr string, during time.Duration, queues ...*probeQueue) (gap time.Duration) {
	for end := time.Now().Add(during); time.Now().Before(end); time.Sleep(gapPoll) {
		synctest.Wait()
		for _, q := range queues {
			q.takeDue(end.Add(time.Hour))
		}
		gap = max(gap, time.Since(r.observe(addr).LastReply))
	}
	return gap
}

const gapPoll = 10 * time.Millisecond

func TestQueueWakesTheNextBatchOnlyAfterTheLastHasRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batch, batches = 4, 3
		var q probeQueue
		for range batch * batches {
			pr := &prober{}
			pr.isQueued.Store(true)
			q.add(pr, time.Now())
		}
		runnable := make(chan *prober, batch*batches)
		go q.serveDue(batch, func(pr *prober, _ time.Time) bool {
			pr.joinBatch(&q)
			runnable <- pr
			return true
		})
		for range batches {
			synctest.Wait()
			if len(runnable) != batch {
				t.Fatalf("%d probers are runnable; want %d", len(runnable), batch)
			}
			for range batch {
				(<-runnable).leaveQueues()
			}
		}
	})
}

func TestHungInstancesDoNotDelayTheProbesOfOthers(t *testing.T) {
	const groups, period = 2 * routineBatch, 100 * time.Millisecond
	withGroups(t, groups, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(3 * time.Second)
		for i := 1; i < groups; i++ {
			r.at(masterOf(i)).Hang()
		}
		if gap := r.longestGapWithout(masterOf(0), 9*period); gap > period {
			t.Errorf("got up to %v between replies; want at most %v", gap, period)
		}
	}, "down-after-milliseconds", "1000")
}

func TestRoutineProbeBecomesUrgentIfItsQueueIsNotServed(t *testing.T) {
	const period, downAfter = 2 * time.Second, 30 * time.Second
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		gap := r.longestGapWithout(masterOf(0), downAfter, &r.fleet.routine)
		if want := period + maxQueueDelay; gap > want || gap < want-gapPoll {
			t.Errorf("got up to %v between replies; want %v", gap, want)
		}
	}, "down-after-milliseconds", "30000")
}

func TestProberDoesNotBypassTheQueuesOrCountItsWaitAsSilence(t *testing.T) {
	const downAfter = 30 * time.Second
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		gap := r.longestGapWithout(masterOf(0), 2*downAfter, &r.fleet.routine, &r.fleet.urgent)
		if n := r.sdowns.n.Load(); gap <= downAfter || n != 0 {
			t.Errorf("got up to %v between replies and %d SDOWNs; want over %v and none", gap, n, downAfter)
		}
	}, "down-after-milliseconds", "30000")
}

// The instance serves again shortly before down-after expires. A wait in a queue would make it SDOWN.
func TestFailingInstanceIsProbedWithoutTheQueues(t *testing.T) {
	const period, downAfter = 2 * time.Second, 30 * time.Second
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		r.at(masterOf(0)).SetBusy(true)
		for r.observe(masterOf(0)).LatestCause == 0 {
			time.Sleep(gapPoll)
		}
		time.Sleep(downAfter - 5*period)
		// Two probes must remain, because only every other one is a PING, and an INFO does not end this silence.
		r.longestGapWithout(masterOf(0), period*5/2, &r.fleet.routine, &r.fleet.urgent)
		r.at(masterOf(0)).SetBusy(false)
		r.longestGapWithout(masterOf(0), downAfter, &r.fleet.routine, &r.fleet.urgent)
		if n := r.sdowns.n.Load(); n != 0 {
			t.Errorf("got %d SDOWNs; want none", n)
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
		latest := due.Add(pr.routineDelay(time.Now(), due))
		if !latest.After(due) || latest.Sub(pr.infoAt) >= 20*time.Second {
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
	} {
		if got := queueDelayLimit(c.period, c.downAfter); got != c.want {
			t.Errorf("period %v, down-after %v: got %v, want %v", c.period, c.downAfter, got, c.want)
		}
	}
}

func TestQueueReturnsDueStepsInOrder(t *testing.T) {
	var q probeQueue
	start := time.Unix(1000, 0)
	for _, seconds := range []time.Duration{2, 3, 1, 2} {
		q.add(&prober{}, start.Add(seconds*time.Second))
	}
	now := start.Add(2 * time.Second)
	for _, n := range []int{1, 2} {
		step, _ := q.takeDue(now)
		if after := step.due.Sub(start); after != time.Duration(n)*time.Second || len(step.probers) != n {
			t.Errorf("got %d probers that are due after %v; want %d after %d s", len(step.probers), after, n, n)
		}
	}
	if step, ok := q.takeDue(now); ok {
		t.Errorf("got the step for %v at %v", step.due, now)
	}
}
