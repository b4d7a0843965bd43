package sim

import (
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// store identifies one of the four stores of a node.
type store int

const (
	logStore store = iota
	stableStore
	snapshotStore
	appliedStore
)

// errKilled is the result of a killed process's writes. ENOSPC is the only error after which a node
// can still shut down.
var errKilled error = syscall.ENOSPC

// wrapStores returns a hook that subjects the stores of process p to the faults of the node's disk.
func (n *simNode) wrapStores(p *process) node.WrapStores {
	return func(inner node.Disk) node.Disk {
		a := diskAccess{&n.disk, p, n.w.net}
		n.disk.applied.opened(inner.Applied)
		return node.Disk{
			Logs: faultyLog{inner.Logs, a}, Stable: faultyStable{inner.Stable, a},
			Snapshots: faultySnapshots{inner.Snapshots, a}, Applied: faultyApplied{inner.Applied, a},
		}
	}
}

// diskAccess performs the store calls of one process.
type diskAccess struct {
	disk    *disk
	process *process
	net     *Network
}

// beginCall kills the process if the disk's kill point is just before this call. The returned
// function kills the process if the kill point is just after the call.
func (a diskAccess) beginCall(s store) (end func()) {
	k := a.disk.killPoint.Load()
	if k == nil || a.process.isKilled() || !k.countCall(s) {
		return func() {}
	}
	kill := func() {
		if a.disk.killPoint.Load() != k {
			return // The fault has ended during the call, so nothing would restart the node.
		}
		k.victim.Store(a.process)
		a.net.Crash(a.process.host)
		a.process.kill()
	}
	if k.after {
		return kill
	}
	kill()
	return func() {}
}

// write calls do without any delay, unless the process has been killed.
func (a diskAccess) write(s store, do func() error) error {
	end := a.beginCall(s)
	if a.process.isKilled() {
		return errKilled
	}
	err := do()
	if end(); a.process.isKilled() {
		return errKilled
	}
	return err
}

// faultyWrite is like write, but is subject to a pause and to the disk's fault.
func (a diskAccess) faultyWrite(s store, do func() error) error {
	a.process.waitWhilePaused(nil)
	f := a.disk.fault.Load()
	if f == nil || a.process.isKilled() {
		return a.write(s, do)
	}
	f.hits.Add(1)
	if f.err != nil {
		return f.err
	}
	began := time.Now()
	f.delayedSince.Store(&began)
	defer f.delayedSince.CompareAndSwap(&began, nil)
	f.delay(a.process, f.before)
	return a.write(s, func() error {
		defer f.delay(a.process, f.after)
		return do()
	})
}

type faultyLog struct {
	raft.LogStore
	diskAccess
}

func (l faultyLog) GetLog(index uint64, log *raft.Log) error {
	defer l.beginCall(logStore)()
	return l.LogStore.GetLog(index, log)
}

func (l faultyLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

func (l faultyLog) StoreLogs(logs []*raft.Log) error {
	return l.faultyWrite(logStore, func() error {
		err := l.LogStore.StoreLogs(logs)
		if err == nil {
			l.disk.log.record(logs)
		}
		return err
	})
}

func (l faultyLog) DeleteRange(first, last uint64) error {
	return l.faultyWrite(logStore, func() error { return l.LogStore.DeleteRange(first, last) })
}

type faultyStable struct {
	raft.StableStore
	diskAccess
}

func (s faultyStable) Get(key []byte) ([]byte, error) {
	defer s.beginCall(stableStore)()
	return s.StableStore.Get(key)
}

func (s faultyStable) GetUint64(key []byte) (uint64, error) {
	defer s.beginCall(stableStore)()
	return s.StableStore.GetUint64(key)
}

func (s faultyStable) Set(key, value []byte) error {
	return s.setKey(key, func() error { return s.StableStore.Set(key, value) })
}

func (s faultyStable) SetUint64(key []byte, value uint64) error {
	return s.setKey(key, func() error { return s.StableStore.SetUint64(key, value) })
}

// setKey never returns EIO for the term. hashicorp/raft panics if it cannot write its term, which
// would crash the whole test instead of one node.
func (s faultyStable) setKey(key []byte, do func() error) error {
	err := s.faultyWrite(stableStore, do)
	if string(key) == termKey && errors.Is(err, syscall.EIO) {
		return s.write(stableStore, do)
	}
	return err
}

type faultySnapshots struct {
	raft.SnapshotStore
	diskAccess
}

func (s faultySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	defer s.beginCall(snapshotStore)()
	return s.SnapshotStore.Open(id)
}

func (s faultySnapshots) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink := &faultySink{diskAccess: s.diskAccess}
	err := s.write(snapshotStore, func() (err error) {
		s.disk.log.forgetIfSuperseded(index, term)
		sink.SnapshotSink, err = s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
		return err
	})
	if err != nil {
		return nil, err
	}
	return sink, nil
}

// faultySink is a snapshot that is being written. Only its first Write counts towards a kill point,
// so that Close is as likely to be hit for a large snapshot as for a small one.
type faultySink struct {
	raft.SnapshotSink
	diskAccess
	written bool
}

func (s *faultySink) Write(b []byte) (n int, err error) {
	if !s.written {
		s.written = true
		defer s.beginCall(snapshotStore)()
	}
	if s.process.isKilled() {
		return 0, errKilled
	}
	return s.SnapshotSink.Write(b)
}

func (s *faultySink) Close() error {
	if f := s.disk.fault.Load(); f != nil && f.snapshot > 0 {
		f.delay(s.process, f.snapshot)
	}
	return s.write(snapshotStore, s.SnapshotSink.Close)
}

// Cancel leaves the unfinished snapshot behind if the process has been killed.
func (s *faultySink) Cancel() error { return s.write(snapshotStore, s.SnapshotSink.Cancel) }

// faultyApplied is the file of the applied index. Its calls are never delayed, because a node writes
// it while holding a mutex. The writes of a killed process are dropped without an error, which Run
// would return.
type faultyApplied struct {
	node.File
	diskAccess
}

func (f faultyApplied) WriteAt(b []byte, offset int64) (int, error) {
	defer f.beginCall(appliedStore)()
	if f.process.isKilled() {
		return len(b), nil
	}
	return f.disk.applied.writeAt(f.File, b, offset)
}

func (f faultyApplied) Sync() error {
	defer f.beginCall(appliedStore)()
	if f.process.isKilled() {
		return nil
	}
	f.disk.applied.markSynced()
	return f.File.Sync()
}
