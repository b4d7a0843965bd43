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
	// One request wakes at most memoryBatch probers per memoryTick, so that thousands of probers never compete with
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
	var missing []*prober
	for _, a := range addrs {
		if pr, ok := f.probers.lookup(a); ok {
			pr.memoryReadingsLeft.Store(memoryReadings)
			if pr.awaitsMemory() {
				missing = append(missing, pr)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, memoryTimeout)
	defer cancel()
	var asked []*prober
	for len(missing)+len(asked) > 0 && !f.InMassFailure() {
		batch := missing[:min(len(missing), memoryBatch)]
		for _, pr := range batch {
			if pr.awaitsMemory() { // A concurrent request may have read it.
				pr.refresh()
			}
		}
		missing, asked = missing[len(batch):], append(asked, batch...)
		select {
		case <-ctx.Done():
			return
		case <-time.After(memoryTick):
		}
		asked = slices.DeleteFunc(asked, func(pr *prober) bool { return !pr.awaitsMemory() })
	}
}

// awaitsMemory reports whether the instance responds, but its latest INFO does not have the memory section.
func (pr *prober) awaitsMemory() bool {
	return pr.published.check(func(s *snapshot) bool {
		o := &s.obs
		responds := o.Connected && !o.Down && !o.AuthRejected && o.Fault == "" &&
			o.UnresponsiveFor(time.Now()) < memoryTimeout
		return responds && (o.Info == nil || o.Info.UsedMemory == 0)
	})
}

// takeMemoryReading reports whether the next INFO must include the memory section, and counts that reading.
func (pr *prober) takeMemoryReading() bool {
	return pr.memoryReadingsLeft.Load() > 0 && pr.memoryReadingsLeft.Add(-1) >= 0
}
