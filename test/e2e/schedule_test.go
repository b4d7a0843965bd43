package e2e

import (
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// slots limits the number of labs that run at a time. A lab is about a dozen processes that wait
// most of the time.
var slots = make(chan struct{}, 3*runtime.GOMAXPROCS(0))

// exclusiveTests has the tests that have called [runAlone].
var exclusiveTests sync.Map

// runAlone makes a test run while no other test does. It is for tests that overload the machine,
// and for tests that assert a real time limit with less than a few seconds to spare.
func runAlone(t *testing.T) { exclusiveTests.Store(t, true) }

// schedule makes a test parallel and waits for a free slot, unless the test runs [runAlone].
// Package testing starts the parallel tests only after all others have finished.
func schedule(t *testing.T) {
	t.Helper()
	if _, ok := exclusiveTests.Load(t); !ok {
		acquireSlot(t, slots)
	}
}

// parallelLimiter returns a function that makes a subtest parallel, with at most n such subtests
// running at a time.
func parallelLimiter(n int) func(*testing.T) {
	running := make(chan struct{}, n)
	return func(t *testing.T) {
		t.Helper()
		acquireSlot(t, running)
	}
}

func acquireSlot(t *testing.T, running chan struct{}) {
	t.Helper()
	t.Parallel()
	running <- struct{}{}
	t.Cleanup(func() { <-running })
}

// rounds returns the number of times that a test repeats its fault: E2E_ROUNDS if that is set, 20
// in the long tier, and otherwise usual.
func rounds(t *testing.T, usual int) int {
	t.Helper()
	return envInt(t, "E2E_ROUNDS", tier.Pick(usual, 20))
}

// envInt returns the value of an environment variable, or fallback if it is not set.
func envInt(t *testing.T, name string, fallback int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}
