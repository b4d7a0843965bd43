package raftfsm

import "time"

// The option crash-after-milliseconds is 0 in an entry that does not name it, in every release. A new master's default is written into its entry by whoever
// proposes it.
const (
	CrashAfterOption = "crash-after-milliseconds"
	// CrashAfterLevel is the feature level that the option needs.
	CrashAfterLevel = 6
	// UsualCrashAfter is the default of a new master.
	UsualCrashAfter = 2 * time.Second
)

// Patient reports whether down-after is above its default: somebody wants no quick failover.
func (o Options) Patient() bool { return o.DownAfter > defaultOptions.DownAfter }

// CrashAfterOfNew returns the crash-after-milliseconds of a master that is added with these options and names none.
func (o Options) CrashAfterOfNew() time.Duration {
	if o.Patient() {
		return 0
	}
	return UsualCrashAfter
}
