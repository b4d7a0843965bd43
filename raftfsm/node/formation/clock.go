package formation

import (
	"fmt"
	"time"
)

// maxClockSkew is how far the wall clocks of two nodes may be apart. No verdict, leader or commit depends on them; what people read and
// order does: when a failover happened, and when a pause or a maintenance ends. It is far above the duration of a call, so that a clock can
// be compared when its message arrives.
const maxClockSkew = 5 * time.Minute

// ReportedClock returns the clock that a node reports in a message, and the zero Time for a version that reports none.
func ReportedClock(nowMs int64) time.Time {
	if nowMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(nowMs)
}

// ClockSkew returns by how much the clock of another node is ahead of the one here, and whether that is too much. A clock that is not
// reported counts as right.
func ClockSkew(there, here time.Time) (ahead time.Duration, tooLarge bool) {
	if there.IsZero() {
		return 0, false
	}
	ahead = there.Sub(here)
	return ahead, ahead > maxClockSkew || ahead < -maxClockSkew
}

// ClockSkewReason describes two nodes whose clocks are too far apart. The times follow the first colon, so that sparselog.Key ignores them.
func ClockSkewReason(one string, at time.Time, other string, otherAt time.Time) string {
	const layout = "2006-01-02 15:04:05Z"
	return fmt.Sprintf("the clocks of %s and %s are too far apart: %s and %s; the limit is %v; synchronize them, for example with NTP",
		one, other, at.UTC().Format(layout), otherAt.UTC().Format(layout), maxClockSkew)
}
