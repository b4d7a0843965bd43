package probe

import (
	"fmt"
	"time"
)

// unseenCount summarizes the instances that this node cannot probe because of a local error, such
// as a lack of file descriptors.
type unseenCount struct {
	all, unseen int
	why         string    // The most recent of these errors.
	since       time.Time // When that error began.
}

// countUnseen counts the local errors in the latest observations of all instances.
func (f *Fleet) countUnseen() (s unseenCount) {
	for w := range f.all() {
		s.all++
		if o := w.snapshot.Load().obs; o.Unseen != "" {
			s.unseen++
			if o.UnseenSince.After(s.since) {
				s.why, s.since = o.Unseen, o.UnseenSince
			}
		}
	}
	return s
}

// allFor returns how long local errors have prevented the probing of all instances, or 0 if any
// instance can be probed.
func (s unseenCount) allFor(now time.Time) time.Duration {
	if s.unseen == 0 || s.unseen < s.all {
		return 0
	}
	return now.Sub(s.since)
}

// Withheld returns why this node does not vote on some or all instances, or "" if it votes on all.
func (f *Fleet) Withheld() string {
	if why := f.Braked(); why != "" {
		return why
	}
	s := f.countUnseen()
	if s.unseen == 0 {
		return ""
	}
	return fmt.Sprintf("it cannot probe %d of %d instances because of a local error: %s", s.unseen, s.all, s.why)
}
