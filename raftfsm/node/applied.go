package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// appliedStore persists the index up to which this node has published its state.
type appliedStore interface {
	// load returns the stored index. If the index was lost, known is false.
	load() (index uint64, known bool)
	// store is called before each state is published, in order. It must not wait for the disk.
	store(index uint64)
	io.Closer
}

// appliedSyncInterval is how often the applied index is fsynced. A process crash loses no update,
// and a machine crash loses at most the updates of one interval.
const appliedSyncInterval = time.Second

// appliedFile stores the applied index and its checksum in a file. Each write goes to the page
// cache immediately, where it survives a process crash, and is fsynced within
// [appliedSyncInterval].
type appliedFile struct {
	f     File
	index uint64
	known bool

	written  atomic.Uint64
	stop     chan struct{}
	done     sync.WaitGroup
	firstErr atomic.Pointer[error]
}

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// newAppliedFile reads the applied index from f, and starts the goroutine that fsyncs it. If the file
// is empty or corrupt, the index is unknown. After an error, f is closed.
func newAppliedFile(f File) (*appliedFile, error) {
	a := &appliedFile{f: f, stop: make(chan struct{})}
	var b [12]byte
	_, err := f.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		_ = f.Close()
		return nil, fmt.Errorf("applied index: %w", err)
	}
	if err == nil && binary.BigEndian.Uint32(b[8:]) == crc32.Checksum(b[:8], crcTable) {
		a.index, a.known = binary.BigEndian.Uint64(b[:8]), true
	}
	a.done.Go(a.syncLoop)
	return a, nil
}

// load returns the index that the file had when it was opened. Later calls of store do not affect
// the result.
func (a *appliedFile) load() (uint64, bool) { return a.index, a.known }

// store writes the index to the file without fsyncing it. A write error is reported only by Close.
func (a *appliedFile) store(index uint64) {
	var b [12]byte
	binary.BigEndian.PutUint64(b[:8], index)
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[:8], crcTable))
	if _, err := a.f.WriteAt(b[:], 0); err != nil {
		a.firstErr.CompareAndSwap(nil, &err)
		return
	}
	a.written.Store(index)
}

// syncLoop periodically fsyncs the file if the index has changed, until Close is called.
func (a *appliedFile) syncLoop() {
	tick := time.NewTicker(appliedSyncInterval)
	defer tick.Stop()
	for last := uint64(0); ; {
		select {
		case <-a.stop:
			return
		case <-tick.C:
		}
		if now := a.written.Load(); now != last {
			if err := a.f.Sync(); err != nil {
				a.firstErr.CompareAndSwap(nil, &err)
			}
			last = now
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
type appliedMemory struct{ index atomic.Uint64 }

func (a *appliedMemory) load() (uint64, bool) { return a.index.Load(), true }
func (a *appliedMemory) store(index uint64)   { a.index.Store(index) }
func (a *appliedMemory) Close() error         { return nil }

// load rebuilds the state that was published before a restart, without needing a leader. It replays
// the node's own log on top of the newest snapshot, up to the applied index. Those entries are
// known to be committed because they were applied. load sets f.snaps and f.members, but does not
// publish the state.
//
// minIndex is the lowest state index that may be served to clients. If the applied index was lost,
// any entry in the log may have been published, so minIndex is the end of the log.
func (f *fsm) load(snaps raft.SnapshotStore, logs raft.LogStore) (state *raftfsm.State, minIndex uint64, err error) {
	f.snaps = snaps
	if err := f.readMembers(); err != nil {
		return nil, 0, err
	}
	last, err := logs.LastIndex()
	if err != nil {
		return nil, 0, fmt.Errorf("read log: %w", err)
	}
	applied, known := f.applied.load()
	state, err = replay(f.State(), snaps, logs, min(applied, last))
	if err != nil {
		return nil, 0, err
	}
	if !known {
		return state, max(last, state.Index()), nil
	}
	return state, applied, nil
}

// replay applies the log entries up to index upTo on top of the newest snapshot, or on top of state
// if there is no snapshot. If the snapshot is newer than upTo, the result is the snapshot's state.
func replay(state *raftfsm.State, snaps raft.SnapshotStore, logs raft.LogStore, upTo uint64) (*raftfsm.State, error) {
	metas, err := snaps.List()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	first := uint64(1)
	if len(metas) > 0 {
		if state, err = readSnapshot(snaps, metas[0].ID); err != nil {
			return nil, err
		}
		first = metas[0].Index + 1
	}
	b := raftfsm.NewBatch(state)
	for i := first; i <= upTo; i++ {
		var l raft.Log
		if err := logs.GetLog(i, &l); err != nil {
			return nil, fmt.Errorf("read log entry %d: %w", i, err)
		}
		if l.Index <= b.Index() {
			continue
		}
		if _, err = applyEntry(b, &l); err != nil {
			return nil, err
		}
	}
	return b.State(), nil
}

// readSnapshot reads the snapshot with the given ID. If it is damaged, the node must join again. An
// older snapshot would not help, because the entries between the two are no longer in the log.
func readSnapshot(snaps raft.SnapshotStore, id string) (*raftfsm.State, error) {
	_, rc, err := snaps.Open(id)
	if err != nil {
		return nil,
			fmt.Errorf(
				"snapshot %s cannot be opened (%w): remove this node from the cluster, empty its data directory and let it join again",
				id,
				err,
			)
	}
	defer func() { _ = rc.Close() }()
	s, err := raftfsm.ReadSnapshot(rc)
	if errors.Is(err, raftfsm.ErrTooNew) {
		return nil, fmt.Errorf("snapshot %s: %w", id, err)
	}
	if err != nil {
		return nil,
			fmt.Errorf(
				"snapshot %s cannot be read (%w): remove this node from the cluster, empty its data directory and let it join again",
				id,
				err,
			)
	}
	return s, nil
}
