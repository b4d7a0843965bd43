// Package backoff calculates the delays between the attempts of an operation that keeps failing.
package backoff

import (
	"math/rand/v2"
	"time"
)

// Policy is a delay that begins at First, and doubles with each further failure up to Max.
type Policy struct{ First, Max time.Duration }

// Delay returns the delay after the given number of consecutive failures, which is at least 1. It has no jitter, so
// that a decision or a documented schedule can depend on it. A retry loop uses [Policy.Start] instead.
func (p Policy) Delay(failures int) time.Duration {
	delay := min(p.First, p.Max)
	for ; failures > 1 && delay < p.Max; failures-- {
		delay += min(delay, p.Max-delay)
	}
	return delay
}

// Start returns the delays of a loop that has not failed yet.
func (p Policy) Start() Delays { return Delays{policy: p} }

// Delays counts the failures of one retry loop. It is not safe for concurrent use.
type Delays struct {
	policy   Policy
	failures int
}

// Next counts a failure, and returns the delay before the next attempt. The delay is up to a quarter shorter than the
// policy's, at random, so that loops which failed at the same moment do not keep retrying together.
func (d *Delays) Next() time.Duration {
	d.failures++
	delay := d.policy.Delay(d.failures)
	return delay - rand.N(delay/4+1)
}

// Reset forgets the failures.
func (d *Delays) Reset() { d.failures = 0 }
