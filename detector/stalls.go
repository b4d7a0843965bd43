package detector

import (
	"slices"
	"time"
)

const (
	// MinStall is the shortest delay of a reply that counts as a stall. A probe measures only the rest of a stall,
	// so this must be well below the length of the stalls that matter.
	MinStall = time.Second
	// StallWindow is how long a stall is remembered.
	StallWindow = 10 * time.Minute
)

// Stall is a period in which a master did not respond to a probe, although the connection stayed open.
type Stall struct {
	End time.Time
	// Length is a lower bound, because the stall may have begun before the probe was sent.
	Length time.Duration
}

// Stalls lists the stalls of an instance, oldest first. A value is immutable.
type Stalls []Stall

// Next returns the stalls after a reply that arrived at now. delay is the part of the response time that neither the
// network's round trip nor a pause of this node explains.
func (s Stalls) Next(delay time.Duration, now time.Time) Stalls {
	if delay < MinStall {
		return s
	}
	return append(slices.Clip(s.Recent(now)), Stall{End: now, Length: delay})
}

// Recent returns the stalls that ended within [StallWindow].
func (s Stalls) Recent(now time.Time) Stalls {
	for len(s) > 0 && now.Sub(s[0].End) > StallWindow {
		s = s[1:]
	}
	return s
}
