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

	"github.com/raftsentinel/raftsentinel/internal/private"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

const (
	// retainSnapshots is 1 because an older snapshot is useless: the entries that follow it are no
	// longer in the log.
	retainSnapshots = 1
	// logLockTimeout is how long to wait for another process to release the log file.
	logLockTimeout = time.Second
	// minLogFileSize is the size of an empty bbolt file, in bytes.
	minLogFileSize = 4 * 4096
	// logCacheSize is the number of recent entries that are kept in memory for replication.
	logCacheSize = 512
)

// stores holds Raft's log, its term and vote, its snapshots, and the applied index.
type stores struct {
	logs    raft.LogStore
	stable  raft.StableStore
	snaps   raft.SnapshotStore
	applied appliedStore
	closers []io.Closer

	// logPath is the file of the log, the term and the vote.
	logPath string
	// damage is the damage that was found when the stores were opened, or nil. A log file that cannot be
	// opened is replaced by an empty log in memory, so that the snapshot can still be read.
	damage error
}

// These are the names of the stores in a data directory.
const (
	logName       = "raft.db"
	snapshotsName = "snapshots"
	appliedName   = "applied"
)

// Disk holds the stores through which a node writes its Raft state.
type Disk struct {
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	// Applied is the file of the applied index.
	Applied File
}

// File is the part of [os.File] that the applied index needs.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
}

// WrapStores returns replacements for a node's stores.
type WrapStores func(Disk) Disk

// openStoresIn opens or creates the stores in a data directory. It deletes unfinished snapshots. Damage
// is not an error here, but is reported by [stores.verify]. wrap may be nil.
func openStoresIn(dir string, log *slog.Logger, wrap WrapStores) (_ *stores, err error) {
	st := &stores{logPath: filepath.Join(dir, logName)}
	defer func() {
		if err != nil {
			err = errors.Join(err, st.Close())
		}
	}()
	var disk Disk
	switch bolt, err := openLog(st.logPath); {
	case checksum.IsDamage(err):
		empty := raft.NewInmemStore()
		st.damage, disk.Logs, disk.Stable = err, empty, empty
	case err != nil:
		return nil, err
	default:
		guarded := &checksum.PanicGuard{Store: bolt, Path: st.logPath}
		st.closers = append(st.closers, guarded)
		disk.Logs = checksum.LogStore{LogStore: guarded, Path: st.logPath}
		disk.Stable = checksum.StableStore{StableStore: guarded, Path: st.logPath}
	}
	switch disk.Snapshots, err = openSnapshotStore(dir, log); {
	case checksum.IsDamage(err):
		st.damage = err
	case err != nil:
		return nil, fmt.Errorf("snapshots in %s: %w", dir, err)
	}
	if disk.Applied, err = os.OpenFile(filepath.Join(dir, appliedName), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, fmt.Errorf("applied index: %w", err)
	}
	if wrap != nil {
		disk = wrap(disk)
	}
	if st.applied, err = newAppliedFile(disk.Applied); err != nil {
		return nil, err
	}
	st.logs, st.stable, st.snaps = disk.Logs, disk.Stable, disk.Snapshots
	st.closers = append(st.closers, st.applied)
	return st, nil
}

// openLog opens or creates the file of the log, the term and the vote. It deletes a file that is too
// short to be valid.
func openLog(path string) (bolt *raftboltdb.BoltStore, err error) {
	switch info, missing := os.Stat(path); {
	case missing != nil:
	case info.Size() < minLogFileSize:
		// A full disk or a machine crash interrupted the creation of the file. If removing it
		// fails, opening it fails too.
		_ = os.Remove(path)
	default:
		err = checksum.CheckBoltFile(path)
	}
	if err == nil {
		bolt, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{
			Timeout: logLockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType,
		}})
	}
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil,
			fmt.Errorf("%s is locked by another process: is another sentineld running with this data directory?", path)
	case err != nil && !checksum.IsDamage(err):
		return nil, fmt.Errorf("open log %s: %w", path, err)
	}
	return bolt, err
}

// Close closes the stores in reverse order.
func (st *stores) Close() error {
	var errs []error
	for _, c := range slices.Backward(st.closers) {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// fileSnapshotStore is Raft's file snapshot store with cleanup of unfinished snapshots.
// hashicorp/raft leaves them behind after a crash, and when a full disk prevents it from starting
// or finishing one. Each may be as large as the state.
type fileSnapshotStore struct {
	checksum.SnapshotStore
	log *slog.Logger
}

// openSnapshotStore opens the snapshot store in a data directory, and removes unfinished snapshots
// from earlier runs. If the error is a [checksum.DamageError], it returns the store too.
func openSnapshotStore(dir string, log *slog.Logger) (raft.SnapshotStore, error) {
	inner, err := raft.NewFileSnapshotStoreWithLogger(dir, retainSnapshots, newRaftLog(log))
	if err != nil {
		return nil, err
	}
	s := fileSnapshotStore{
		checksum.SnapshotStore{FileSnapshotStore: inner, Dir: filepath.Join(dir, snapshotsName)},
		log,
	}
	s.removeUnfinished("")
	s.restrict("")
	return s, s.CheckListing()
}

// removeUnfinished removes the unfinished snapshots whose names start with prefix. The prefix
// protects other snapshots that are still being written.
func (s fileSnapshotStore) removeUnfinished(prefix string) {
	all, err := os.ReadDir(s.Dir)
	for _, e := range all {
		if strings.HasPrefix(e.Name(), prefix) && strings.HasSuffix(e.Name(), checksum.UnfinishedSuffix) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.Dir, e.Name())))
		}
	}
	if err != nil {
		s.log.Warn("unfinished snapshots not removed", "dir", s.Dir, "error", err)
	}
}

// Create implements raft.SnapshotStore. If it fails, it removes the unfinished snapshots with the
// same term and index.
func (s fileSnapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		s.removeUnfinished(fmt.Sprintf("%d-%d-", term, index))
		return nil, err
	}
	s.restrict(sink.ID() + checksum.UnfinishedSuffix)
	return fileSink{sink, s}, nil
}

// restrict makes the named snapshot private, or the whole store if name is empty. Snapshots contain passwords, and
// hashicorp/raft leaves their mode to the umask. Some file systems have no modes, so a failure is only logged.
func (s fileSnapshotStore) restrict(name string) {
	// With the separator, the path also works if Dir is a symbolic link.
	if err := private.Tree(s.Dir + string(filepath.Separator) + name); err != nil {
		s.log.Warn("cannot make snapshots private, so other users may be able to read them", "error", err)
	}
}

// fileSink is a snapshot that is being written. It removes its files if closing or canceling it
// fails.
type fileSink struct {
	raft.SnapshotSink
	store fileSnapshotStore
}

// Close implements io.Closer.
func (s fileSink) Close() error { return s.cleanUpOnError(s.SnapshotSink.Close()) }

// Cancel implements raft.SnapshotSink.
func (s fileSink) Cancel() error { return s.cleanUpOnError(s.SnapshotSink.Cancel()) }

// cleanUpOnError removes the unfinished snapshot if err is not nil, and returns err.
func (s fileSink) cleanUpOnError(err error) error {
	if err != nil {
		s.store.removeUnfinished(s.ID())
	}
	return err
}
