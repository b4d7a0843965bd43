// Package budget checks that the product does no more work than its budgets allow. A budget counts
// work, such as allocations or commands, so its result does not depend on the speed or the load of
// the machine.
//
// The budgets of a package are at the top of its budget_test.go, and the names of their tests start
// with TestBudget. With -v, these tests log every measured cost.
package budget

import (
	"cmp"
	"maps"
	"slices"
	"testing"
)

// The numbers of groups with which every cost is measured.
const (
	fewGroups  = 5
	manyGroups = 10 * fewGroups
)

// growthTolerance is the share of its budget by which a cost may be higher with many groups than
// with few. It allows for random probe times and goroutine scheduling.
const growthTolerance = 0.1

// Budget is the limit of one cost.
type Budget struct {
	Max float64
	// Unit names the cost, such as "allocations per PING". The cost must be relative to something
	// that grows with the number of groups.
	Unit string
	// PerCluster is an additional allowance for work that all groups share, such as batched log
	// entries. It is divided by the number of groups.
	PerCluster float64
	// RaceExtra is added to Max under the race detector. Normally, the runtime packs tiny objects
	// without pointers into one allocation. The race detector allocates them one by one.
	RaceExtra float64
}

// Costs holds the measured cost for each budget.
type Costs map[Budget]float64

// Check calls measure with two numbers of groups, ten times apart. It fails the test if a cost
// exceeds its budget, or if a cost grows with the number of groups.
func Check(t testing.TB, measure func(groups int) Costs) {
	t.Helper()
	// A randomly sampled object would distort [MeasureMemory] if it were freed during a measurement.
	defer setProfileRate(0)()
	few, many := measure(fewGroups), measure(manyGroups)
	if len(few) == 0 || len(few) != len(many) {
		t.Fatalf("measured %d costs with %d groups and %d costs with %d groups; want the same costs, and at least one",
			len(few), fewGroups, len(many), manyGroups)
	}
	byUnit := func(a, b Budget) int { return cmp.Compare(a.Unit, b.Unit) }
	for _, b := range slices.SortedFunc(maps.Keys(few), byUnit) {
		t.Logf("%s: %.2f with %d groups, %.2f with %d groups; the budget is %.5g",
			b.Unit, few[b], fewGroups, many[b], manyGroups, b.limit(manyGroups))
		b.checkLimit(t, few[b], fewGroups)
		b.checkLimit(t, many[b], manyGroups)
		b.checkGrowth(t, few[b], many[b])
	}
}

// limit returns the highest cost that is allowed with the given number of groups.
func (b Budget) limit(groups int) float64 {
	limit := b.Max + b.PerCluster/float64(groups)
	if raceDetector {
		limit += b.RaceExtra
	}
	return limit
}

func (b Budget) checkLimit(t testing.TB, cost float64, groups int) {
	t.Helper()
	// This comparison is also false for NaN, which results if nothing was counted.
	if within := cost <= b.limit(groups); !within {
		t.Errorf("%s: measured %.2f with %d groups, but the budget is %.5g. Remove the extra work, or raise the "+
			"budget and give the reason in the commit message (see CONTRIBUTING.md).", b.Unit, cost, groups, b.limit(groups))
	}
}

func (b Budget) checkGrowth(t testing.TB, few, many float64) {
	t.Helper()
	if allowed := growthTolerance * b.Max; many-few > allowed {
		t.Errorf(
			"%s: the cost grew from %.2f with %d groups to %.2f with %d groups; the budget of %v allows a difference "+
				"of %.2f. This cost must not depend on the number of groups. Check for a loop over all groups or "+
				"instances.",
			b.Unit,
			few,
			fewGroups,
			many,
			manyGroups,
			b.Max,
			allowed,
		)
	}
}
