package node

import (
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// latencySamples is the number of writes that the median covers.
const latencySamples = 128

// diskMonitor records the calls to the stores. A goroutine of Raft that waits for a disk is not stuck: a new process would wait for the same disk.
type diskMonitor struct {
	// stallLimit is how long a write of the log may take before the log store counts as hanging.
	stallLimit time.Duration
	calls      pendingCounter

	mu          sync.Mutex
	lastCallEnd time.Time       // when the last call ended
	writeStarts []time.Time     // when each write of the log that is under way began; Raft has one at a time
	latencies   []time.Duration // the latest writes of the log
	next        int             // the place in took that the next write replaces
}

// beginCall counts a call until end is called.
func (d *diskMonitor) beginCall() (end func()) {
	d.calls.add()
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.calls.done()
		d.lastCallEnd = time.Now()
	}
}

// beginLogWrite counts and measures a write of the log until end is called.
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
		d.next = (d.next + 1) % latencySamples
	}
}

// idleTime returns for how long no store was called; 0 while a call is under way.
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

// medianLatency returns how long the latest 128 writes of the log took; 0 before the first.
func (d *diskMonitor) medianLatency() time.Duration {
	d.mu.Lock()
	sorted := slices.Clone(d.latencies)
	d.mu.Unlock()
	if len(sorted) == 0 {
		return 0
	}
	slices.Sort(sorted)
	return sorted[len(sorted)/2]
}

// stalled reports whether a write of the log has been under way for longer than the limit. Raft does not notice: its main loop waits for the
// store, and the state of Raft is still Leader long after the others have elected another node.
func (d *diskMonitor) stalled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.writeStarts) > 0 && time.Since(d.writeStarts[0]) > d.stallLimit
}

// monitoredLogStore records the writes to Raft's log. Reads come from memory, or follow a write.
type monitoredLogStore struct {
	raft.LogStore
	disk *diskMonitor
}

// StoreLog implements raft.LogStore.
func (l monitoredLogStore) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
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

// monitoredStableStore records the writes to Raft's store of its term and vote.
type monitoredStableStore struct {
	raft.StableStore
	disk *diskMonitor
	// writeTerm writes the term.
	writeTerm func(write func() error) error
}

// Set implements raft.StableStore.
func (s monitoredStableStore) Set(key, value []byte) error {
	defer s.disk.beginCall()()
	return s.StableStore.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (s monitoredStableStore) SetUint64(key []byte, value uint64) error {
	defer s.disk.beginCall()()
	write := func() error { return s.StableStore.SetUint64(key, value) }
	if string(key) != termKey {
		return write()
	}
	if now, err := s.StableStore.GetUint64(key); value == 0 || err == nil && now == value {
		return nil // Raft writes so at its start, outside its main loop
	}
	return s.writeTerm(write)
}

// monitoredSnapshotStore records the calls to Raft's snapshots.
type monitoredSnapshotStore struct {
	raft.SnapshotStore
	disk *diskMonitor
}

// Create implements raft.SnapshotStore.
func (s monitoredSnapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	defer s.disk.beginCall()()
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return monitoredSink{sink, s.disk}, nil
}

// Open implements raft.SnapshotStore.
func (s monitoredSnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	defer s.disk.beginCall()()
	meta, rc, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	return meta, monitoredReader{rc, s.disk}, nil
}

// monitoredSink is a snapshot while it is written.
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

// monitoredReader is a snapshot while it is read.
type monitoredReader struct {
	io.ReadCloser
	disk *diskMonitor
}

// Read implements io.Reader.
func (r monitoredReader) Read(p []byte) (int, error) {
	defer r.disk.beginCall()()
	return r.ReadCloser.Read(p)
}

// monitoredAppliedStore records the writes of the applied index.
type monitoredAppliedStore struct {
	appliedStore
	disk *diskMonitor
}

func (a monitoredAppliedStore) store(index uint64) {
	defer a.disk.beginCall()()
	a.appliedStore.store(index)
}
