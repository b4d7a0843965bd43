package checksum

import (
	"io"
	"runtime/debug"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Store keeps the log, the term and the vote in one file.
type Store interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// PanicGuard turns the panics of bbolt into a [DamageError]. bbolt maps its file into memory and trusts the content. If
// the file is damaged after [CheckBoltFile], bbolt fails an assertion, or reads beyond the end of the file.
type PanicGuard struct {
	Store Store
	// Path is the file that errors name.
	Path string

	// unusable is the error of every further call, or nil.
	unusable atomic.Pointer[error]
}

// guard runs a call to the store.
func (g *PanicGuard) guard(call func() error) (err error) {
	if known := g.unusable.Load(); known != nil {
		return *known
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() == nil {
			return
		}
		err = Damaged(g.Path, "a page is missing or invalid")
		// bbolt reads the meta pages while it holds its locks, and has not released them. Another call would never return.
		if !hasMetaPages(g.Path) {
			g.unusable.Store(new(err))
		}
	}()
	return call()
}

// guardValue is [PanicGuard.guard] for a call with a result.
func guardValue[T any](g *PanicGuard, call func() (T, error)) (value T, err error) {
	err = g.guard(func() (err error) {
		value, err = call()
		return err
	})
	return value, err
}

// Close implements io.Closer. If bbolt has not released its locks, the file stays open.
func (g *PanicGuard) Close() error { return g.guard(g.Store.Close) }

// FirstIndex implements raft.LogStore.
func (g *PanicGuard) FirstIndex() (uint64, error) { return guardValue(g, g.Store.FirstIndex) }

// LastIndex implements raft.LogStore.
func (g *PanicGuard) LastIndex() (uint64, error) { return guardValue(g, g.Store.LastIndex) }

// GetLog implements raft.LogStore.
func (g *PanicGuard) GetLog(index uint64, into *raft.Log) error {
	return g.guard(func() error { return g.Store.GetLog(index, into) })
}

// StoreLog implements raft.LogStore.
func (g *PanicGuard) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (g *PanicGuard) StoreLogs(logs []*raft.Log) error {
	return g.guard(func() error { return g.Store.StoreLogs(logs) })
}

// DeleteRange implements raft.LogStore.
func (g *PanicGuard) DeleteRange(first, last uint64) error {
	return g.guard(func() error { return g.Store.DeleteRange(first, last) })
}

// Set implements raft.StableStore.
func (g *PanicGuard) Set(key, value []byte) error {
	return g.guard(func() error { return g.Store.Set(key, value) })
}

// Get implements raft.StableStore.
func (g *PanicGuard) Get(key []byte) ([]byte, error) {
	return guardValue(g, func() ([]byte, error) { return g.Store.Get(key) })
}

// SetUint64 implements raft.StableStore.
func (g *PanicGuard) SetUint64(key []byte, value uint64) error {
	return g.guard(func() error { return g.Store.SetUint64(key, value) })
}

// GetUint64 implements raft.StableStore.
func (g *PanicGuard) GetUint64(key []byte) (uint64, error) {
	return guardValue(g, func() (uint64, error) { return g.Store.GetUint64(key) })
}
