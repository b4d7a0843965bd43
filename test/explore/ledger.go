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
	// inTail is true if asynchronous replication may lose the write.
	inTail bool
	// holders are the instances that had the write at the last reading.
	holders []string
	// overwrittenOn is the instance on which a resync has replaced the last copy, or "".
	overwrittenOn string
}

// matters reports whether the application still expects to find the write.
func (w *write) matters(now time.Time) bool {
	return !w.ackedAt.IsZero() && !w.retired && (w.expires.IsZero() || now.Add(time.Second).Before(w.expires))
}

// ledger is the oracle. It knows every write, and judges only by the contents of the servers.
type ledger struct{ writes []*write }

func (l *ledger) newWrite() *write {
	w := &write{id: len(l.writes)}
	l.writes = append(l.writes, w)
	return w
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

// acceptTail records that a master has failed or was replaced, which may lose its last writes.
func (l *ledger) acceptTail(master string, now time.Time) {
	for _, w := range l.writes {
		w.inTail = w.inTail || w.ackedBy == master && now.Sub(w.ackedAt) <= acceptedTail
	}
}

// reading is the contents of one instance.
type reading struct {
	name string
	contents
	// afterFault is true if the process has exited, or its files were replaced, since the last reading.
	afterFault bool
}

// losses counts the writes whose last copy has vanished between two readings, by the cause.
type losses struct{ inFault, inTail, destroyed int }

// compare records a new reading of all instances. A write that has vanished from a running process was overwritten
// by a resync.
func (l *ledger) compare(readings []reading, now time.Time) (lost losses) {
	for _, w := range l.writes {
		var holders []string
		resynced := ""
		for _, r := range readings {
			if r.contents[w.id] {
				holders = append(holders, r.name)
			} else if !r.afterFault && slices.Contains(w.holders, r.name) {
				resynced = r.name
			}
		}
		switch {
		case len(holders) > 0:
			w.overwrittenOn = "" // The instances are not read at the same instant, so a copy can be missed.
			w.inTail = w.inTail && (len(holders) < len(readings) || now.Sub(w.ackedAt) <= acceptedTail)
		case len(w.holders) == 0 || !w.matters(now) || w.lostInFault: // A write is counted as lost only once.
		case resynced == "":
			w.lostInFault = true
			lost.inFault++
		case w.inTail:
			lost.inTail++
		default:
			w.overwrittenOn = resynced
			lost.destroyed++
		}
		w.holders = holders
	}
	return lost
}

// destroyed returns the writes outside the accepted tail whose last copy a resync has overwritten.
func (l *ledger) destroyed() []*write {
	return slices.DeleteFunc(slices.Clone(l.writes), func(w *write) bool { return w.overwrittenOn == "" })
}

// hasChangeMissingFrom reports whether a copy has a write or a deletion that the master does not have.
func (l *ledger) hasChangeMissingFrom(kept, master contents, now time.Time) bool {
	return slices.ContainsFunc(l.writes, func(w *write) bool {
		return w.matters(now) && kept[w.id] && !master[w.id] || w.retired && master[w.id] && !kept[w.id]
	})
}
