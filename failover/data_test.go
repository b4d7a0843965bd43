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

	id, former        string
	formerEnd, offset int64
}

// batch is the keys that one write created.
type batch struct {
	write   string
	keys    int64
	expires time.Time // zero if the keys have no TTL
}

func (b batch) expired(now time.Time) bool { return !b.expires.IsZero() && !now.Before(b.expires) }

// forget drops the data. If it has no keys, that loses none of its writes.
func (d *data) forget() {
	if d.keys > 0 {
		*d = data{}
	}
	d.offset = 0
}

// record adds a write, after which the keys are the given ones.
func (d *data) record(write string, batches []batch) {
	d.writes = append(slices.Clip(d.writes), write)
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

// expiring returns the number of keys with a TTL, and their average TTL.
func (d *data) expiring(now time.Time) (keys int64, average time.Duration) {
	var sum time.Duration
	for _, b := range d.batches {
		if !b.expires.IsZero() {
			keys += b.keys
			sum += time.Duration(b.keys) * max(b.expires.Sub(now), 0)
		}
	}
	return keys, sum / time.Duration(max(keys, 1))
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
