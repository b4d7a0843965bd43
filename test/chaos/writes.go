package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/test/writer"
)

// value is what probes write.
const value = "x"

// checksPerWrite is after how many steps a write is looked for. Then its key is deleted, so that a full copy takes as long in the last hour as in the first minute.
const checksPerWrite = 4

// write is one that was acknowledged.
type write struct {
	// Server is empty if the connection broke before the server identified itself.
	writer.Write
	route route
	// found counts the steps after which all three servers had it.
	found int
}

// takeWrites returns the writes to check in this step: those carried over, and then the new ones in the order of their acknowledgements.
func (g *group) takeWrites() []write {
	var fresh []write
	for _, a := range g.writers {
		for _, w := range a.Take() {
			fresh = append(fresh, write{Write: w, route: a.route})
		}
	}
	slices.SortFunc(fresh, func(a, b write) int { return a.Acked.Compare(b.Acked) })
	carried := g.carried
	g.carried = nil
	return append(carried, fresh...)
}

// verifyWrites returns the writes that all servers have and those that none has. It returns an error if the servers differ.
func (g *group) verifyWrites(ctx context.Context, writes []write) (found, lost []write, err error) {
	missingOn := map[string]int{}
	for _, s := range g.servers {
		missing, err := writer.Missing(ctx, s.client, baseWrites(writes))
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", s.addr, err)
		}
		for _, w := range missing {
			missingOn[w.Key]++
		}
	}
	for _, w := range writes {
		switch missingOn[w.Key] {
		case 0:
			found = append(found, w)
		case len(g.servers):
			lost = append(lost, w)
		default:
			return nil, nil, fmt.Errorf("%d of the servers are missing %s, which %s acknowledged at %s", missingOn[w.Key], w.Key, w.Server, formatTime(w.Acked))
		}
	}
	return found, lost, nil
}

// carryOver carries the writes that were found over to the next step, and deletes those that were found often enough.
func (g *group) carryOver(ctx context.Context, found []write) {
	var done []write
	for _, w := range found {
		if w.found++; w.found < checksPerWrite {
			g.carried = append(g.carried, w)
		} else {
			done = append(done, w)
		}
	}
	for part := range slices.Chunk(done, 1000) {
		g.master.client.Del(ctx, writer.Keys(baseWrites(part))...) // a key that stays does no harm
	}
}

func baseWrites(writes []write) []writer.Write {
	out := make([]writer.Write, len(writes))
	for i, w := range writes {
		out[i] = w.Write
	}
	return out
}

// longestGap returns the longest time since then in which no writer of that route had one of the writes acknowledged.
func longestGap(writes []write, r route, since time.Time) time.Duration {
	return writer.LongestGap(baseWrites(slices.DeleteFunc(slices.Clone(writes), func(w write) bool { return w.route != r })), since)
}
