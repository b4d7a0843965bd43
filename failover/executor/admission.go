package executor

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/failover"
)

const (
	// maxPacedSteps limits the [failover.Paced] steps that run at a time. It is large enough for their commits and
	// confirmations to share round trips. More would only compete for the CPU, with each other and with Raft.
	maxPacedSteps = 128
	// maxDeferrableSteps leaves CPU time for the probes that a mass failure has postponed.
	maxDeferrableSteps = 64
)

// unusedTurnDelay is the longest time for which a worker stays free while groups wait for one. That happens if
// the group whose turn it was needs new readings first.
const unusedTurnDelay = 10 * time.Millisecond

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

// room returns how many more steps of the given urgency may run. While paced steps run or wait, one deferrable step
// runs at a time, so that a failover that never succeeds cannot stop the other work.
func (a *admission) room(u failover.Urgency) int {
	limit := a.parallel
	switch {
	case u == failover.Paced:
		limit = min(limit, maxPacedSteps)
	case u == failover.Deferrable && a.running[failover.Paced]+len(a.queues[failover.Paced]) > 0:
		limit = 1
	case u == failover.Deferrable:
		limit = min(limit, maxDeferrableSteps)
	}
	return max(0, limit-a.running[u])
}

// admit reports whether the step with the turn t may start now. Otherwise it queues t.
func (a *admission) admit(t turn) bool {
	queue := a.queues[t.urgency]
	place, _ := slices.BinarySearchFunc(queue, t, turn.compare)
	if place < a.room(t.urgency) {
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

// next returns the names of the groups whose turn has come, one for each free worker. The groups behind them are
// not evaluated, because the readings that they would request could expire before their turn.
func (a *admission) next() (names []string) {
	for u, queue := range a.queues {
		for _, t := range queue[:min(len(queue), a.room(failover.Urgency(u)))] {
			names = append(names, t.name)
		}
	}
	return names
}

// workers returns the number of running steps.
func (a *admission) workers() (n int) {
	for _, running := range a.running {
		n += running
	}
	return n
}
