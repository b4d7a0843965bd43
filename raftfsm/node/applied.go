package node

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// indexUnknown stands for an index that was lost, and that may therefore be arbitrarily high.
const indexUnknown = math.MaxUint64

// progress records how far a node has come, so that it can rebuild its state after a restart.
type progress struct {
	// committed is the last entry that Raft has passed to the state machine. The node's own log is
	// known to be committed up to there.
	committed uint64
	// published is the index of the newest state that the node has published, or indexUnknown. If the
	// node has adopted the leader's state, published is above committed. The node's own entries
	// between the two may never have been committed.
	published uint64
	// merged is set if an older release has stored the progress. It stored only published, and
	// committed has the same value.
	merged bool
}

// appliedStore persists a node's progress.
type appliedStore interface {
	// load returns the stored progress. If it was lost, published is indexUnknown.
	load() progress
	// store is called before each state is published, in order. It must not wait for the disk.
	store(progress)
	io.Closer
}

// appliedSyncInterval is how often the applied index is fsynced. A process crash loses no update,
// and a machine crash loses at most the updates of one interval.
const appliedSyncInterval = time.Second

// appliedFile stores the progress in a file. Each write goes to the page cache immediately, where it
// survives a process crash, and is fsynced within [appliedSyncInterval].
//
// The file has two records, each with a checksum. The first has only the committed index, and is all
// that releases before v0.16.0 wrote. The second has both indexes. It is out of date if its committed
// index differs from the first record's. Both are written, because v0.16.0 needs both after a rollback.
type appliedFile struct {
	f       File
	initial progress

	unsynced atomic.Bool
	stop     chan struct{}
	done     sync.WaitGroup
	firstErr atomic.Pointer[error]
}

// These are the sizes of the records in bytes.
const (
	firstRecordSize  = 8 + crc32.Size
	secondRecordSize = 2*8 + crc32.Size
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// appendRecord appends the indexes and their checksum to b.
func appendRecord(b []byte, indexes ...uint64) []byte {
	start := len(b)
	for _, index := range indexes {
		b = binary.BigEndian.AppendUint64(b, index)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], crcTable))
}

// isRecord reports whether b has the given size and ends with the checksum of its other bytes.
func isRecord(b []byte, size int) bool {
	end := size - crc32.Size
	return len(b) == size && binary.BigEndian.Uint32(b[end:]) == crc32.Checksum(b[:end], crcTable)
}

// decodeProgress returns the progress in the content of the file.
func decodeProgress(b []byte) progress {
	split := min(len(b), firstRecordSize)
	first, second := b[:split], b[split:]
	if !isRecord(first, firstRecordSize) || len(second) > 0 && !isRecord(second, secondRecordSize) {
		return progress{published: indexUnknown}
	}
	index := binary.BigEndian.Uint64(first)
	if len(second) == 0 || binary.BigEndian.Uint64(second) != index {
		return progress{committed: index, published: index, merged: true}
	}
	return progress{committed: index, published: binary.BigEndian.Uint64(second[8:])}
}

// newAppliedFile reads the progress from f, and starts the goroutine that fsyncs it. After an error,
// f is closed.
func newAppliedFile(f File) (*appliedFile, error) {
	var b [firstRecordSize + secondRecordSize]byte
	n, err := f.ReadAt(b[:], 0)
	if err == nil || errors.Is(err, io.EOF) {
		err = f.Sync() // A process that was killed may not have synced its last write.
	}
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("applied index: %w", err)
	}
	a := &appliedFile{f: f, initial: decodeProgress(b[:n]), stop: make(chan struct{})}
	a.done.Go(a.syncLoop)
	return a, nil
}

// load returns the progress that the file had when it was opened. Later calls of store do not affect
// the result.
func (a *appliedFile) load() progress { return a.initial }

// store writes the progress to the file without fsyncing it. A write error is reported only by Close.
func (a *appliedFile) store(p progress) {
	b := make([]byte, 0, firstRecordSize+secondRecordSize)
	b = appendRecord(appendRecord(b, p.committed), p.committed, p.published)
	if _, err := a.f.WriteAt(b, 0); err != nil {
		a.firstErr.CompareAndSwap(nil, &err)
		return
	}
	a.unsynced.Store(true)
}

// syncLoop periodically fsyncs the file if it has changed, until Close is called.
func (a *appliedFile) syncLoop() {
	tick := time.NewTicker(appliedSyncInterval)
	defer tick.Stop()
	for {
		select {
		case <-a.stop:
			return
		case <-tick.C:
		}
		if a.unsynced.Swap(false) {
			if err := a.f.Sync(); err != nil {
				a.firstErr.CompareAndSwap(nil, &err)
			}
		}
	}
}

// Close fsyncs the last index and returns the first error since the file was opened.
func (a *appliedFile) Close() error {
	close(a.stop)
	a.done.Wait()
	err := errors.Join(a.f.Sync(), a.f.Close())
	if p := a.firstErr.Load(); p != nil {
		err = errors.Join(*p, err)
	}
	if err != nil {
		return fmt.Errorf("applied index: %w", err)
	}
	return nil
}

// appliedMemory is the appliedStore of a node without a data directory.
type appliedMemory struct{ stored atomic.Pointer[progress] }

func (a *appliedMemory) load() progress   { return *cmp.Or(a.stored.Load(), &progress{}) }
func (a *appliedMemory) store(p progress) { a.stored.Store(&p) }
func (a *appliedMemory) Close() error     { return nil }
