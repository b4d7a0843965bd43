package failover_test

import (
	"maps"
	"reflect"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// settledGroup holds the inputs of an evaluation that found the group settled.
type settledGroup struct {
	revision     uint64
	observations map[raftfsm.Addr]detector.Observation
	memory       observed.Memory
}

// checkSettled checks the promise of [failover.IsSettled]. The executor skips the evaluations of a
// settled group until it is notified of a change, so those evaluations must have no effect.
func (c *cluster) checkSettled(v observed.View, next steps.Step) {
	if was := c.settled; was != nil && !c.executorIsNotified(v, was) {
		if !failover.IsSettled(v, next) {
			c.t.Fatalf("a settled group needs the step %#v, although nothing has changed", next)
		}
		if !reflect.DeepEqual(v.Memory, was.memory) {
			c.t.Fatalf("the memory of a settled group changed from\n%+v to\n%+v", was.memory, v.Memory)
		}
	}
	c.settled = nil
	if failover.IsSettled(v, next) {
		c.settled = &settledGroup{
			revision: c.master().Revision, observations: maps.Clone(c.obs),
			memory: v.Memory,
		}
	}
}

// executorIsNotified reports whether the executor would have evaluated the group since it was settled.
func (c *cluster) executorIsNotified(v observed.View, was *settledGroup) bool {
	m := c.master()
	// The executor does not skip a group whose master is unresponsive, or whose master's reply is overdue.
	if o := c.obs[m.Address]; m.Revision != was.revision || v.Unresponsive(m.Address) || o.IsOverdue(v.Now) {
		return true
	}
	for a, now := range c.obs {
		then := was.observations[a]
		if now.Down != then.Down || now.AuthRejected != then.AuthRejected ||
			now.Info != nil && now.Info.Differs(then.Info) {
			return true
		}
	}
	return false
}
