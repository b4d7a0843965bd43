package raftfsm

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// However events are added, the ring holds the newest in order, reports which were dropped, and
// does not modify earlier rings.
func TestEventRingKeepsTheNewestEvents(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var all []Event
	var r, before eventRing
	for len(all) < 3*RingSize {
		var more []Event
		for range rng.IntN(3 * chunkSize) {
			n := len(all) + len(more)
			more = append(more, Event{
				Index: uint64(1 + n/3), Ordinal: uint32(n % 3), OffsetMs: float64(n),
			})
		}
		before = r
		was := slices.Collect(before.since(Cursor{}))
		r = r.with(more)
		r.with([]Event{{Kind: "of another future", Index: 1 << 40}})
		if !slices.Equal(slices.Collect(before.since(Cursor{})), was) {
			t.Fatal("adding events modified the original ring")
		}
		all = append(all, more...)
		held := all[max(0, len(all)-RingSize):]
		if got := slices.Collect(r.since(Cursor{})); !slices.Equal(got, held) {
			t.Fatalf("after %d events the ring has %d; want the newest %d", len(all), len(got), len(held))
		}
		if out := len(all) - len(held); out > 0 && r.dropped != all[out-1].Cursor ||
			out == 0 && r.dropped != (Cursor{}) {
			t.Fatalf("after %d events the ring reports the wrong last dropped event: %v", len(all), r.dropped)
		}
		if len(held) == 0 {
			continue
		}
		at := rng.IntN(len(held))
		if got := slices.Collect(r.since(held[at].Cursor)); !slices.Equal(got, held[at+1:]) {
			t.Fatalf("wrong events after event %d of %d: got %d events", at+1, len(held), len(got))
		}
	}
}
