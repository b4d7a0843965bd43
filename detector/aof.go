package detector

import "time"

// AOFShare is the part of a master's replication stream that its AOF has too, between 0 and 1. The rest consists of PINGs
// and published messages.
type AOFShare float64

const (
	// aofSharePeriod is how long a period of writes determines the share.
	aofSharePeriod = time.Minute
	// aofShareMargin allows for a change in the mix of commands.
	aofShareMargin = 1.25
	// sporadicWrites is the size of the writes that a share of 0 still allows.
	sporadicWrites = 1024
)

// Of returns by how much the AOF is expected to grow with so many bytes of the stream. A negative number goes back in the
// stream.
func (s AOFShare) Of(bytes int64) int64 {
	if bytes < 0 {
		return -s.Of(-bytes)
	}
	return min(bytes, max(int64(float64(bytes)*float64(s)*aofShareMargin), sporadicWrites))
}

// AOFShare returns the share of the last writes. It is 1 if no two readings show it.
func (w Writes) AOFShare() AOFShare {
	var inAOF, inStream int64
	marks := w.recentMarks(aofSharePeriod)
	for n := 1; n < len(marks); n++ {
		if was, now := marks[n-1], marks[n]; was.aofSize > 0 && now.aofSize >= was.aofSize { // There was no rewrite.
			inAOF, inStream = inAOF+now.aofSize-was.aofSize, inStream+now.offset-was.offset
		}
	}
	if inAOF >= inStream {
		return 1
	}
	return AOFShare(float64(inAOF) / float64(inStream))
}

// unsyncedPeriod is the period of writes that a power failure can remove from an AOF with appendfsync everysec.
const unsyncedPeriod = 2 * time.Second

// MinAOFSize returns the smallest size that the AOF of d can have later, unless it is rewritten or replaced. tail is its
// growth in [LongestTail].
func (d Dataset) MinAOFSize(tail int64) int64 {
	return max(d.AOFSize-tail/int64(LongestTail/unsyncedPeriod), 1)
}

// aofHasShrunkSince reports whether the AOF of d is smaller than before, and no larger base file shows that a rewrite is
// the reason.
func (d Dataset) aofHasShrunkSince(before Dataset) bool {
	rewritten := d.AOFBaseSize > max(before.AOFBaseSize, emptyAOFSize)
	return d.AOFSize > 0 && d.AOFSize < before.AOFSize && !rewritten
}
