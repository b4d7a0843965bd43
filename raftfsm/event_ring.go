package raftfsm

import "iter"

// RingSize is how many events the ring keeps.
const RingSize = 4096

// eventRing keeps the newest RingSize events, ordered by cursor.
type eventRing struct {
	events chunks[*Event]
	// dropped is the cursor of the newest event that was dropped, or zero if none was.
	dropped Cursor
}

// with returns the ring with events appended, and without the oldest events beyond [RingSize]. The
// new events must be in order, and newer than all events in the ring. Each event is copied, because
// a pointer into the slice would keep its whole array, which may be much larger, in memory.
func (r eventRing) with(events []Event) eventRing {
	added := make([]*Event, len(events))
	for i, e := range events {
		added[i] = &e
	}
	r.events = r.events.with(added...)
	if over := r.events.size - RingSize; over > 0 {
		r.dropped = r.events.at(over - 1).Cursor
		r.events = r.events.withoutOldest(over)
	}
	return r
}

// since iterates over the events after a cursor, oldest first. It does not report whether the ring
// has already dropped some of them.
func (r eventRing) since(c Cursor) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for e := range r.events.from(func(e *Event) bool { return e.Compare(c) > 0 }) {
			if !yield(*e) {
				return
			}
		}
	}
}

// EventsSince returns the events after the cursor, in order. ok is false if some of them have
// already been dropped from the ring ("compacted"). The sequence then starts with the oldest
// remaining event. The events contain no secrets.
func (s *State) EventsSince(c Cursor) (events iter.Seq[Event], ok bool) {
	return func(yield func(Event) bool) {
		for e := range s.events.since(c) {
			if !yield(e.withoutSecret()) {
				return
			}
		}
	}, c.Compare(s.events.dropped) >= 0
}
