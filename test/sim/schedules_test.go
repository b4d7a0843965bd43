package sim

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"
)

var (
	firstSeed = flag.Int("seed", 1, "the first seed of TestSchedules and TestHistories")
	schedules = flag.Int("schedules", 3, "how many schedules of TestSchedules must count")
	histories = flag.Int("histories", 1, "how many histories TestHistories checks")
	replays   = flag.Int("replays", 20, "how often a seed that has failed is played again")
)

// replayedSeeds is how many of the seeds that have failed are played again.
const replayedSeeds = 3

// Nodes, their disks, their links and Redis fail while operators give orders. The checker's invariants hold at every moment, and everything is whole in the end.
func TestSchedules(t *testing.T) {
	var sum stats
	defer func() { sum.print(os.Stdout) }()
	for next := *firstSeed; sum.counted < *schedules && !t.Failed(); {
		if sum.uncounted > 10+*schedules {
			t.Fatalf("%d schedules did not count; want few", sum.uncounted)
		}
		more := *schedules - sum.counted
		runSeeds(t, "TestSchedules", next, more, &sum, runSchedule)
		next += more
	}
}

// runSchedule plays one fault alone, then many with orders, and then none.
func runSchedule(t *testing.T, seed int, brief bool, sum *stats) {
	t.Helper()
	simulate(t, nodesFor(seed), func(t *testing.T, w *harness) {
		w.brief = brief
		began, counts := time.Now(), false
		defer func() { sum.addSchedule(w, time.Since(began), counts) }()
		r := newRNG(uint64(seed))
		w.setUp(r)
		lone := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.solo == notSolo })
		w.measureOutage(lone[seed%len(lone)], r)
		counts = w.runFaultPhase(r)
		if w.proxyHits.Load() == 0 {
			t.Error("no client reached a master through a proxy; want many")
		}
	})
}

// seedTest plays one seed, and adds its figures to sum. brief leaves the state of everything out of a failure.
type seedTest func(t *testing.T, seed int, brief bool, sum *stats)

// runSeeds plays seeds side by side. It plays those again that fail, and reports how often they do: a seed does not fix the order of goroutines.
func runSeeds(t *testing.T, name string, first, count int, sum *stats, test seedTest) {
	t.Helper()
	failed := runParallel(t, "seed", first, count, func(t *testing.T, seed int) { test(t, seed, false, sum) })
	for _, seed := range failed[:min(len(failed), replayedSeeds)] {
		again := runParallel(t, fmt.Sprint("replay of ", seed), 1, *replays, func(t *testing.T, _ int) { test(t, seed, true, new(stats)) })
		t.Errorf("seed %d fails in %d of %d more runs: go test ./test/sim -run %s -seed %[1]d -schedules 1 -histories 1", seed, len(again), *replays, name)
	}
	if len(failed) > 0 {
		t.Errorf("these seeds have failed: %v", failed)
	}
}

// runParallel runs a test for each of some numbers, as many at a time as -parallel allows, and returns those for which it failed.
func runParallel(t *testing.T, name string, first, count int, test func(t *testing.T, number int)) (failed []int) {
	t.Helper()
	var mu sync.Mutex
	t.Run(name, func(t *testing.T) {
		for number := first; number < first+count; number++ {
			t.Run(fmt.Sprint(number), func(t *testing.T) {
				t.Parallel()
				defer func() {
					mu.Lock()
					defer mu.Unlock()
					if t.Failed() {
						failed = append(failed, number)
					}
				}()
				test(t, number)
			})
		}
	})
	slices.Sort(failed)
	return failed
}
