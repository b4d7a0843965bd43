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

func TestPostponedProbeIsSentWithinHalfOfDownAfter(t *testing.T) {
	const downAfter = 10 * time.Second
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(time.Second)
		r.fleet.stretch.Store(3000) // The period grows from 1 s to 3 s.
		time.Sleep(10 * time.Second)
		synctest.Wait()
		w, _ := r.fleet.watches.lookup(addrOf(masterOf(0)))
		w.serveRoutineProbe(w.wait.queuedFor, true)
		w.mu.Lock()
		defer w.mu.Unlock()
		if gap := w.wait.deadline.Sub(r.observe(masterOf(0)).LastReply); !w.wait.postponed || gap >= downAfter/2 {
			r.t.Errorf("got %+v, and a gap of up to %v; want a postponed probe within %v", w.wait, gap, downAfter/2)
		}
	}, "down-after-milliseconds", "10000")
}

// Postponing a probe moves the deadline of the socket, which would undo a wake-up.
func TestWokenWatchIsNoLongerIdle(t *testing.T) {
	withGroups(t, 1, func(r *harness, masterOf func(int) string) {
		r.start()
		time.Sleep(15 * time.Second)
		synctest.Wait()
		w, _ := r.fleet.watches.lookup(addrOf(masterOf(0)))
		w.mu.Lock()
		defer w.mu.Unlock()
		before := w.idling
		w.wakeUp()
		if !before || w.idling {
			r.t.Errorf("idling is %t before the wake-up and %t after it; want true and false", before, w.idling)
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
