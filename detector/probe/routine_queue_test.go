package probe

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRoutineProbeIsLateByAtMostItsDeferralIfQueueIsNotServed(t *testing.T) {
	const period, downAfter, poll = 2 * time.Second, 30 * time.Second, 10 * time.Millisecond
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		var gap time.Duration
		for end := time.Now().Add(downAfter); time.Now().Before(end); time.Sleep(poll) {
			synctest.Wait()
			r.fleet.routine.takeDue(end.Add(time.Hour)) // The watches of this slot are never woken.
			gap = max(gap, time.Since(r.observe(masterOf(0)).LastReply))
		}
		if want := period + probeDeferral(period, downAfter); gap > want || gap < want-poll {
			t.Errorf("got up to %v between replies; want %v", gap, want)
		}
	}, "down-after-milliseconds", "30000")
}

// Postponing a probe moves the deadline of the socket, which is also how a watch is woken.
func TestPostponingARoutineProbeDoesNotDelayARefresh(t *testing.T) {
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		w, _ := r.fleet.watches.lookup(addrOf(masterOf(0)))
		for range 20 {
			time.Sleep(gridStep + time.Millisecond)
			synctest.Wait()
			w.mu.Lock()
			due := w.wait.queuedFor
			w.mu.Unlock()
			if due.IsZero() {
				r.t.Fatal("the probe of a healthy master is not queued")
			}
			w.refresh()
			w.serveRoutineProbe(due, true)
			synctest.Wait()
			if age := time.Since(r.observe(masterOf(0)).InfoAt); age != 0 {
				r.t.Fatalf("the INFO is %v old after a refresh", age)
			}
		}
	}, "down-after-milliseconds", "30000")
}

func TestRoutineQueueReturnsDueSlotsInOrder(t *testing.T) {
	var q routineQueue
	start := time.Unix(1000, 0)
	for _, seconds := range []time.Duration{2, 3, 1, 2} {
		q.add(&watch{}, start.Add(seconds*time.Second))
	}
	now := start.Add(2 * time.Second)
	for _, n := range []int{1, 2} {
		slot, _ := q.takeDue(now)
		if after := slot.due.Sub(start); after != time.Duration(n)*time.Second || len(slot.watches) != n {
			t.Errorf("got %d watches that are due after %v; want %d after %d s", len(slot.watches), after, n, n)
		}
	}
	if slot, ok := q.takeDue(now); ok {
		t.Errorf("got the slot for %v at %v", slot.due, now)
	}
}
