package executor

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
)

// maxPacedSteps limits the [failover.Paced] steps that run at a time. It is large enough for their commits and
// confirmations to share round trips. More would only compete for the CPU, with each other and with Raft.
const maxPacedSteps = 64

// turn is a group's place among those that wait for a worker.
type turn struct {
	urgency failover.Urgency
	since   time.Time
	name    string
}

func (t turn) compare(u turn) int {
	return cmp.Or(t.since.Compare(u.since), strings.Compare(t.name, u.name))
}

// admission decides when a step may start. Each urgency has its own workers and its own queue, oldest first. The
// queues hold no steps: a group is evaluated again when its turn has come.
type admission struct {
	// parallel is [Options.Parallel].
	parallel int
	running  [failover.Deferrable + 1]int
	queues   [failover.Deferrable + 1][]turn
}

// hasRoom reports whether another step of the given urgency may run. While paced steps run, one deferrable step
// runs at a time, so that a failover that never succeeds cannot stop the other work.
func (a *admission) hasRoom(u failover.Urgency) bool {
	limit := a.parallel
	switch {
	case u == failover.Paced:
		limit = min(limit, maxPacedSteps)
	case u == failover.Deferrable && a.running[failover.Paced] > 0:
		limit = 1
	}
	return a.running[u] < limit
}

// admit reports whether the step with the turn t may start now. Otherwise it queues t.
func (a *admission) admit(t turn) bool {
	queue := a.queues[t.urgency]
	place, _ := slices.BinarySearchFunc(queue, t, turn.compare)
	if place == 0 && a.hasRoom(t.urgency) {
		return true
	}
	a.queues[t.urgency] = slices.Insert(queue, place, t)
	return false
}

// withdraw removes t from its queue, if it is there.
func (a *admission) withdraw(t turn) {
	queue := a.queues[t.urgency]
	if place, found := slices.BinarySearchFunc(queue, t, turn.compare); found {
		a.queues[t.urgency] = slices.Delete(queue, place, place+1)
	}
}

// next returns the name of the group whose turn has come, or false if there is none.
func (a *admission) next() (name string, ok bool) {
	for u, queue := range a.queues {
		if len(queue) > 0 && a.hasRoom(failover.Urgency(u)) {
			return queue[0].name, true
		}
	}
	return "", false
}

// workers returns the number of running steps.
func (a *admission) workers() (n int) {
	for _, running := range a.running {
		n += running
	}
	return n
}
