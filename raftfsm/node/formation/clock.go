package formation

import (
	"fmt"
	"time"
)

// maxClockSkew is the largest allowed difference between the wall clocks of two nodes. No verdict,
// election or commit depends on wall clocks, but the times that operators see and set do: when a
// failover happened, and when a pause or maintenance expires. The limit is far above the duration
// of a call, so a clock can simply be compared when its message arrives.
const maxClockSkew = 5 * time.Minute

// ReportedClock converts the time in a node's message. It returns the zero Time for 0, which
// versions that do not report their clock send.
func ReportedClock(nowMs int64) time.Time {
	if nowMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(nowMs)
}

// ClockSkew returns how far another node's clock is ahead of the local one, and whether the
// difference exceeds the limit in either direction. A clock that was not reported counts as
// correct.
func ClockSkew(there, here time.Time) (ahead time.Duration, tooLarge bool) {
	if there.IsZero() {
		return 0, false
	}
	ahead = there.Sub(here)
	return ahead, ahead > maxClockSkew || ahead < -maxClockSkew
}

// ClockSkewReason returns the message for two nodes whose clocks differ too much. The times come
// after the first colon, so that sparselog.Key ignores them.
func ClockSkewReason(one string, at time.Time, other string, otherAt time.Time) string {
	const layout = "2006-01-02 15:04:05Z"
	return fmt.Sprintf(
		"the clocks of %s and %s are too far apart: %s and %s; the limit is %v; synchronize them, for example with NTP",
		one,
		other,
		at.UTC().Format(layout),
		otherAt.UTC().Format(layout),
		maxClockSkew,
	)
}
