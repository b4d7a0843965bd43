package probe

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// memoryReadings is how many INFO readings include the memory section after a request. If a caller repeats its
	// request within that many readings, it causes no additional command.
	memoryReadings = 3
	// One request wakes at most memoryBatch watches per memoryTick, so that thousands of watches never compete with
	// Raft's heartbeats for the CPU.
	memoryBatch = 32
	memoryTick  = 5 * time.Millisecond
	// memoryTimeout limits the duration of one request.
	memoryTimeout = 500 * time.Millisecond
)

// ReadMemory makes sure that the latest INFO of each instance has [detector.Info.UsedMemory], which the routine
// probes of most masters omit. It uses the probes' connections, does not wait for instances that are failing, and
// returns after [memoryTimeout] at the latest. During a mass failure, it only affects the next routine readings.
func (f *Fleet) ReadMemory(ctx context.Context, addrs []raftfsm.Addr) {
	var missing []*watch
	for _, a := range addrs {
		if w, ok := f.watches.lookup(a); ok {
			w.memoryReadingsLeft.Store(memoryReadings)
			if w.awaitsMemory() {
				missing = append(missing, w)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, memoryTimeout)
	defer cancel()
	var asked []*watch
	for len(missing)+len(asked) > 0 && !f.InMassFailure() {
		batch := missing[:min(len(missing), memoryBatch)]
		for _, w := range batch {
			if w.awaitsMemory() { // A concurrent request may have read it.
				w.refresh()
			}
		}
		missing, asked = missing[len(batch):], append(asked, batch...)
		select {
		case <-ctx.Done():
			return
		case <-time.After(memoryTick):
		}
		asked = slices.DeleteFunc(asked, func(w *watch) bool { return !w.awaitsMemory() })
	}
}

// awaitsMemory reports whether the instance responds, but its latest INFO does not have the memory section.
func (w *watch) awaitsMemory() bool {
	return w.published.check(func(s *snapshot) bool {
		o := &s.obs
		responds := o.Connected && !o.Down && !o.AuthRejected && o.Fault == "" &&
			o.UnresponsiveFor(time.Now()) < memoryTimeout
		return responds && (o.Info == nil || o.Info.UsedMemory == 0)
	})
}

// takeMemoryReading reports whether the next INFO must include the memory section, and counts that reading.
func (w *watch) takeMemoryReading() bool {
	return w.memoryReadingsLeft.Load() > 0 && w.memoryReadingsLeft.Add(-1) >= 0
}
