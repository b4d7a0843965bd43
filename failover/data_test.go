package failover_test

import (
	"slices"
	"time"
)

// data is what a server has, and what Redis reports of its history. Copies share their slices, so
// the slices are replaced, never changed.
type data struct {
	keys    int64
	flushed bool // a client has deleted all keys
	// writes identifies every write that led to this data, and batches are the keys that exist. The
	// cluster sees neither: they are the truth that its decisions are checked against.
	writes  []string
	batches []batch
	// skipped lists the writes that were replicated but rejected, and needs has the requirements of the
	// writes that were sent through a proxy.
	skipped []string
	needs   map[string]requirements
	// bytes is the size of all writes, as in an AOF.
	bytes int64
	// libraries counts the function libraries.
	libraries int64
	// previous is the data before the last write, or nil.
	previous *data
	// volatile is the data of the previous process, if that had no persistence and this one has loaded an
	// RDB file.
	volatile *data
	// unplacedAt is when the data last passed through a file without offsets, and emptyAt is when it
	// began with an empty start.
	unplacedAt, emptyAt time.Time

	id, former        string
	formerEnd, offset int64
}

// batch is the keys that one write created.
type batch struct {
	write   string
	keys    int64
	expires time.Time // zero if the keys have no TTL
	bulk    int64     // the size of a large value in one of the keys
}

func (b batch) expired(now time.Time) bool { return !b.expires.IsZero() && !now.Before(b.expires) }

// keySize is the memory use of a key without a large value, and emptySize that of an empty server.
const keySize, emptySize = 60, 50_000

func (d *data) size() int64 {
	size := emptySize + keySize*d.keys
	for _, b := range d.batches {
		size += b.bulk
	}
	return size
}

func (d *data) liveSize(now time.Time) int64 {
	live := *d
	live.expire(now)
	return live.size()
}

// hasLiveData reports whether there is a function library, or a key that has not expired.
func (d *data) hasLiveData(now time.Time) bool {
	return d.libraries > 0 ||
		slices.ContainsFunc(d.batches, func(b batch) bool { return b.keys > 0 && !b.expired(now) })
}

// writesUnknownTo returns the writes that the other data never had, oldest first.
func (d *data) writesUnknownTo(other *data) []string {
	return slices.DeleteFunc(slices.Clone(d.writes), func(w string) bool { return slices.Contains(other.writes, w) })
}

// forget drops the data. If it is empty, that loses none of its writes.
func (d *data) forget() {
	if d.keys > 0 || d.libraries > 0 {
		*d = data{}
	}
	d.offset = 0
}

// record adds a write, after which the keys are the given ones.
func (d *data) record(write string, batches []batch) {
	previous := *d
	d.previous, d.writes = &previous, append(slices.Clip(d.writes), write)
	d.setKeys(batches)
}

func (d *data) setKeys(batches []batch) {
	d.batches, d.keys = batches, 0
	for _, b := range batches {
		d.keys += b.keys
	}
}

// expire deletes the expired keys, and returns their number.
func (d *data) expire(now time.Time) int64 {
	expired := func(b batch) bool { return b.expired(now) }
	if !slices.ContainsFunc(d.batches, expired) {
		return 0
	}
	had := d.keys
	d.setKeys(slices.DeleteFunc(slices.Clone(d.batches), expired))
	d.flushed = d.flushed || d.keys == 0
	return had - d.keys
}

// expiring returns the number of keys with a TTL.
func (d *data) expiring() (keys int64) {
	for _, b := range d.batches {
		if !b.expires.IsZero() {
			keys += b.keys
		}
	}
	return keys
}

// keysUnknownTo counts the unexpired keys that come from writes which the other data never had.
func (d *data) keysUnknownTo(other *data, now time.Time) (keys int64) {
	for _, b := range d.batches {
		if !b.expired(now) && !slices.Contains(other.writes, b.write) {
			keys += b.keys
		}
	}
	return keys
}
