package detector

import "time"

// The limits of [ProbePeriod].
const (
	ShortestProbePeriod = 50 * time.Millisecond
	LongestProbePeriod  = 2 * time.Second
)

// ProbePeriod returns the interval between probes: a tenth of down-after, clamped to the limits.
func ProbePeriod(downAfter time.Duration) time.Duration {
	return min(max(downAfter/10, ShortestProbePeriod), LongestProbePeriod)
}
