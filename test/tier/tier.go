// Package tier decides how much of the test suite runs. There are three tiers, and each includes the one before it:
//
//   - the default, which "make test" runs;
//   - extended (TEST_EXTENDED=1), which .ci/run runs: slow tests, further real-process tests, and tests that need
//     root or more programs than Go and Redis;
//   - long (TEST_LONG=1), which "make test-long" runs: the slowest tests, and more seeds and rounds.
package tier

import (
	"os"
	"testing"
)

// SkipAttribute marks a test that is skipped because it belongs to another run. The test runner
// counts these tests separately from those that are skipped because something is missing.
const SkipAttribute = "skipped-tier"

// Extended skips the test unless the extended or the long tier is selected.
func Extended(t testing.TB) {
	t.Helper()
	if !isExtended() {
		Elsewhere(t, "set TEST_EXTENDED=1 to run it")
	}
}

// LongOnly skips the test unless the long tier is selected.
func LongOnly(t testing.TB) {
	t.Helper()
	if !Long() {
		Elsewhere(t, "set TEST_LONG=1 to run it")
	}
}

// Elsewhere skips a test that belongs to another run. How tells the reader how to run the test.
func Elsewhere(t testing.TB, how string) {
	t.Helper()
	t.Attr(SkipAttribute, how)
	t.Skip(how)
}

func isExtended() bool { return os.Getenv("TEST_EXTENDED") != "" || Long() }

// Long reports whether the long tier is selected.
func Long() bool { return os.Getenv("TEST_LONG") != "" }

// Pick returns long in the long tier, and short otherwise.
func Pick[T any](short, long T) T {
	if Long() {
		return long
	}
	return short
}

// PickOfThree is [Pick] with a separate value for the extended tier.
func PickOfThree[T any](short, extended, long T) T {
	if isExtended() {
		return Pick(extended, long)
	}
	return short
}
