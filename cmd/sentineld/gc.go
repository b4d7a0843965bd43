package main

import (
	"runtime/debug"
	"time"
)

const (
	// gcPercent is the default for GOGC. Nearly all of the heap is long-lived, so half of Go's default
	// saves a quarter of the memory at little cost.
	gcPercent = 50
	// relaxedGCPercent applies for relaxedGCTime when many masters have failed. A collection at that
	// moment would cost about as much CPU time as the failovers themselves.
	relaxedGCPercent = 150
	relaxedGCTime    = 10 * time.Second
)

// tuneGC sets the default for GOGC. It returns a function that postpones collections for a while.
func tuneGC() (relax func()) {
	debug.SetGCPercent(gcPercent)
	restore := time.AfterFunc(relaxedGCTime, func() { debug.SetGCPercent(gcPercent) })
	restore.Stop()
	return func() {
		debug.SetGCPercent(relaxedGCPercent)
		restore.Reset(relaxedGCTime)
	}
}
