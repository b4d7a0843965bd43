package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

const value = "x"

// looks is after how many steps a write is looked for. Then its key is deleted, so that a full copy takes as long in the last hour as in the first minute.
const looks = 4

// write is one that was acknowledged.
type write struct {
	key         string
	route       route
	server      string // who acknowledged it; "" where the connection broke before that was told
	sent, acked time.Time
	// found counts the steps after which all three servers had it.
	found int
}

// bytes returns its size in the replication stream.
func (w write) bytes() int64 {
	return int64(len(fmt.Sprintf("*3\r\n$3\r\nset\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(w.key), w.key, len(value), value)))
}

// ledger holds the writes of a group that are still to be looked for.
type ledger struct {
	mu     sync.Mutex
	writes []write
}

func (l *ledger) add(writes ...write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, writes...)
}

func (l *ledger) take() []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	writes := l.writes
	l.writes = nil
	return writes
}

// lookFor returns which of the writes all servers have and which none has. It is an error that they differ.
func (g *group) lookFor(ctx context.Context, writes []write) (found, lost []write, err error) {
	for part := range slices.Chunk(writes, 1000) {
		have := make([]int, len(part))
		for _, s := range g.servers {
			values, err := s.client.MGet(ctx, keys(part)...).Result()
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", s.addr, err)
			}
			for i, v := range values {
				if v == value {
					have[i]++
				}
			}
		}
		for i, w := range part {
			switch have[i] {
			case 0:
				lost = append(lost, w)
			case len(g.servers):
				found = append(found, w)
			default:
				return nil, nil, fmt.Errorf("%d of the servers have %s, which %s acknowledged at %s", have[i], w.key, w.server, clock(w.acked))
			}
		}
	}
	return found, lost, nil
}

// keep puts writes that were found back into the ledger, and deletes those that were found often enough.
func (g *group) keep(ctx context.Context, found []write) {
	var done []write
	for _, w := range found {
		if w.found++; w.found < looks {
			g.ledger.add(w)
		} else {
			done = append(done, w)
		}
	}
	for part := range slices.Chunk(done, 1000) {
		g.master.client.Del(ctx, keys(part)...) // a key that stays does no harm
	}
}

func keys(writes []write) []string {
	out := make([]string, len(writes))
	for i, w := range writes {
		out[i] = w.key
	}
	return out
}

// longestGap returns the longest time since then in which no writer of that route had one of the writes acknowledged.
func longestGap(writes []write, r route, since time.Time) time.Duration {
	times := []time.Time{since}
	for _, w := range writes {
		if w.route == r && w.acked.After(since) {
			times = append(times, w.acked)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	var longest time.Duration
	for i, t := range times[1:] {
		longest = max(longest, t.Sub(times[i]))
	}
	return longest
}
