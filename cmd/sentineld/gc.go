package main

import "runtime/debug"

const (
	// gcPercent is the default for GOGC. Nearly all of the heap is long-lived, so half of Go's default
	// saves a quarter of the memory at little cost.
	gcPercent = 50
	// relaxedGCPercent applies during a mass failure. A collection would then cost about as much CPU time as
	// the failovers themselves.
	relaxedGCPercent = 150
)

// tuneGC sets GOGC for normal operation, or for a mass failure.
func tuneGC(massFailure bool) {
	if massFailure {
		debug.SetGCPercent(relaxedGCPercent)
	} else {
		debug.SetGCPercent(gcPercent)
	}
}
