package main

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/test/wait"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// checksPerRead is the number of steps after which a value that was read is verified. It is lower
// than checksPerWrite, because a read can be recorded one step later than its write, and must not be
// verified after the key has been deleted.
const checksPerRead = 2

// readThrough reads a group's keys through a node's proxy until ctx is done. It reads the key that
// each writer sent last, so it also sees writes that are in progress or were never acknowledged.
func (w *world) readThrough(ctx context.Context, n *node, g *group) {
	client := n.connectToProxy(g)
	defer func() { _ = client.Close() }()
	for w.awaitActivity(ctx); ctx.Err() == nil; w.awaitActivity(ctx) {
		sent := g.lastSent()
		missing, err := writer.Missing(ctx, client, sent)
		if err == nil {
			seen := slices.DeleteFunc(sent, func(w writer.Write) bool { return slices.Contains(missing, w) })
			g.reads.record(seen, n)
		}
		if err == nil && w.busy.Load() {
			wait.Sleep(ctx, busyPause)
		} else {
			wait.Sleep(ctx, idlePause)
		}
	}
}

// lastSent returns the write that each writer sent last.
func (g *group) lastSent() []writer.Write {
	var sent []writer.Write
	for _, a := range g.writers {
		if w := a.sent.Load(); w != nil {
			sent = append(sent, *w)
		}
	}
	return sent
}

// readLog holds the values that a group's readers have received and that are still to be verified.
// In each entry, Server names the proxy and Acked is the time of the first read.
type readLog struct {
	mu    sync.Mutex
	byKey map[string]write
}

// record adds the values that a reader has received through a node's proxy.
func (l *readLog) record(seen []writer.Write, through *node) {
	for _, w := range seen {
		w.Server, w.Acked = "read through "+through.host, time.Now()
		l.add(write{Write: w, route: byProxy})
	}
}

// add adds an entry, unless the log has an earlier read of its key.
func (l *readLog) add(w write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byKey == nil {
		l.byKey = map[string]write{}
	}
	if other, ok := l.byKey[w.Key]; !ok || w.Acked.Before(other.Acked) {
		l.byKey[w.Key] = w
	}
}

// take empties the log and returns its entries, oldest first.
func (l *readLog) take() []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken := slices.SortedFunc(maps.Values(l.byKey), func(a, b write) int { return a.Acked.Compare(b.Acked) })
	l.byKey = nil
	return taken
}

// carryOver keeps the found values for the next step, until they have been verified checksPerRead
// times.
func (l *readLog) carryOver(found []write) {
	for _, w := range found {
		if w.found++; w.found < checksPerRead {
			l.add(w)
		}
	}
}
