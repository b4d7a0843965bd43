package probe

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
)

// These limit how many probers a queue makes runnable at once. The ratio is the priority of the queues.
const (
	routineBatch = 32
	urgentBatch  = 128
)

// probeQueue wakes probers at their probe times, one batch after another. If each prober were woken by its own timer,
// thousands would be runnable ahead of Raft's heartbeats whenever the CPU is short. The leader would lose its lease.
type probeQueue struct {
	// waking counts the probers of the current batch that have not run yet.
	waking sync.WaitGroup

	mu sync.Mutex
	// steps are ordered by time. There are few, because probe times lie on a grid.
	steps []queueStep
	// spare holds the empty lists of finished steps, so that the queue causes no garbage.
	spare [][]*prober
}

// queueStep lists the probers that are queued for one time.
type queueStep struct {
	due     time.Time
	probers []*prober
}

// queuedProbe is the place of an idle prober in the queues. Its entries for other times are outdated.
type queuedProbe struct {
	// routineAt is its time in [Fleet.routine], and urgentAt its time in [Fleet.urgent]. Zero means none.
	routineAt, urgentAt time.Time
	// postponed is true if a mass failure has moved routineAt.
	postponed bool
	// wokenBy is the queue that is waiting for the prober to run, or nil.
	wokenBy *probeQueue
}

// add queues a prober for the given time.
func (q *probeQueue) add(pr *prober, due time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	i, found := slices.BinarySearchFunc(q.steps, due, func(s queueStep, t time.Time) int { return s.due.Compare(t) })
	if !found {
		q.steps = slices.Insert(q.steps, i, queueStep{due: due})
		if last := len(q.spare) - 1; last >= 0 {
			q.steps[i].probers, q.spare = q.spare[last], q.spare[:last]
		}
	}
	q.steps[i].probers = append(q.steps[i].probers, pr)
}

// takeDue removes and returns the earliest step, if it is due.
func (q *probeQueue) takeDue(now time.Time) (queueStep, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.steps) == 0 || q.steps[0].due.After(now) {
		return queueStep{}, false
	}
	first := q.steps[0]
	q.steps = slices.Delete(q.steps, 0, 1)
	return first, true
}

// recycle takes back the list of a step that [probeQueue.takeDue] has returned.
func (q *probeQueue) recycle(step queueStep) {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(step.probers)
	q.spare = append(q.spare, step.probers[:0])
}

// serveDue calls wake for each entry that is due. wake reports whether it has woken the prober. After each batch,
// serveDue waits until those probers have run, and then gives all other goroutines a turn.
func (q *probeQueue) serveDue(batch int, wake func(pr *prober, due time.Time) bool) {
	woken := 0
	for {
		step, ok := q.takeDue(time.Now())
		if !ok {
			return
		}
		for _, pr := range step.probers {
			if !pr.isQueued.Load() || !wake(pr, step.due) {
				continue
			}
			if woken++; woken%batch == 0 {
				q.waking.Wait()
				runtime.Gosched()
			}
		}
		q.recycle(step)
	}
}

// runRoutineProbes starts the due routine probes at every step of the grid, until ctx is canceled.
func (f *Fleet) runRoutineProbes(ctx context.Context) {
	f.onEveryGridStep(ctx, func() { f.routine.serveDue(routineBatch, (*prober).wakeForRoutineProbe) })
}

// runUrgentProbes is [Fleet.runRoutineProbes] for the probes that are not routine, or have waited long enough.
func (f *Fleet) runUrgentProbes(ctx context.Context) {
	f.onEveryGridStep(ctx, func() { f.urgent.serveDue(urgentBatch, (*prober).wakeForUrgentProbe) })
}

// queueProbe queues the probe that is due at the given time. It returns the deadline for the prober's wait, which is
// due if the probe cannot be queued. The caller holds mu.
func (pr *prober) queueProbe(now, due time.Time) (deadline time.Time) {
	if _, counting := pr.track.Deadline(pr.limits()); counting {
		return due // A wait in a queue would count toward down-after.
	}
	if pr.period() < gridStep {
		return due // The probe may be due between the steps at which the queues are served.
	}
	pr.isQueued.Store(true)
	urgentAt := due
	if delay := pr.routineDelay(now, due); delay > 0 {
		urgentAt = due.Add(delay)
		pr.queued.routineAt = due
		pr.f.routine.add(pr, due)
	}
	pr.queued.urgentAt = urgentAt
	pr.f.urgent.add(pr, urgentAt)
	return urgentAt.Add(time.Hour) // An earlier deadline would bypass the queues just when the CPU is short.
}

// wakeForRoutineProbe wakes the prober if it is still in the routine queue for the given time. During a mass failure,
// it queues the probe for a later time instead, but only once.
func (pr *prober) wakeForRoutineProbe(due time.Time) bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if !pr.queued.routineAt.Equal(due) {
		return false
	}
	if !pr.queued.postponed && pr.f.hasFailoverBacklog() && pr.isRoutine(time.Now()) {
		if delay := pr.deferral(due); delay > 0 {
			pr.queued.routineAt, pr.queued.postponed = due.Add(delay), true
			pr.f.routine.add(pr, pr.queued.routineAt)
			return false
		}
	}
	pr.joinBatch(&pr.f.routine)
	pr.conn.Interrupt()
	return true
}

// wakeForUrgentProbe wakes the prober if it is still in the urgent queue for the given time.
func (pr *prober) wakeForUrgentProbe(due time.Time) bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if !pr.queued.urgentAt.Equal(due) {
		return false
	}
	pr.joinBatch(&pr.f.urgent)
	pr.conn.Interrupt()
	return true
}

// joinBatch takes the prober out of both queues, and counts it toward q's batch until it runs. The caller holds mu.
func (pr *prober) joinBatch(q *probeQueue) {
	q.waking.Add(1)
	pr.queued = queuedProbe{wokenBy: q}
}

// leaveQueues is called when the wait of an idle prober has ended. The prober leaves its batch before it sends
// anything, so an unresponsive instance cannot delay a queue. The caller holds mu.
func (pr *prober) leaveQueues() {
	if q := pr.queued.wokenBy; q != nil {
		q.waking.Done()
	}
	pr.queued = queuedProbe{}
	pr.isQueued.Store(false)
}
