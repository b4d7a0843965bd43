package node

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

const (
	// retainSnapshots is one: the entries after an older one are gone from the log.
	retainSnapshots = 1
	// logLockTimeout is how long to wait for another process that has the log open.
	logLockTimeout = time.Second
	// minLogFileSize is the size of an empty bbolt file, in bytes.
	minLogFileSize = 4 * 4096
	// logCacheSize is the number of newest entries in memory, from which followers get theirs.
	logCacheSize = 512
)

// stores hold Raft's log, its term and vote, and its snapshots.
type stores struct {
	logs    raft.LogStore
	stable  raft.StableStore
	snaps   raft.SnapshotStore
	applied appliedStore
	closers []io.Closer
}

// WrapStores returns what a node uses in place of its stores of the log, and of the term and vote.
type WrapStores func(raft.LogStore, raft.StableStore) (raft.LogStore, raft.StableStore)

// openStoresIn opens the stores of a directory.
func openStoresIn(dir string, log *slog.Logger) (*stores, error) {
	path := filepath.Join(dir, "raft.db")
	if info, err := os.Stat(path); err == nil && info.Size() < minLogFileSize {
		_ = os.Remove(path) // the disk was full when it was created, or the machine crashed; where this fails, so does opening it
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path:        path,
		BoltOptions: &bbolt.Options{Timeout: logLockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType},
	})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("%s is locked by another process: is another sentineld running with this data directory?", path)
	case err != nil:
		return nil, fmt.Errorf("open log %s: %w", path, err)
	}
	st := &stores{logs: bolt, stable: bolt, closers: []io.Closer{bolt}}
	if st.snaps, err = openSnapshotStore(dir, log); err != nil {
		return nil, errors.Join(fmt.Errorf("snapshots in %s: %w", dir, err), st.Close())
	}
	if st.applied, err = openApplied(dir); err != nil {
		return nil, errors.Join(err, st.Close())
	}
	st.closers = append(st.closers, st.applied)
	return st, nil
}

// Close closes the stores in reverse order.
func (st *stores) Close() error {
	var errs []error
	for _, c := range slices.Backward(st.closers) {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// fileSnapshotStore removes what is left of snapshots that were not finished. Each may be as large as the state, and hashicorp/raft keeps those that a crash has
// ended, and those that could not be begun or finished because the disk was full.
type fileSnapshotStore struct {
	*raft.FileSnapshotStore
	dir string // of the snapshots
	log *slog.Logger
}

func openSnapshotStore(dir string, log *slog.Logger) (raft.SnapshotStore, error) {
	inner, err := raft.NewFileSnapshotStoreWithLogger(dir, retainSnapshots, newRaftLog(log))
	if err != nil {
		return nil, err
	}
	s := fileSnapshotStore{inner, filepath.Join(dir, "snapshots"), log}
	s.removeUnfinished("")
	return s, nil
}

// removeUnfinished removes the unfinished snapshots whose names begin so. Another one may be being written.
func (s fileSnapshotStore) removeUnfinished(name string) {
	all, err := os.ReadDir(s.dir)
	for _, e := range all {
		if strings.HasPrefix(e.Name(), name) && strings.HasSuffix(e.Name(), ".tmp") {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, e.Name())))
		}
	}
	if err != nil {
		s.log.Warn("unfinished snapshots not removed", "dir", s.dir, "error", err)
	}
}

// Create implements raft.SnapshotStore.
func (s fileSnapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		s.removeUnfinished(fmt.Sprintf("%d-%d-", term, index))
		return nil, err
	}
	return fileSink{sink, s}, nil
}

// fileSink is a snapshot while it is written.
type fileSink struct {
	raft.SnapshotSink
	store fileSnapshotStore
}

// Close implements io.Closer.
func (s fileSink) Close() error { return s.cleanUpOnError(s.SnapshotSink.Close()) }

// Cancel implements raft.SnapshotSink.
func (s fileSink) Cancel() error { return s.cleanUpOnError(s.SnapshotSink.Cancel()) }

func (s fileSink) cleanUpOnError(err error) error {
	if err != nil {
		s.store.removeUnfinished(s.ID())
	}
	return err
}
