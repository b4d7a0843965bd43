package executor

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/budget"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// Raising a budget needs a reason in the commit message. The observations also cover a loop that
// visits the groups without evaluating them.
var (
	idleEvaluations  = budget.Budget{Max: 1.1, Unit: "evaluations per idle group and minute"}
	idleObservations = budget.Budget{Max: 80, Unit: "observations read per idle group and minute"}
)

func TestBudgetOfIdleGroups(t *testing.T) {
	tier.Extended(t)
	const minutes = 2
	budget.Check(t, func(groups int) (costs budget.Costs) {
		play(t, func(t *testing.T, w *harness) {
			w.pairs(groups)
			w.lead("a", nil)
			w.pass(30 * time.Second)
			views, observations := w.views.Swap(0), w.observations.Swap(0)
			if views < int64(groups) || observations < int64(groups) {
				t.Fatalf("counted %d views and %d observations; a new leader evaluates all %d groups, so the "+
					"counters are broken", views, observations, groups)
			}
			w.pass(minutes * time.Minute)
			costs = budget.Costs{
				idleEvaluations:  float64(w.views.Load()) / float64(groups*minutes),
				idleObservations: float64(w.observations.Load()) / float64(groups*minutes),
			}
		})
		return costs
	})
}
