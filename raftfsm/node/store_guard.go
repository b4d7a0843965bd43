package node

import (
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// snapshotRewriteDelay is the shortest time between two snapshots that replace damaged data.
const snapshotRewriteDelay = time.Second

// storeGuard handles damage that appears in the stores while Raft runs.
//
// A leader reads its snapshot and its old entries only for a node that is catching up, such as one that is being
// repaired. If the leader stopped then, the cluster could lose its majority. Its state in memory has replaced that data,
// so it writes a new snapshot and continues. Any other damage stops Raft.
type storeGuard struct {
	stores    *stores
	integrity *integrity
	// raft is nil until Raft has started. Unlike [raftServer.raft], it stays set while Raft shuts down.
	raft atomic.Pointer[raft.Raft]
	// snapshotWanted is a channel of capacity one that asks for a new snapshot.
	snapshotWanted chan struct{}
}

func newStoreGuard(st *stores, in *integrity) *storeGuard {
	return &storeGuard{stores: st, integrity: in, snapshotWanted: make(chan struct{}, 1)}
}

// stopIfFatal reports err if it is damage. It never returns such an error to a running Raft, which may panic. It
// terminates the calling goroutine instead, and [Node.Run] shuts Raft down.
func (g *storeGuard) stopIfFatal(err error) error {
	// With a slow disk, Raft can outlast the time limit of its shutdown, and then finds the stores closed.
	closed := errors.Is(err, bolterrors.ErrDatabaseNotOpen)
	if (g.integrity.reportDamage(err) || closed) && g.raft.Load() != nil {
		runtime.Goexit()
	}
	return err
}

// tolerate reports whether err is damage to entries up to an index with which Raft can continue, and records it if so.
// Raft never applies an entry twice, and sends a snapshot if it cannot read an entry.
func (g *storeGuard) tolerate(err error, index uint64) bool {
	damage, ok := errors.AsType[*checksum.DamageError](err)
	if r := g.raft.Load(); !ok || r == nil || index > r.AppliedIndex() {
		return false
	}
	if _, err := g.stores.logs.LastIndex(); err != nil {
		return false // No entry could be appended either.
	}
	if g.integrity.toleratedDamage.CompareAndSwap(nil, damage) {
		g.integrity.log.Error("old log entries are damaged; this node repairs itself as soon as the cluster allows it",
			"path", damage.Path, "reason", damage.Detail)
		g.integrity.changed.signal()
	}
	return true
}

// requestSnapshot makes the node write a snapshot soon.
func (g *storeGuard) requestSnapshot() {
	select {
	case g.snapshotWanted <- struct{}{}:
	default:
	}
}

// writeRequestedSnapshots serves requestSnapshot until ctx is done. It does not retry, because Raft tries to read
// the missing data again.
func (g *storeGuard) writeRequestedSnapshots(ctx context.Context, server *raftServer) {
	log := sparselog.New(server.log)
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.snapshotWanted:
		}
		err := server.awaitCall(ctx, func() error { return g.raft.Load().Snapshot().Error() })
		if err != nil && ctx.Err() == nil {
			log.Warn("", "cannot write a snapshot to replace damaged data", "error", err)
		}
		sleep(ctx, snapshotRewriteDelay)
	}
}

// stopWhenDispensable runs until ctx is done. If the node has tolerated damage to its log, it stops Raft as soon as the
// leader would allow a repair.
func (n *Node) stopWhenDispensable(ctx context.Context) {
	in := n.server.integrity
	for changed := in.changed.next(); in.toleratedDamage.Load() == nil; changed = in.changed.next() {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
	for sleep(ctx, repairRetryDelay) {
		if n.repairer.couldBegin(ctx) {
			in.reportDamage(in.toleratedDamage.Load())
			return
		}
	}
}

// guardedLogStore applies a storeGuard to the log.
type guardedLogStore struct {
	raft.LogStore
	guard *storeGuard
}

// FirstIndex implements raft.LogStore. Raft needs it only to delete old entries.
func (l guardedLogStore) FirstIndex() (uint64, error) {
	first, err := l.LogStore.FirstIndex()
	if l.guard.tolerate(err, 0) {
		return 0, err
	}
	return first, l.guard.stopIfFatal(err)
}

// LastIndex implements raft.LogStore.
func (l guardedLogStore) LastIndex() (uint64, error) {
	last, err := l.LogStore.LastIndex()
	return last, l.guard.stopIfFatal(err)
}

// GetLog implements raft.LogStore.
func (l guardedLogStore) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	r := l.guard.raft.Load()
	switch {
	case l.guard.tolerate(err, index):
		l.guard.requestSnapshot()
		return raft.ErrLogNotFound
	case errors.Is(err, raft.ErrLogNotFound) && r != nil && index > r.AppliedIndex() && index <= r.CommitIndex():
		// Raft is about to apply the entry. bbolt loses its last transaction silently if a meta page is damaged.
		err = l.guard.stores.missingEntry(index)
	}
	return l.guard.stopIfFatal(err)
}

// StoreLog implements raft.LogStore.
func (l guardedLogStore) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (l guardedLogStore) StoreLogs(logs []*raft.Log) error {
	return l.guard.stopIfFatal(l.LogStore.StoreLogs(logs))
}

// DeleteRange implements raft.LogStore.
func (l guardedLogStore) DeleteRange(first, last uint64) error {
	err := l.LogStore.DeleteRange(first, last)
	if l.guard.tolerate(err, last) {
		return err
	}
	return l.guard.stopIfFatal(err)
}

// guardedStableStore applies a storeGuard to the term and the vote.
type guardedStableStore struct {
	store raft.StableStore
	guard *storeGuard
}

// Set implements raft.StableStore.
func (s guardedStableStore) Set(key, value []byte) error {
	return s.guard.stopIfFatal(s.store.Set(key, value))
}

// Get implements raft.StableStore.
func (s guardedStableStore) Get(key []byte) ([]byte, error) {
	value, err := s.store.Get(key)
	return value, s.guard.stopIfFatal(err)
}

// SetUint64 implements raft.StableStore.
func (s guardedStableStore) SetUint64(key []byte, value uint64) error {
	return s.guard.stopIfFatal(s.store.SetUint64(key, value))
}

// GetUint64 implements raft.StableStore.
func (s guardedStableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.store.GetUint64(key)
	return value, s.guard.stopIfFatal(err)
}

// guardedSnapshotStore applies a storeGuard to the snapshots, and keeps the sources of the state from being lost.
type guardedSnapshotStore struct {
	raft.SnapshotStore
	guard *storeGuard
}

// List implements raft.SnapshotStore. A running Raft calls it only if it needs a snapshot. There is none if the
// snapshot or its directory was deleted, or if its metadata cannot be read.
func (s guardedSnapshotStore) List() ([]*raft.SnapshotMeta, error) {
	metas, err := s.SnapshotStore.List()
	if len(metas) == 0 && s.guard.raft.Load() != nil {
		s.guard.requestSnapshot()
	}
	return metas, err
}

// Open implements raft.SnapshotStore.
func (s guardedSnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.SnapshotStore.Open(id)
	damage, isDamaged := errors.AsType[*checksum.DamageError](err)
	if !isDamaged || s.guard.raft.Load() == nil {
		s.guard.integrity.reportDamage(err)
		return meta, content, err
	}
	s.guard.integrity.log.Error("a snapshot is damaged; writing a new one. Check this node's disk",
		"path", damage.Path, "reason", damage.Detail)
	// Damaged metadata can make the snapshot seem newer than its replacement. The next start deletes it.
	_ = os.Rename(damage.Path, damage.Path+checksum.UnfinishedSuffix)
	s.guard.requestSnapshot()
	return nil, nil, err
}

// Create implements raft.SnapshotStore. A snapshot is the only way in which a state from another node
// survives a restart, so the sources of the state are written first.
func (s guardedSnapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	if err := s.guard.integrity.file.flush(); err != nil {
		return nil, err
	}
	return s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
}
