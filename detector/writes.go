package detector

import (
	"math"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Writes is how far the writes of a master had come, at the moments when it was read. By that a replica's offset says how old its data is, whatever an
// instance says of its link or its clock. The zero value knows nothing. A value is immutable.
type Writes struct {
	// replID is the history that the marks are of.
	replID string
	// former is the history that it was promoted from, whose offsets go on in its own; formerEnd is the first one that the two do not share.
	former    string
	formerEnd int64
	marks     []mark // the oldest first
	// Of the last reading.
	at              time.Time
	offset, written int64
	// runID and lastSave are of its process: when that wrote an RDB file last, by its own clock.
	runID    string
	lastSave int64
	// dumped is up to where the RDB file holds the writes at least; -1 for nowhere.
	dumped int64
	// left is since when it has gone on in another history, which nobody has taken over; zero where it has not.
	left time.Time
}

// mark is a reading that showed new writes.
type mark struct {
	read   time.Time
	came   time.Time // when the first of them came, as far as readings tell: in the middle since the last one
	before int64     // the offset of the reading before, -1 for none: who has no more lacks a write
	offset int64
	pings  int64 // how many PINGs may stand behind the last of them
}

// mostMarks bounds what is kept of one master; the oldest goes first, and older writes count as if they were as old as the next.
const mostMarks = 512

// pingSize is what a master's PING to its replicas adds to its offset.
const pingSize = 14

// Add is what is known after one more reading of a master. Marks older than keep are dropped.
func (w Writes) Add(now time.Time, i *Info, keep time.Duration) Writes {
	if i.Role != raftfsm.RoleMaster {
		return Writes{}
	}
	if i.Loading || i.Offset < 0 || !known(i.ReplID) {
		return w
	}
	saved := i.RunID == w.runID && i.LastSave != w.lastSave
	w.runID, w.lastSave = i.RunID, i.LastSave
	if i.ReplID != w.replID {
		if len(w.marks) > 0 && !slices.ContainsFunc(i.Replicas, func(r ReplicaLine) bool { return r.State == "online" }) {
			// It was restarted, or gave its backlog up for want of replicas: those that there were lack all that comes.
			if w.left.IsZero() {
				w.left = now
			}
			if saved {
				w.dumped = math.MaxInt64
			}
			return w
		}
		w = Writes{replID: i.ReplID, runID: i.RunID, lastSave: i.LastSave, dumped: -1}
	}
	w.former, w.formerEnd = i.ReplID2, i.SecondOffset
	elapsed := now.Sub(w.at)
	wrote := i.Written > w.written || !isPings(i.Offset-w.offset, elapsed)
	if w.at.IsZero() || wrote || i.Written != w.written { // a dump sets the count back
		first := 0
		for first < len(w.marks) && (now.Sub(w.marks[first].read) > keep || len(w.marks)-first >= mostMarks) {
			first++
		}
		m := mark{read: now, came: now, before: -1, offset: i.Offset, pings: mostPings(elapsed)}
		if !w.at.IsZero() {
			m.came = w.at.Add(elapsed / 2)
			if wrote {
				m.before = w.offset
			}
		}
		w.marks = append(slices.Clip(w.marks[first:]), m)
	}
	if saved && !w.at.IsZero() {
		w.dumped = w.offset
	}
	w.at, w.offset, w.written, w.left = now, i.Offset, i.Written, time.Time{}
	return w
}

// mostPings is how many PINGs a master sends in a time: one a second at most, and mostly one in ten.
func mostPings(d time.Duration) int64 { return int64(min(d, time.Minute)/time.Second) + 1 }

// isPings reports whether so many bytes of a master's stream may be PINGs alone.
func isPings(bytes int64, within time.Duration) bool {
	return bytes >= 0 && bytes%pingSize == 0 && bytes/pingSize <= mostPings(within)
}

// Lacks is when the first write had come that is missing in data of the given history, which was read at a moment: what the master showed later says nothing of it.
// It is zero where none is missing; ok is false where that cannot be known.
func (w Writes) Lacks(h History, read time.Time) (first time.Time, ok bool) {
	if !w.comparable(h) {
		return time.Time{}, false
	}
	for _, m := range w.marks {
		if m.read.After(read) {
			return time.Time{}, true
		}
		if lacks := m.offset - h.Offset; lacks > 0 && (h.Offset <= m.before || lacks%pingSize != 0 || lacks/pingSize > m.pings) {
			return m.came, true
		}
	}
	if w.left.After(read) {
		return time.Time{}, true
	}
	return w.left, true
}

// comparable reports whether offsets of a history mean the same in the master's.
func (w Writes) comparable(h History) bool {
	return known(h.ReplID) && h.Offset >= 0 && (h.ReplID == w.replID || h.ReplID == w.former && h.Offset < w.formerEnd)
}

// HasDump reports whether the master has written an RDB file while it was read.
func (w Writes) HasDump() bool { return w.dumped >= 0 && w.replID != "" }

// Dumped reports whether an RDB file of the master holds writes that are missing in data of the given history.
func (w Writes) Dumped(h History) bool { return w.comparable(h) && w.dumped > h.Offset }
