package detector

import (
	"slices"
	"time"
)

// RoundTripWindow estimates the network round trip to an instance from its latest probes. The zero
// value has no samples.
type RoundTripWindow struct {
	samples [4]time.Duration // newest first
	count   int
}

// Record adds the response time of a probe, and drops the oldest sample if the window is full.
func (w *RoundTripWindow) Record(took time.Duration) {
	copy(w.samples[1:], w.samples[:])
	w.samples[0] = took
	w.count = min(w.count+1, len(w.samples))
}

// Estimate returns the shortest response time in the window, so that a slow command or a stalled
// process is not mistaken for distance. It returns 0 if there are no samples.
func (w *RoundTripWindow) Estimate() time.Duration {
	if w.count == 0 {
		return 0
	}
	return slices.Min(w.samples[:w.count])
}

const (
	// allowanceStep is the granularity of [RoundTripAllowance]. The fixed part of every time limit
	// already covers a shorter round trip.
	allowanceStep = 10 * time.Millisecond
	// maxAllowance prevents an overloaded instance from extending time limits indefinitely.
	maxAllowance = time.Second
)

// RoundTripAllowance returns the time to add to a time limit for each round trip that the limit
// covers. It is 0 in a LAN.
func RoundTripAllowance(roundTrip time.Duration) time.Duration {
	return min(roundTrip.Truncate(allowanceStep), maxAllowance)
}
