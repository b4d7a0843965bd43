package main

import (
	"runtime"
	"runtime/debug"
)

const (
	// gcPercent is the default for GOGC. Nearly all of the heap is long-lived, so half of Go's default
	// saves a quarter of the memory at little cost.
	gcPercent = 50
	// relaxedGCPercent applies during a mass failure. A collection would then cost about as much CPU time as
	// the failovers themselves.
	relaxedGCPercent = 150
)

// tuneGC sets GOGC when a mass failure begins or ends. At its end, the heap is usually above the normal goal. If that
// goal applied immediately, every goroutine that allocates would wait for the whole collection, including Raft's
// heartbeats. One more collection therefore runs with the relaxed goal.
func tuneGC(massFailure bool) {
	if massFailure {
		debug.SetGCPercent(relaxedGCPercent)
		return
	}
	runtime.GC()
	debug.SetGCPercent(gcPercent)
}
