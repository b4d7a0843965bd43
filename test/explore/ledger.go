package main

import (
	"slices"
	"time"
)

// acceptedTail is the documented 10 s, plus 2 s because Redis reports the age of a link in whole seconds, and
// the nodes read it once per second.
const acceptedTail = 12 * time.Second

// contents is a set of write IDs.
type contents map[int]bool

// write is one value that the application has tried to store.
type write struct {
	id int
	// ackedAt is zero unless the instance named ackedBy has acknowledged the write.
	ackedAt time.Time
	ackedBy string
	expires time.Time
	// retired is true if the application has overwritten or deleted the value.
	retired bool
	// lostInFault is true if a fault has removed the last copy. An old file may bring the write back.
	lostInFault bool
	// replaced is true if a restore has removed the value, and restored is true if the backup had it.
	replaced, restored bool
	// consumed counts the jobs that the client has removed from the queue after this write.
	consumed int
	// inTail is true if asynchronous replication may lose the write.
	inTail bool
	// inPartition is true if a partitioned instance has acknowledged the write, until the group has received it.
	inPartition bool
	// outlivedProcess is true if the process that acknowledged the write has exited while it had the write.
	outlivedProcess bool
	// holders are the instances that had the write at the last reading.
	holders []string
	// overwrittenOn is the instance on which a resync has replaced the last copy, or "".
	overwrittenOn string
	// excuse is the exception that allowed that resync, or "".
	excuse exception
}

// matters reports whether the application still expects to find the write.
func (w *write) matters(now time.Time) bool {
	return !w.ackedAt.IsZero() && !w.retired && (w.expires.IsZero() || now.Add(time.Second).Before(w.expires))
}

// ledger is the oracle. It knows every write, and judges only by the contents of the servers.
type ledger struct {
	writes []*write
	// synchronous is true if no acknowledged write may be lost as a tail.
	synchronous bool
}

func (l *ledger) newWrite() *write {
	w := &write{id: len(l.writes)}
	l.writes = append(l.writes, w)
	return w
}

// acknowledge records which instance has accepted a write. If that instance is partitioned, nthInPartition counts its
// writes since the partition began, at their earlier size, and is otherwise 0. A count ignores the time in which the instance was stopped.
func (l *ledger) acknowledge(w *write, by string, nthInPartition int) {
	w.ackedBy, w.holders, w.inPartition = by, []string{by}, nthInPartition > 0
	w.inTail = w.inPartition && !l.synchronous && time.Duration(nthInPartition)*writeInterval <= acceptedTail
}

// commandsPerWrite returns the highest average number of commands per write in the last 10 to 20 s. It exceeds 1 only
// while the consumer of the queue works.
func (l *ledger) commandsPerWrite(now time.Time) float64 {
	highest := 1.0
	for period := 10 * time.Second; period <= 20*time.Second; period += time.Second {
		consumed := 0
		for _, w := range l.writes {
			if now.Sub(w.ackedAt) <= period {
				consumed += w.consumed
			}
		}
		highest = max(highest, 1+float64(consumed)/float64(period/writeInterval))
	}
	return highest
}

func (l *ledger) retire(id int) { l.writes[id].retired = true }

// restore records that a backup has replaced all data.
func (l *ledger) restore(backup contents) {
	for _, w := range l.writes {
		w.restored, w.replaced = backup[w.id], !backup[w.id]
		w.retired, w.lostInFault, w.inTail = w.replaced, false, false
	}
}

func (l *ledger) hasReplaced(c contents) bool {
	return slices.ContainsFunc(l.writes, func(w *write) bool { return w.replaced && c[w.id] })
}

// isMissingRestored reports whether c has none of the restored data, or has gone back to the replaced data.
func (l *ledger) isMissingRestored(c contents) bool {
	return l.hasReplaced(c) || !slices.ContainsFunc(l.writes, func(w *write) bool { return w.restored && c[w.id] })
}

// acceptTail records that a master has failed or was replaced, which may lose its last writes. The tail of a
// partition is its beginning, and does not grow.
func (l *ledger) acceptTail(master string, now time.Time) {
	if l.synchronous {
		return
	}
	for _, w := range l.writes {
		w.inTail = w.inTail || w.ackedBy == master && !w.inPartition && now.Sub(w.ackedAt) <= acceptedTail
	}
}

// reading is the contents of one instance.
type reading struct {
	name string
	contents
	// afterFault is true if the process has exited, or its files were replaced, since the last reading.
	afterFault bool
	isMaster   bool
}

// losses counts the writes whose last copy has vanished between two readings, by the cause.
type losses struct{ inFault, excused, unexcused int }

// compare records a new reading of all instances. A write that has vanished from a running process was overwritten
// by a resync.
func (l *ledger) compare(readings []reading, now time.Time) (lost losses) {
	for _, w := range l.writes {
		var holders []string
		resynced, onSuccessor := "", false
		for _, r := range readings {
			had := slices.Contains(w.holders, r.name)
			if r.contents[w.id] {
				holders = append(holders, r.name)
				onSuccessor = onSuccessor || r.isMaster && r.name != w.ackedBy
			} else if had && !r.afterFault {
				resynced = r.name
			}
			w.outlivedProcess = w.outlivedProcess || had && r.afterFault && r.name == w.ackedBy
		}
		switch {
		case len(holders) > 0:
			w.overwrittenOn = "" // The instances are not read at the same instant, so a copy can be missed.
			w.inTail = w.inTail && (len(holders) < len(readings) || now.Sub(w.ackedAt) <= acceptedTail)
			w.inPartition = w.inPartition && len(holders) < len(readings) && !onSuccessor
		case len(w.holders) == 0 || !w.matters(now):
		case resynced == "":
			w.lostInFault = true
			lost.inFault++
		default:
			if w.overwrittenOn, w.excuse = resynced, w.excuseForResync(); w.excuse != "" {
				lost.excused++
			} else {
				lost.unexcused++
			}
		}
		w.holders = holders
	}
	return lost
}

// excuseForResync returns the exception that allows a resync to overwrite the last copy of the write, or "".
func (w *write) excuseForResync() exception {
	switch {
	case w.lostInFault:
		return lostEarlier
	case w.inTail:
		return shortTail
	}
	return ""
}

// overwritten returns the writes whose last copy on an instance a resync has overwritten.
func (l *ledger) overwritten() []*write {
	return slices.DeleteFunc(slices.Clone(l.writes), func(w *write) bool { return w.overwrittenOn == "" })
}

// hasChangeMissingFrom reports whether a copy has a write or a deletion that the master does not have.
func (l *ledger) hasChangeMissingFrom(kept, master contents, now time.Time) bool {
	return slices.ContainsFunc(l.writes, func(w *write) bool {
		return w.matters(now) && kept[w.id] && !master[w.id] || w.retired && master[w.id] && !kept[w.id]
	})
}
