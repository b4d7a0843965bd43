package detector

import (
	"math"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Writes records how a master's replication offset advanced over time. It translates a replica's
// offset into the age of its data, without relying on the link status or the clock that an instance
// reports. The zero value is an empty record. Values are immutable.
type Writes struct {
	// replID is the replication history that the marks belong to.
	replID string
	// parentReplID is the history that the master was promoted from, whose offsets continue in
	// replID. parentEnd is the first offset that the two histories do not share.
	parentReplID string
	parentEnd    int64
	marks        []writeMark // Oldest first.
	// readAt, offset and written are from the last reading.
	readAt          time.Time
	offset, written int64
	// runID identifies the process, and lastSave is the time of its last RDB save by its own clock.
	runID    string
	lastSave int64
	// savedOffset is an offset up to which the RDB file is known to contain all writes, or -1.
	savedOffset int64
	// divergedAt is when the master was first seen in a new history that no replica has joined, or with writes that
	// its offset does not show. It is zero otherwise.
	divergedAt time.Time
}

// writeMark is a reading that showed new writes.
type writeMark struct {
	readAt time.Time
	// writtenAt estimates when the first of the writes arrived: halfway since the previous reading.
	writtenAt time.Time
	// interval is the time since the previous reading.
	interval time.Duration
	// previousOffset is the offset of the previous reading, or -1. Data that ends there is missing
	// a write.
	previousOffset int64
	offset         int64
	maxPings       int64 // maxPings is the maximum number of PINGs that can follow the last write.
	// expired, changes and lastSave are [Info.Removed], [Info.ClientChanges] and [Info.LastSave] of the reading.
	expired, changes, lastSave int64
	aofSize                    int64
}

// maxMarks limits the marks that are kept for one master. See [withMark].
const maxMarks = 128

// pingSize is the number of bytes that a master's PING to its replicas adds to the offset.
const pingSize = 14

// Add returns the history of a master's writes, updated with a new INFO reading; w is not modified.
// If the instance has become a replica, the result is empty. A reading is ignored if the instance is loading, waits
// after a safe restart, or reports no replication position.
func (w Writes) Add(now time.Time, i *Info, o *raftfsm.Options) Writes {
	if i.Role != raftfsm.RoleMaster {
		if i.RunID != w.runID && i.ReplicatesFromUnusedAddr() {
			return w // After a safe restart, the record still shows which writes the replicas are missing.
		}
		return Writes{}
	}
	if i.Loading || i.Offset < 0 || !isValidReplID(i.ReplID) {
		return w
	}
	saved := i.RunID == w.runID && i.LastSave != w.lastSave
	w.runID, w.lastSave = i.RunID, i.LastSave
	if i.ReplID != w.replID {
		if len(w.marks) > 0 &&
			!slices.ContainsFunc(i.Replicas, func(r ReplicaLine) bool { return r.State == "online" }) {
			// The master restarted, or freed its backlog because it had no replicas. Its former
			// replicas are missing all writes from now on.
			if w.divergedAt.IsZero() {
				w.divergedAt = now
			}
			if saved {
				w.savedOffset = math.MaxInt64
			}
			return w
		}
		w = Writes{replID: i.ReplID, runID: i.RunID, lastSave: i.LastSave, savedOffset: -1}
	}
	w.parentReplID, w.parentEnd = i.ReplID2, i.SecondOffset
	elapsed := now.Sub(w.readAt)
	// In synchronous mode, barriers advance the offset even if clients only read. The counter of changes
	// then decides alone, unless a save has reset it.
	onlyBarriers := o.Synchronous() && i.Written == w.written && !saved
	wrote := i.Written > w.written || !onlyBarriers && !CouldBeOnlyPings(i.Offset-w.offset, elapsed)
	if w.readAt.IsZero() || wrote || i.Written != w.written { // An RDB save resets the counter.
		m := writeMark{
			readAt: now, writtenAt: now, previousOffset: -1, offset: i.Offset, maxPings: maxPingsWithin(elapsed),
			expired: i.Removed, changes: i.ClientChanges(), lastSave: i.LastSave, aofSize: i.AOFSize,
		}
		if !w.readAt.IsZero() {
			m.writtenAt, m.interval = w.readAt.Add(elapsed/2), elapsed
			if wrote {
				m.previousOffset = w.offset
			}
		}
		w.marks = withMark(w.marks, m)
	}
	if saved && !w.readAt.IsZero() {
		w.savedOffset = w.offset
	}
	switch {
	case i.BacklogFrom > 0 || len(i.Replicas) > 0:
		w.divergedAt = time.Time{}
	case wrote && !w.readAt.IsZero() && w.divergedAt.IsZero(): // Without a backlog, writes do not advance the offset.
		w.divergedAt = w.readAt.Add(elapsed / 2)
	}
	w.readAt, w.offset, w.written = now, i.Offset, i.Written
	return w
}

// withMark returns a copy of marks that ends in m. To stay within [maxMarks], it merges the two neighbors that
// cover the shortest period relative to their age. Their writes then all count as being as old as the first, so
// a lag is never understated. The mark of the first reading stays, because its writes are of unknown age.
func withMark(marks []writeMark, m writeMark) []writeMark {
	if len(marks) < maxMarks {
		return slices.Concat(marks, []writeMark{m})
	}
	best, least := 1, math.Inf(1)
	for n := 1; n+1 < len(marks); n++ {
		from, until := marks[n].writtenAt, marks[n+1].readAt
		if share := float64(until.Sub(from)) / float64(m.readAt.Sub(until)); share < least {
			best, least = n, share
		}
	}
	merged := marks[best+1]
	merged.writtenAt, merged.interval = marks[best].writtenAt, marks[best].interval
	merged.previousOffset = max(merged.previousOffset, marks[best].previousOffset)
	return slices.Concat(marks[:best], []writeMark{merged}, marks[best+2:], []writeMark{m})
}

// maxPingsWithin returns the maximum number of PINGs that a master sends to its replicas within d.
// It sends at most one per second, and by default one every ten seconds.
func maxPingsWithin(d time.Duration) int64 { return int64(min(d, time.Minute)/time.Second) + 1 }

// CouldBeOnlyPings reports whether the given growth of the replication stream could consist of
// PINGs only.
func CouldBeOnlyPings(bytes int64, within time.Duration) bool {
	return bytes >= 0 && bytes%pingSize == 0 && bytes/pingSize <= maxPingsWithin(within)
}

// OldestMissingWrite returns when the master received the oldest write that is missing from a
// replica. h is the replica's position, and read is when that position was read; later readings of
// the master are ignored. The result is zero if no write is missing. ok is false if the offsets are
// not comparable.
func (w Writes) OldestMissingWrite(h History, read time.Time) (first time.Time, ok bool) {
	if !w.isComparable(h) {
		return time.Time{}, false
	}
	for _, m := range w.marks {
		if m.readAt.After(read) {
			return time.Time{}, true
		}
		if lacks := m.offset - h.Offset; lacks > 0 &&
			(h.Offset <= m.previousOffset || lacks%pingSize != 0 || lacks/pingSize > m.maxPings) {
			return m.writtenAt, true
		}
	}
	if w.divergedAt.After(read) {
		return time.Time{}, true
	}
	return w.divergedAt, true
}

// LastInSync returns the time of the latest reading in which the master had no write beyond the position h. It returns
// the zero time if no reading shows that.
func (w Writes) LastInSync(h History) time.Time {
	offsetHidesWrites := !w.divergedAt.IsZero() && !w.divergedAt.After(w.readAt)
	if !w.isComparable(h) || offsetHidesWrites {
		return time.Time{}
	}
	if w.offset <= h.Offset {
		return w.readAt
	}
	for _, m := range slices.Backward(w.marks) {
		if m.offset <= h.Offset {
			return m.readAt
		}
	}
	return time.Time{}
}

// Understatement returns by how much the oldest missing write would be older than [Writes.OldestMissingWrite]
// estimates, if the writes between two readings had arrived at a steady rate.
func (w Writes) Understatement(h History, read time.Time) time.Duration {
	first, _ := w.OldestMissingWrite(h, read)
	for _, m := range w.marks {
		if m.writtenAt.Equal(first) {
			received := float64(max(h.Offset-m.previousOffset, 0)) / float64(max(m.offset-m.previousOffset, 1))
			return time.Duration(max(0.5-received, 0) * float64(m.interval))
		}
	}
	return 0
}

// RateBefore returns by how many bytes per second the offset grew until it reached p at the time end. The average
// covers at least the given period, if the record is that long. The result is 0 for an idle master, and if the record
// is of another history.
func (w Writes) RateBefore(p raftfsm.Position, end time.Time, period time.Duration) int64 {
	if p.ReplID != w.replID || len(w.marks) == 0 {
		return 0
	}
	begin, n := end.Add(-period), 0
	for n+1 < len(w.marks) && !w.marks[n+1].readAt.After(begin) && w.marks[n+1].offset <= p.Offset {
		n++
	}
	// The master was idle from that mark until the last reading before the next one.
	idleUntil, offset := w.readAt, w.marks[n].offset
	if n+1 < len(w.marks) {
		idleUntil = w.marks[n+1].readAt.Add(-w.marks[n+1].interval)
	}
	since := w.marks[n].readAt
	if since.Before(begin) {
		since = slices.MinFunc([]time.Time{idleUntil, begin}, time.Time.Compare)
	}
	bytes, elapsed := p.Offset-offset, max(end.Sub(since), time.Second)
	if bytes <= 0 || CouldBeOnlyPings(bytes, elapsed) {
		return 0
	}
	return int64(math.Ceil(float64(bytes) / elapsed.Seconds()))
}

// TailBytes returns how much the master writes in [LongestTail], at its rate before it reached p at the time end.
func (w Writes) TailBytes(p raftfsm.Position, end time.Time) int64 {
	return w.RateBefore(p, end, LongestTail) * int64(LongestTail/time.Second)
}

// recentMarks returns the last marks, which cover at least the given period if the record is that long.
func (w Writes) recentMarks(period time.Duration) []writeMark {
	n := 0
	for n+1 < len(w.marks) && w.readAt.Sub(w.marks[n+1].readAt) >= period {
		n++
	}
	return w.marks[n:]
}

// ExpiriesPerByte returns how many keys have expired per byte of the replication stream, in about the given period
// before the last reading.
func (w Writes) ExpiriesPerByte(period time.Duration) float64 {
	marks := w.recentMarks(period)
	if len(marks) < 2 {
		return 0
	}
	first, last := marks[0], marks[len(marks)-1]
	return float64(max(last.expired-first.expired, 0)) / float64(max(last.offset-first.offset, 1))
}

// ChangesPerSecond returns the rate of the clients' changes in the last intervals that cover the given period. A save
// resets the count, so an earlier interval replaces one with a save. The result known is false if there is no interval.
func (w Writes) ChangesPerSecond(period time.Duration) (rate float64, known bool) {
	var changes int64
	var elapsed time.Duration
	for n := len(w.marks) - 1; n > 0 && elapsed < period; n-- {
		if was, now := w.marks[n-1], w.marks[n]; was.lastSave == now.lastSave {
			changes, elapsed = changes+now.changes-was.changes, elapsed+now.interval
		}
	}
	return float64(max(changes, 0)) / max(elapsed, time.Second).Seconds(), elapsed > 0
}

// FirstWrite returns when the first write arrived that the record shows, or zero if the master has been idle.
func (w Writes) FirstWrite() time.Time {
	for _, m := range w.marks {
		if m.previousOffset >= 0 {
			return m.writtenAt
		}
	}
	return time.Time{}
}

// MayBeOlder reports whether first, a result of [Writes.OldestMissingWrite], is only the beginning of the record.
// The master already had the write at the first reading, so the write may be of any age.
func (w Writes) MayBeOlder(first time.Time) bool {
	return len(w.marks) > 0 && first.Equal(w.marks[0].writtenAt)
}

// isComparable reports whether the offset of h can be compared with the master's offsets.
func (w Writes) isComparable(h History) bool {
	inSharedParent := h.ReplID == w.parentReplID && h.Offset < w.parentEnd
	return isValidReplID(h.ReplID) && h.Offset >= 0 && (h.ReplID == w.replID || inSharedParent)
}

// HasSavedRDB reports whether the master has saved an RDB file since the record began.
func (w Writes) HasSavedRDB() bool { return w.savedOffset >= 0 && w.replID != "" }

// RDBIsAheadOf reports whether the master's RDB file contains writes that are missing from data at
// position h.
func (w Writes) RDBIsAheadOf(h History) bool { return w.isComparable(h) && w.savedOffset > h.Offset }
