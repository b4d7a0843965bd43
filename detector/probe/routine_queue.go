package probe

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
)

// routineBatch is how many routine probes are started before all other goroutines get a turn.
const routineBatch = 32

// routineQueue holds the watches that are waiting to send a routine probe. It gives those probes a low
// priority, which Go's scheduler cannot do. If each watch were woken by its own timer, thousands would
// queue ahead of Raft's heartbeats whenever the CPU is short, and the leader would lose its lease.
//
// No probe depends on the queue: a watch that is not woken probes when its read deadline expires.
type routineQueue struct {
	mu sync.Mutex
	// slots are ordered by time. There are few, because probe times lie on a grid.
	slots []routineSlot
	// spare holds the empty lists of finished slots, so that the queue causes no garbage.
	spare [][]*watch
}

// routineSlot lists the watches whose probes are due at one time.
type routineSlot struct {
	due     time.Time
	watches []*watch
}

// idleWait describes a watch's wait for its next probe.
type idleWait struct {
	deadline time.Time
	// queuedFor is the time of the watch's slot in the routine queue, or zero. Entries in other slots
	// are outdated.
	queuedFor time.Time
	// postponed is true if a mass failure has moved the probe to a later slot.
	postponed bool
}

// add queues a watch whose probe is due at the given time.
func (q *routineQueue) add(w *watch, due time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	i, found := slices.BinarySearchFunc(q.slots, due, func(s routineSlot, t time.Time) int { return s.due.Compare(t) })
	if !found {
		q.slots = slices.Insert(q.slots, i, routineSlot{due: due})
		if last := len(q.spare) - 1; last >= 0 {
			q.slots[i].watches, q.spare = q.spare[last], q.spare[:last]
		}
	}
	q.slots[i].watches = append(q.slots[i].watches, w)
}

// takeDue removes and returns the earliest slot, if it is due.
func (q *routineQueue) takeDue(now time.Time) (routineSlot, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.slots) == 0 || q.slots[0].due.After(now) {
		return routineSlot{}, false
	}
	first := q.slots[0]
	q.slots = slices.Delete(q.slots, 0, 1)
	return first, true
}

// recycle takes back the list of a slot that [routineQueue.takeDue] has returned.
func (q *routineQueue) recycle(slot routineSlot) {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(slot.watches)
	q.spare = append(q.spare, slot.watches[:0])
}

// runRoutineProbes starts the due routine probes at every step of the grid, until ctx is canceled.
func (f *Fleet) runRoutineProbes(ctx context.Context) {
	f.onEveryGridStep(ctx, func() {
		for {
			slot, ok := f.routine.takeDue(time.Now())
			if !ok {
				return
			}
			postpone := f.InMassFailure()
			for i, w := range slot.watches {
				w.serveRoutineProbe(slot.due, postpone)
				if (i+1)%routineBatch == 0 {
					runtime.Gosched()
				}
			}
			f.routine.recycle(slot)
		}
	})
}

// scheduleProbe makes the wait of an idle watch end when its next probe is due. If the probe may be
// deferred by maxDelay, the routine queue wakes the watch, and the deadline only limits the delay. The
// caller holds mu.
func (w *watch) scheduleProbe(due time.Time, maxDelay time.Duration) {
	w.wait = idleWait{deadline: w.capAtDownDeadline(due.Add(maxDelay))}
	w.conn.SetIdleDeadline(w.wait.deadline)
	if maxDelay > 0 {
		w.wait.queuedFor = due
		w.f.routine.add(w, due)
	}
}

// serveRoutineProbe wakes the watch if it is still waiting to send the probe that is due at the given
// time. If postpone is true, it queues the probe for a later time instead, but only once.
func (w *watch) serveRoutineProbe(due time.Time, postpone bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.idling || !w.wait.queuedFor.Equal(due) {
		return
	}
	if postpone && !w.wait.postponed {
		if delay := w.deferral(time.Now(), due); delay > 0 {
			w.postponeProbe(due, delay)
			return
		}
	}
	w.interrupt()
}

// postponeProbe moves a probe by up to delay. If down-after allows it, the probe keeps its low priority for
// as long again, because the failovers may still be using the CPU. The caller holds mu.
func (w *watch) postponeProbe(due time.Time, delay time.Duration) {
	if delay > gridStep {
		delay = delay.Truncate(gridStep)
	}
	left := maxProbeGap(w.plan.limits.DownAfter) - roundUpToGrid(w.f.budgetedPeriod(w.plan)) - delay
	w.scheduleProbe(due.Add(delay), max(0, min(delay, left)))
	w.wait.postponed = true
}
