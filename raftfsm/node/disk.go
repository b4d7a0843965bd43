package node

import (
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// timedWrites is the number of writes that the median covers.
const timedWrites = 128

// disk records the calls to the stores. A goroutine of Raft that waits for a disk is not stuck: a new process would wait for the same disk.
type disk struct {
	// limit is how long a write of the log may take before the log store counts as hanging.
	limit time.Duration
	calls tally

	mu     sync.Mutex
	moved  time.Time       // when the last call ended
	writes []time.Time     // when each write of the log that is under way began; Raft has one at a time
	took   []time.Duration // the latest writes of the log
	next   int             // the place in took that the next write replaces
}

// call counts a call until end is called.
func (d *disk) call() (end func()) {
	d.calls.add()
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.calls.done()
		d.moved = time.Now()
	}
}

// write counts and measures a write of the log until end is called.
func (d *disk) write() (end func()) {
	done, begun := d.call(), time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writes = append(d.writes, begun)
	return func() {
		defer done()
		d.mu.Lock()
		defer d.mu.Unlock()
		i := slices.Index(d.writes, begun)
		d.writes = slices.Delete(d.writes, i, i+1)
		if len(d.took) < timedWrites {
			d.took = append(d.took, 0)
		}
		d.took[d.next] = time.Since(begun)
		d.next = (d.next + 1) % timedWrites
	}
}

// idle returns for how long no store was called; 0 while a call is under way.
func (d *disk) idle() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.calls.busy():
		return 0
	case d.moved.IsZero():
		return math.MaxInt64
	}
	return time.Since(d.moved)
}

// median returns how long the latest 128 writes of the log took; 0 before the first.
func (d *disk) median() time.Duration {
	d.mu.Lock()
	sorted := slices.Clone(d.took)
	d.mu.Unlock()
	if len(sorted) == 0 {
		return 0
	}
	slices.Sort(sorted)
	return sorted[len(sorted)/2]
}

// stalled reports whether a write of the log has been under way for longer than the limit. Raft does not notice: its main loop waits for the
// store, and the state of Raft is still Leader long after the others have elected another node.
func (d *disk) stalled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.writes) > 0 && time.Since(d.writes[0]) > d.limit
}

// diskLogs records the writes to Raft's log. Reads come from memory, or follow a write.
type diskLogs struct {
	raft.LogStore
	disk *disk
}

// StoreLog implements raft.LogStore.
func (l diskLogs) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (l diskLogs) StoreLogs(logs []*raft.Log) error {
	defer l.disk.write()()
	stall()
	return l.LogStore.StoreLogs(logs)
}

// DeleteRange implements raft.LogStore.
func (l diskLogs) DeleteRange(first, last uint64) error {
	defer l.disk.call()()
	return l.LogStore.DeleteRange(first, last)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l diskLogs) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// diskStable records the writes to Raft's store of its term and vote.
type diskStable struct {
	raft.StableStore
	disk *disk
	// keepTerm writes the term.
	keepTerm func(write func() error) error
}

// Set implements raft.StableStore.
func (s diskStable) Set(key, value []byte) error {
	defer s.disk.call()()
	return s.StableStore.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (s diskStable) SetUint64(key []byte, value uint64) error {
	defer s.disk.call()()
	write := func() error { return s.StableStore.SetUint64(key, value) }
	if string(key) != termKey {
		return write()
	}
	if now, err := s.StableStore.GetUint64(key); value == 0 || err == nil && now == value {
		return nil // Raft writes so at its start, outside its main loop
	}
	return s.keepTerm(write)
}

// diskSnaps records the calls to Raft's snapshots.
type diskSnaps struct {
	raft.SnapshotStore
	disk *disk
}

// Create implements raft.SnapshotStore.
func (s diskSnaps) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	defer s.disk.call()()
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return diskSink{sink, s.disk}, nil
}

// Open implements raft.SnapshotStore.
func (s diskSnaps) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	defer s.disk.call()()
	meta, rc, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	return meta, diskReader{rc, s.disk}, nil
}

// diskSink is a snapshot while it is written.
type diskSink struct {
	raft.SnapshotSink
	disk *disk
}

// Write implements io.Writer.
func (s diskSink) Write(p []byte) (int, error) {
	defer s.disk.call()()
	return s.SnapshotSink.Write(p)
}

// Close implements io.Closer.
func (s diskSink) Close() error {
	defer s.disk.call()()
	return s.SnapshotSink.Close()
}

// diskReader is a snapshot while it is read.
type diskReader struct {
	io.ReadCloser
	disk *disk
}

// Read implements io.Reader.
func (r diskReader) Read(p []byte) (int, error) {
	defer r.disk.call()()
	return r.ReadCloser.Read(p)
}

// diskApplied records the writes of the applied index.
type diskApplied struct {
	appliedStore
	disk *disk
}

func (a diskApplied) store(index uint64) {
	defer a.disk.call()()
	a.appliedStore.store(index)
}
