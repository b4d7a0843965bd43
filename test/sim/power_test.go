package sim

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// appliedSyncInterval is the documented limit of how much older a node's state may be after a power
// failure.
const appliedSyncInterval = time.Second

func failPower(w *harness, at target) func() bool {
	if !at.node.running() {
		return nil
	}
	at.node.crash()
	w.loseUnsynced(at.node)
	return alwaysEffective(func() { w.revive(at.node) })
}

// failPowerEverywhere also hits the hosts of stopped nodes.
func failPowerEverywhere(w *harness, at target) func() bool {
	stop := crashAll(w, at)
	if stop == nil {
		return nil
	}
	for _, n := range w.nodes {
		w.loseUnsynced(n)
	}
	return stop
}

// loseUnsynced discards the data that a stopped or killed node has not synced: the latest writes of
// the applied index, and unfinished snapshots. The kill itself has discarded any pending log write.
func (w *harness) loseUnsynced(n *simNode) {
	w.t.Helper()
	lost, err := n.disk.applied.revert(filepath.Join(n.dir, appliedFile))
	if lost {
		w.checker.forgetEpochsSince(n, n.process.killTime().Add(-appliedSyncInterval))
	}
	for _, dir := range n.glob(snapshotsDir, "*.tmp") {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	if err != nil {
		w.t.Fatalf("power failure of %v: %v", n, err)
	}
}

// unsyncedFile remembers the content that a file had at its last sync. Like the page cache, it
// outlives a process.
type unsyncedFile struct {
	mu sync.Mutex
	// dirty is set if the file has been written since its last sync. synced is valid only then.
	dirty  bool
	synced []byte
}

func readAll(f io.ReaderAt) ([]byte, error) {
	return io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
}

// opened forgets the earlier content if f is a new file, as it is after a repair.
func (u *unsyncedFile) opened(f node.File) {
	if content, err := readAll(f); err == nil && len(content) == 0 {
		u.markSynced()
	}
}

func (u *unsyncedFile) writeAt(f node.File, b []byte, offset int64) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.dirty {
		content, err := readAll(f)
		if err != nil {
			return 0, err
		}
		u.dirty, u.synced = true, content
	}
	return f.WriteAt(b, offset)
}

func (u *unsyncedFile) markSynced() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.dirty = false
}

// revert restores the synced content of the file at path, and reports whether any write was lost.
func (u *unsyncedFile) revert(path string) (lost bool, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, err := os.Stat(path); !u.dirty || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	u.dirty = false
	return true, os.WriteFile(path, u.synced, 0o600)
}
