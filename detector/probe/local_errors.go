package probe

import (
	"fmt"
	"time"
)

// localErrors summarizes the instances that this node cannot probe because of a local error, such
// as a lack of file descriptors.
type localErrors struct {
	total, affected int
	latestError     string    // The most recent of these errors.
	since           time.Time // When that error began.
}

// countLocalErrors counts the local errors in the latest observations of all instances.
func (f *Fleet) countLocalErrors() (s localErrors) {
	for _, pr := range f.probers.all() {
		s.total++
		if !pr.published.check(func(s *snapshot) bool { return s.obs.LocalError != "" }) {
			continue
		}
		s.affected++
		if o := pr.published.load().obs; o.LocalErrorSince.After(s.since) {
			s.latestError, s.since = o.LocalError, o.LocalErrorSince
		}
	}
	return s
}

// allAffectedFor returns how long local errors have prevented the probing of all instances, or 0 if
// any instance can be probed.
func (s localErrors) allAffectedFor(now time.Time) time.Duration {
	if s.affected == 0 || s.affected < s.total {
		return 0
	}
	return now.Sub(s.since)
}

// WithholdReason returns why this node does not vote on some or all instances, or "" if it votes on
// all.
func (f *Fleet) WithholdReason() string {
	if why := f.Braked(); why != "" {
		return why
	}
	s := f.countLocalErrors()
	if s.affected == 0 {
		return ""
	}
	return fmt.Sprintf("it cannot probe %d of %d instances because of a local error: %s", s.affected, s.total,
		s.latestError)
}
