package node

import (
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

const (
	// latencySamples is the number of recent log writes that the median latency covers.
	latencySamples = 128
	// stallLimit is the value of [diskMonitor.stallLimit] in a node.
	stallLimit = timing.Write
)

// diskMonitor tracks the calls to the stores. It detects a stalled log, and distinguishes a
// goroutine that is stuck from one that is waiting for the disk. Restarting the process does not
// help with the latter, because a new process would wait for the same disk.
type diskMonitor struct {
	// stallLimit is how much longer than its predecessor a log write may take before the log store counts as stalled.
	stallLimit time.Duration
	calls      pendingCounter

	mu          sync.Mutex
	lastCallEnd time.Time       // when the last call returned
	writeStarts []time.Time     // start of each log write in progress; Raft makes one at a time
	latencies   []time.Duration // ring buffer of recent log writes
	next        int             // the index in latencies to overwrite next
	recent      samples         // the latest of those writes
}

// beginCall records the start of a call to a store. The caller must call end when the store call
// returns.
func (d *diskMonitor) beginCall() (end func()) {
	d.calls.add()
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.calls.done()
		d.lastCallEnd = time.Now()
	}
}

// beginLogWrite is like beginCall, but also measures the call for stalled and medianLatency.
func (d *diskMonitor) beginLogWrite() (end func()) {
	done, begun := d.beginCall(), time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writeStarts = append(d.writeStarts, begun)
	return func() {
		defer done()
		d.mu.Lock()
		defer d.mu.Unlock()
		i := slices.Index(d.writeStarts, begun)
		d.writeStarts = slices.Delete(d.writeStarts, i, i+1)
		if len(d.latencies) < latencySamples {
			d.latencies = append(d.latencies, 0)
		}
		d.latencies[d.next] = time.Since(begun)
		d.recent.add(d.latencies[d.next])
		d.next = (d.next + 1) % latencySamples
	}
}

// idleTime returns the time since the last call to a store returned. It returns 0 while a call is
// in progress, and the maximum duration before the first call.
func (d *diskMonitor) idleTime() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.calls.busy():
		return 0
	case d.lastCallEnd.IsZero():
		return math.MaxInt64
	}
	return time.Since(d.lastCallEnd)
}

// medianLatency returns the median duration of the recent log writes, and their number. Both
// are 0 before the first write.
func (d *diskMonitor) medianLatency() (median time.Duration, samples int) {
	d.mu.Lock()
	sorted := slices.Clone(d.latencies)
	d.mu.Unlock()
	if len(sorted) == 0 {
		return 0, 0
	}
	slices.Sort(sorted)
	return sorted[len(sorted)/2], len(sorted)
}

// writeTime returns the duration of the fastest of the latest n log writes, up to the longest supported one. It
// returns 0 before the first write.
func (d *diskMonitor) writeTime(n int) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.writeTimeLocked(n)
}

// writeTimeLocked is writeTime for a caller that holds mu.
func (d *diskMonitor) writeTimeLocked(n int) time.Duration {
	return min(d.recent.fastest(n), timing.Write)
}

// isWriting reports whether a log write is in progress.
func (d *diskMonitor) isWriting() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.writeStarts) > 0
}

// stalled reports whether a log write has been in progress for too long; see stallLimit. Raft does
// not detect this: its main loop is blocked in the store, so it still reports the leader state long
// after the others have elected another node.
func (d *diskMonitor) stalled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.writeStarts) > 0 && time.Since(d.writeStarts[0]) > d.stallLimit+d.writeTimeLocked(1)
}

// monitoredLogStore reports the writes to Raft's log to a diskMonitor. Reads are not reported,
// because they are served from memory or follow a write.
type monitoredLogStore struct {
	raft.LogStore
	disk *diskMonitor
}

// StoreLog implements raft.LogStore.
func (l monitoredLogStore) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. The disk monitor times the write, for stall detection and the
// fsync latency.
func (l monitoredLogStore) StoreLogs(logs []*raft.Log) error {
	defer l.disk.beginLogWrite()()
	stallFailpoint()
	return l.LogStore.StoreLogs(logs)
}

// DeleteRange implements raft.LogStore.
func (l monitoredLogStore) DeleteRange(first, last uint64) error {
	defer l.disk.beginCall()()
	return l.LogStore.DeleteRange(first, last)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l monitoredLogStore) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// monitoredStableStore reports the writes of Raft's term and vote to a diskMonitor.
type monitoredStableStore struct {
	raft.StableStore
	disk *diskMonitor
	// writeTerm wraps each write of a new term. See [storage.writeTerm].
	writeTerm func(write func() error) error
}

// Set implements raft.StableStore.
func (s monitoredStableStore) Set(key, value []byte) error {
	defer s.disk.beginCall()()
	return s.StableStore.Set(key, value)
}

// SetUint64 implements raft.StableStore. A new term goes through writeTerm, which blocks while the
// disk is full. A term that is 0 or already stored is not written.
func (s monitoredStableStore) SetUint64(key []byte, value uint64) error {
	defer s.disk.beginCall()()
	write := func() error { return s.StableStore.SetUint64(key, value) }
	if string(key) != checksum.TermKey {
		return write()
	}
	if now, err := s.StableStore.GetUint64(key); value == 0 || err == nil && now == value {
		return nil // Raft makes these writes at startup, outside its main loop
	}
	return s.writeTerm(write)
}

// monitoredSnapshotStore reports the calls to Raft's snapshot store to a diskMonitor.
type monitoredSnapshotStore struct {
	raft.SnapshotStore
	disk *diskMonitor
}

// Create implements raft.SnapshotStore. The disk monitor tracks the call and the writes to the
// returned sink.
func (s monitoredSnapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	defer s.disk.beginCall()()
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return monitoredSink{sink, s.disk}, nil
}

// Open implements raft.SnapshotStore. The disk monitor tracks the call and the reads from the
// returned reader.
func (s monitoredSnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	defer s.disk.beginCall()()
	meta, rc, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	return meta, monitoredReader{rc, s.disk}, nil
}

// monitoredSink reports the writes to a snapshot to a diskMonitor.
type monitoredSink struct {
	raft.SnapshotSink
	disk *diskMonitor
}

// Write implements io.Writer.
func (s monitoredSink) Write(p []byte) (int, error) {
	defer s.disk.beginCall()()
	return s.SnapshotSink.Write(p)
}

// Close implements io.Closer.
func (s monitoredSink) Close() error {
	defer s.disk.beginCall()()
	return s.SnapshotSink.Close()
}

// monitoredReader reports the reads from a snapshot to a diskMonitor.
type monitoredReader struct {
	io.ReadCloser
	disk *diskMonitor
}

// Read implements io.Reader.
func (r monitoredReader) Read(p []byte) (int, error) {
	defer r.disk.beginCall()()
	return r.ReadCloser.Read(p)
}

// monitoredAppliedStore reports the writes of the applied index to a diskMonitor.
type monitoredAppliedStore struct {
	appliedStore
	disk *diskMonitor
}

func (a monitoredAppliedStore) store(p progress) {
	defer a.disk.beginCall()()
	a.appliedStore.store(p)
}
