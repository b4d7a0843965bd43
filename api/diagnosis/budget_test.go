package diagnosis

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/budget"
)

// Raising a budget needs a reason in the commit message. The scheduler reads an observation
// whenever it visits an instance. The commands of the checks have their budgets in test/sim.
var (
	idleObservations = budget.Budget{Max: 78, Unit: "observations read per idle instance and minute"}
	idleChecks       = budget.Budget{Max: 6.2, Unit: "checks per idle instance and minute"}
	idleFullChecks   = budget.Budget{Max: 0.35, Unit: "full checks per idle instance and minute"}
)

// countingFleet reports every instance as healthy, and counts the observations that are read.
type countingFleet struct {
	fakeFleet
	observations atomic.Int64
}

func (f *countingFleet) Observe(raftfsm.Addr) (api.Observation, bool) {
	f.observations.Add(1)
	return api.Observation{Connected: true, LastAnyReply: time.Now(), LastReply: time.Now()}, true
}

// takeCounts returns the numbers of all checks and of full checks, and resets them.
func (c *countingInspector) takeCounts() (checks, fullChecks int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	checks, fullChecks = c.visits, c.full
	c.visits, c.full = 0, 0
	return checks, fullChecks
}

func TestBudgetOfBackgroundExamination(t *testing.T) {
	const minutes = 30
	budget.Check(t, func(groups int) (costs budget.Costs) {
		synctest.Test(t, func(t *testing.T) {
			node := newTestNode(t, "a", api.RoleLeader)
			for i := 1; i < groups; i++ { // The node already has one group.
				node.MustCommit(t, monitor(fmt.Sprint("m", i), fmt.Sprint("10.2.0.", i), fmt.Sprint("10.3.0.", i)))
			}
			fleet, inspector := &countingFleet{}, &countingInspector{}
			h := serve(t, node, fleet, inspector)
			go func() { _ = h.service.Duties(t.Context(), 1) }()
			pass(time.Minute)
			fleet.observations.Store(0)
			if _, fullChecks := inspector.takeCounts(); fullChecks < 2*groups {
				t.Fatalf(
					"got %d full checks in the first minute; want one for each of %d instances",
					fullChecks,
					2*groups,
				)
			}
			pass(minutes * time.Minute)
			checks, fullChecks := inspector.takeCounts()
			instanceMinutes := float64(2 * groups * minutes)
			costs = budget.Costs{
				idleObservations: float64(fleet.observations.Load()) / instanceMinutes,
				idleChecks:       float64(checks) / instanceMinutes,
				idleFullChecks:   float64(fullChecks) / instanceMinutes,
			}
		})
		return costs
	})
}
