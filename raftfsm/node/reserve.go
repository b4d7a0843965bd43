package node

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// logReserve is the disk space in bytes that is preallocated for the log to grow into on a full
	// disk. It suffices for about 800 failovers.
	logReserve = 4 << 20
	// reserveInterval is how often the reserve is replenished and the free space is checked.
	reserveInterval = time.Second
)

// reserveLogSpace keeps logReserve bytes preallocated beyond the end of the log file, so that
// failovers work even if the disks of all nodes are full. It also updates lowOnDisk. It runs until
// ctx is done, or returns immediately if there is no data directory.
func (sto *storage) reserveLogSpace(ctx context.Context) {
	if sto.o.Dir == "" {
		return
	}
	log := sparselog.New(sto.log)
	lastSize := int64(0)
	check := func() {
		size, err := preallocate(filepath.Join(sto.o.Dir, logName), lastSize, logReserve)
		if err != nil {
			log.Warn("", "cannot reserve disk space for the Raft log", "dir", sto.o.Dir, "error", err)
		}
		lastSize = size
		sto.lowOnDisk.Store(hasLessFreeSpace(sto.o.Dir, logReserve))
	}
	check()
	runEvery(ctx, reserveInterval, check)
}

// checkDiskSpace returns ErrDiskFull if this node is low on disk space and c changes the monitored
// masters, their options, or the settings, users or proxies. All other commands are allowed, so
// that failovers, pauses and maintenance keep working.
func (sto *storage) checkDiskSpace(c *raftlogv1.Command) error {
	switch c.GetOp().(type) {
	case *raftlogv1.Command_Monitor, *raftlogv1.Command_Remove, *raftlogv1.Command_Set, *raftlogv1.Command_Reset_,
		*raftlogv1.Command_Configure,
		*raftlogv1.Command_SetUser, *raftlogv1.Command_SetProxy, *raftlogv1.Command_Restore:
		if sto.lowOnDisk.Load() {
			return fmt.Errorf(
				"node %s: %w, and the space left in the Raft log is reserved for failovers; free %d MiB in data directory %s, or use another node",
				sto.o.NodeID,
				ErrDiskFull,
				logReserve>>20,
				sto.o.Dir,
			)
		}
	}
	return nil
}
