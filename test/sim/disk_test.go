package sim

import (
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// disk is what a node writes Raft's log, term and vote to. A fault of it outlasts a restart.
type disk struct{ fault atomic.Pointer[diskFault] }

// diskFault has each write wait, or fail with err. over is closed when it ends.
type diskFault struct {
	wait  time.Duration
	err   error
	ended chan struct{}
	hits  atomic.Int64
}

// wrapStores returns what puts the disk under the stores of a process.
func (d *disk) wrapStores(p *process) node.WrapStores {
	return func(logs raft.LogStore, stable raft.StableStore) (raft.LogStore, raft.StableStore) {
		s := faultyStores{logs, stable, d, p}
		return s, s
	}
}

type faultyStores struct {
	raft.LogStore
	raft.StableStore
	disk    *disk
	process *process
}

// write does a write where the disk and the process allow it.
func (s faultyStores) write(do func() error) error {
	s.process.waitWhilePaused(nil)
	if f := s.disk.fault.Load(); f != nil {
		f.hits.Add(1)
		if f.err != nil && !isClosed(s.process.dead) {
			return f.err
		}
		if f.wait > 0 {
			select {
			case <-time.After(f.wait):
			case <-f.ended:
			case <-s.process.dead:
			}
		}
	}
	if isClosed(s.process.dead) {
		return syscall.ENOSPC // the only error that a node can stop after
	}
	return do()
}

func (s faultyStores) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s faultyStores) StoreLogs(logs []*raft.Log) error {
	return s.write(func() error { return s.LogStore.StoreLogs(logs) })
}

func (s faultyStores) DeleteRange(first, last uint64) error {
	return s.write(func() error { return s.LogStore.DeleteRange(first, last) })
}

func (s faultyStores) Set(key, value []byte) error {
	return s.write(func() error { return s.StableStore.Set(key, value) })
}

// SetUint64 is spared EIO: hashicorp/raft panics where it cannot write its term, which would end the test and not the node.
func (s faultyStores) SetUint64(key []byte, value uint64) error {
	do := func() error { return s.StableStore.SetUint64(key, value) }
	if err := s.write(do); !errors.Is(err, syscall.EIO) {
		return err
	}
	return do()
}
