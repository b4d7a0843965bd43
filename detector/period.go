package detector

import "time"

// The limits of [ProbePeriod].
const (
	ShortestProbePeriod = 50 * time.Millisecond
	LongestProbePeriod  = 2 * time.Second
)

// MaxInfoAge is the age that the latest INFO of a responsive instance does not exceed, unless the node
// is short of CPU time.
const MaxInfoAge = 15 * time.Second

// ProbePeriod returns the interval between probes: a tenth of down-after, clamped to the limits.
func ProbePeriod(downAfter time.Duration) time.Duration {
	return min(max(downAfter/10, ShortestProbePeriod), LongestProbePeriod)
}
