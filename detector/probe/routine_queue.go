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

// routineQueue holds the probers that are waiting to send a routine probe. It gives those probes a low
// priority, which Go's scheduler cannot do. If each prober were woken by its own timer, thousands would
// queue ahead of Raft's heartbeats whenever the CPU is short, and the leader would lose its lease.
//
// No probe depends on the queue: a prober that is not woken probes when its read deadline expires.
type routineQueue struct {
	mu sync.Mutex
	// slots are ordered by time. There are few, because probe times lie on a grid.
	slots []routineSlot
	// spare holds the empty lists of finished slots, so that the queue causes no garbage.
	spare [][]*prober
}

// routineSlot lists the probers whose probes are due at one time.
type routineSlot struct {
	due     time.Time
	probers []*prober
}

// queuedProbe is a prober's place in the routine queue. Its entries in other slots are outdated.
type queuedProbe struct {
	due time.Time
	// postponed is true if a mass failure has moved the probe to a later slot.
	postponed bool
}

// add queues a prober whose probe is due at the given time.
func (q *routineQueue) add(pr *prober, due time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	i, found := slices.BinarySearchFunc(q.slots, due, func(s routineSlot, t time.Time) int { return s.due.Compare(t) })
	if !found {
		q.slots = slices.Insert(q.slots, i, routineSlot{due: due})
		if last := len(q.spare) - 1; last >= 0 {
			q.slots[i].probers, q.spare = q.spare[last], q.spare[:last]
		}
	}
	q.slots[i].probers = append(q.slots[i].probers, pr)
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
	clear(slot.probers)
	q.spare = append(q.spare, slot.probers[:0])
}

// runRoutineProbes starts the due routine probes at every step of the grid, until ctx is canceled.
func (f *Fleet) runRoutineProbes(ctx context.Context) {
	f.onEveryGridStep(ctx, func() {
		for {
			slot, ok := f.routine.takeDue(time.Now())
			if !ok {
				return
			}
			postpone := f.hasFailoverBacklog()
			for i, pr := range slot.probers {
				pr.serveRoutineProbe(slot.due, postpone)
				if (i+1)%routineBatch == 0 {
					runtime.Gosched()
				}
			}
			f.routine.recycle(slot)
		}
	})
}

// queueProbe adds the prober to the routine queue if its next probe is routine. It returns the latest
// time for that probe. The caller holds mu.
func (pr *prober) queueProbe(now, due time.Time) (latest time.Time) {
	pr.queued = queuedProbe{}
	limit := queueDelayLimit(pr.f.budgetedPeriod(pr.plan), pr.plan.limits.DownAfter)
	limit = min(limit, pr.infoAt.Add(maxQueuedInfoAge).Sub(due))
	if limit <= 0 || !pr.isRoutine(now) {
		return due
	}
	pr.queued.due = due
	pr.f.routine.add(pr, due)
	return due.Add(limit)
}

// serveRoutineProbe wakes the prober if it is still waiting to send the probe that is due at the given
// time. If postpone is true, it queues the probe for a later time instead, but only once.
func (pr *prober) serveRoutineProbe(due time.Time, postpone bool) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if !pr.idling || !pr.queued.due.Equal(due) {
		return
	}
	if postpone && !pr.queued.postponed && pr.isRoutine(time.Now()) {
		if delay := pr.deferral(due); delay > 0 {
			pr.queued = queuedProbe{due: due.Add(delay), postponed: true}
			pr.f.routine.add(pr, pr.queued.due)
			return
		}
	}
	pr.conn.Interrupt()
}
