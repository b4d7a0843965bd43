package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/test/writer"
)

// value is the value that probe writes set.
const value = "x"

// checksPerWrite is the number of steps after which a write is verified. Its key is then deleted,
// so that full resyncs do not get slower during a long run.
const checksPerWrite = 4

// write is an acknowledged write.
type write struct {
	// Server is empty if the connection broke before the server identified itself.
	writer.Write
	route route
	// found counts the steps after which all servers had the write.
	found int
}

// takeWrites returns the writes to verify in this step: first those carried over, then the new ones
// in order of acknowledgement.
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

// verifyWrites splits writes into those that all servers have and those that no server has. It
// returns an error if the servers differ.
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
			return nil, nil, fmt.Errorf("%d of the servers are missing %s, which %s acknowledged at %s",
				missingOn[w.Key], w.Key, w.Server, formatTime(w.Acked))
		}
	}
	return found, lost, nil
}

// carryOver keeps the found writes for the next step, and deletes the keys that have been verified
// checksPerWrite times.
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
		g.master.client.Del(ctx, writer.Keys(baseWrites(part))...) // A leftover key is harmless.
	}
}

func baseWrites(writes []write) []writer.Write {
	out := make([]writer.Write, len(writes))
	for i, w := range writes {
		out[i] = w.Write
	}
	return out
}

// longestGap returns the longest interval after since in which none of the writes on route r was
// acknowledged.
func longestGap(writes []write, r route, since time.Time) time.Duration {
	return writer.LongestGap(
		baseWrites(slices.DeleteFunc(slices.Clone(writes), func(w write) bool { return w.route != r })), since,
	)
}
