package sim

import (
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// disk is the simulated storage for a node's Raft log, term and vote. A disk fault persists across
// restarts.
type disk struct{ fault atomic.Pointer[diskFault] }

// diskFault delays each write by wait, or fails it with err. ended is closed when the fault ends.
type diskFault struct {
	wait  time.Duration
	err   error
	ended chan struct{}
	hits  atomic.Int64
}

// wrapStores returns a hook that subjects the Raft stores of process p to the disk's faults.
func (d *disk) wrapStores(p *process) node.WrapStores {
	return func(stores node.Disk) node.Disk {
		s := faultyStores{stores.Logs, stores.Stable, d, p}
		stores.Logs, stores.Stable = s, s
		return stores
	}
}

type faultyStores struct {
	raft.LogStore
	raft.StableStore
	disk    *disk
	process *process
}

// write calls do after any pause or disk delay. It returns an error instead if the disk fails
// writes or the process has been killed.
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
		return syscall.ENOSPC // This is the only error after which a node can still shut down.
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

// SetUint64 never returns EIO. hashicorp/raft panics if it cannot write its term, which would crash
// the whole test instead of one node.
func (s faultyStores) SetUint64(key []byte, value uint64) error {
	do := func() error { return s.StableStore.SetUint64(key, value) }
	if err := s.write(do); !errors.Is(err, syscall.EIO) {
		return err
	}
	return do()
}
