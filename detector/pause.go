package detector

import "time"

// Pulse detects pauses of the whole process, such as a stop signal, a frozen virtual machine or CPU
// starvation. The caller records a beat at a fixed interval, and the delay of a beat is the length
// of the pause. The times must have a monotonic clock reading, so that a jump of the wall clock
// does not count as a pause.
type Pulse struct {
	// Every is the interval between beats. It must be positive.
	Every time.Duration
	last  time.Time
	total time.Duration
}

// Beat records a beat and returns how late it was. It returns 0 for the first beat.
func (p *Pulse) Beat(now time.Time) time.Duration {
	late := p.Late(now)
	p.last, p.total = now, p.total+late
	return late
}

// Total returns the sum of all delays, including that of the next beat.
func (p *Pulse) Total(now time.Time) time.Duration { return p.total + p.Late(now) }

// Late returns how long the next beat is overdue, or 0 if it is not overdue.
func (p *Pulse) Late(now time.Time) time.Duration {
	if p.last.IsZero() {
		return 0
	}
	return max(0, now.Sub(p.last)-p.Every)
}

// IsSignificantPause reports whether a pause of this node was long enough to invalidate the timers
// of an instance with the given down-after.
func IsSignificantPause(pause, downAfter time.Duration) bool { return pause > downAfter/10 }
