// Package watchdog distinguishes a stuck loop from one that is busy or idle.
package watchdog

import (
	"sync"
	"time"
)

// Loop tracks the progress of one loop. The loop calls [Loop.Step] when it starts work that should
// finish soon, and [Loop.Rest] before it waits for work, the network or a disk, because a restart
// would not shorten such a wait. The zero value is at rest.
type Loop struct {
	mu    sync.Mutex
	since time.Time // Start of the current step; zero at rest.
}

// Step records the start of a piece of work.
func (l *Loop) Step() {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = now
}

// Rest records that the loop is waiting.
func (l *Loop) Rest() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Time{}
}

// Stuck returns how long the current step has been running, or 0 at rest.
func (l *Loop) Stuck() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.since.IsZero() {
		return 0
	}
	return time.Since(l.since)
}
