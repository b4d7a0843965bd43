package probe

import (
	"fmt"
	"time"
)

// unseenCount is how many instances this node cannot look at for a reason of its own, such as a want of descriptors.
type unseenCount struct {
	all, unseen int
	why         string    // of one of them
	since       time.Time // when the last of them was lost from sight
}

// countUnseen looks at the last observation of every instance.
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

// allFor returns for how long nothing at all could be looked at; 0 where anything can.
func (s unseenCount) allFor(now time.Time) time.Duration {
	if s.unseen == 0 || s.unseen < s.all {
		return 0
	}
	return now.Sub(s.since)
}

// Withheld is why this node has no verdict, on any instance or on some; "" where it judges all.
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
