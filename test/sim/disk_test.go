package sim

import (
	"sync/atomic"
	"time"
)

// disk is the simulated storage of a node. Its faults persist across restarts.
type disk struct {
	fault     atomic.Pointer[diskFault]
	killPoint atomic.Pointer[killPoint]
	// log is a copy of the entries that the node has stored.
	log storedLog
	// applied tracks the part of the applied index that a power failure loses.
	applied unsyncedFile
}

// diskFault delays each write of the log, term and vote, or fails it with err.
type diskFault struct {
	// before and after are the delays before and after a write becomes durable. A kill during the
	// first loses the write. A real slow disk has both, because bolt syncs twice for each write.
	before, after time.Duration
	// snapshot is the delay before a snapshot becomes durable.
	snapshot time.Duration
	err      error
	// ended is closed when the fault ends.
	ended chan struct{}
	hits  atomic.Int64
	// delayedSince is when the latest write began, or nil if that write has returned.
	delayedSince atomic.Pointer[time.Time]
}

// delay blocks a write of process p until d has passed, the fault ends or p is killed.
func (f *diskFault) delay(p *process, d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.ended:
	case <-p.dead:
	}
}

// randomDelay returns a fault that delays each write by a duration in [least, most). The write
// becomes durable at the start, in the middle or at the end of the delay.
func randomDelay(r rng, least, most time.Duration) *diskFault {
	total := least + r.Duration(most-least)
	before := pick(r, 0, total/2, total)
	return &diskFault{before: before, after: total - before}
}

func slowWrites(r rng) *diskFault     { return randomDelay(r, 20*time.Millisecond, 800*time.Millisecond) }
func verySlowWrites(r rng) *diskFault { return randomDelay(r, time.Second, 6*time.Second) }
func hungWrites(r rng) *diskFault     { return randomDelay(r, time.Hour, 2*time.Hour) }

// delayDisk returns a fault that delays the writes of a node.
func delayDisk(writes func(rng) *diskFault) func(*harness, target) func() bool {
	return func(_ *harness, at target) func() bool { return breakDisk(at.node, writes(at.rng)) }
}

// failDisk returns a fault that fails the writes of a node with err.
func failDisk(err error) func(*harness, target) func() bool {
	return func(_ *harness, at target) func() bool { return breakDisk(at.node, &diskFault{err: err}) }
}

// breakDisk injects a disk fault. It returns nil if the disk already has one.
func breakDisk(n *simNode, f *diskFault) func() bool {
	f.ended = make(chan struct{})
	if !n.disk.fault.CompareAndSwap(nil, f) {
		return nil
	}
	return func() bool {
		n.disk.fault.Store(nil)
		close(f.ended)
		return f.hits.Load() > 0
	}
}
