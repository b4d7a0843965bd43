package raftfsm

import "time"

// In every release, crash-after-milliseconds is 0 if the log entry does not set it. The proposer
// therefore writes the default for a new master into the entry.
const (
	CrashAfterOption = "crash-after-milliseconds"
	// DefaultCrashAfter is the default for a new master.
	DefaultCrashAfter = 2 * time.Second
)

// HasRaisedDownAfter reports whether down-after-milliseconds is above its default, which shows that
// the operator does not want fast failovers.
func (o Options) HasRaisedDownAfter() bool { return o.DownAfter > defaultOptions.DownAfter }

// InitialCrashAfter returns the crash-after-milliseconds for a new master that has these options
// and does not set that option itself: 0 (off) if down-after-milliseconds is above its default, and
// DefaultCrashAfter otherwise.
func (o Options) InitialCrashAfter() time.Duration {
	if o.HasRaisedDownAfter() {
		return 0
	}
	return DefaultCrashAfter
}
