package raftfsm

import "time"

// In every release, crash-after-milliseconds is 0 if the log entry does not set it. The proposer
// therefore writes the default for a new master into the entry.
const (
	CrashAfterOption = "crash-after-milliseconds"
	// UsualCrashAfter is the default for a new master.
	UsualCrashAfter = 2 * time.Second
)

// Patient reports whether down-after-milliseconds is above its default, which shows that the
// operator does not want fast failovers.
func (o Options) Patient() bool { return o.DownAfter > defaultOptions.DownAfter }

// CrashAfterOfNew returns the crash-after-milliseconds for a new master that has these options and
// does not set that option itself.
func (o Options) CrashAfterOfNew() time.Duration {
	if o.Patient() {
		return 0
	}
	return UsualCrashAfter
}
