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
	// logRoom is how much the log can grow on a disk that is full otherwise, in bytes. 800 failovers take as much.
	logRoom = 4 << 20
	// roomEvery is how often that is looked after.
	roomEvery = time.Second
)

// keepRoom keeps disk space for the file of the log, so that masters are failed over while the disks of all nodes are full.
func (sto *storage) keepRoom(ctx context.Context) {
	if sto.o.Dir == "" {
		return
	}
	log := sparselog.New(sto.log)
	had := int64(0)
	look := func() {
		size, err := reserve(filepath.Join(sto.o.Dir, "raft.db"), had, logRoom)
		if err != nil {
			log.Warn("", "cannot reserve disk space for the Raft log", "dir", sto.o.Dir, "error", err)
		}
		had = size
		sto.lowOnDisk.Store(lacksSpace(sto.o.Dir, logRoom))
	}
	look()
	every(ctx, roomEvery, look)
}

// checkRoom refuses a change of the configuration while this node's disk is full. All that a failover needs or is steered by passes: verdicts, facts, orders,
// pauses and maintenance.
func (sto *storage) checkRoom(c *raftlogv1.Command) error {
	switch c.GetOp().(type) {
	case *raftlogv1.Command_Monitor, *raftlogv1.Command_Remove, *raftlogv1.Command_Set, *raftlogv1.Command_Reset_, *raftlogv1.Command_Configure,
		*raftlogv1.Command_SetUser, *raftlogv1.Command_SetProxy, *raftlogv1.Command_Restore:
		if sto.lowOnDisk.Load() {
			return fmt.Errorf("node %s: %w, and the space left in the Raft log is reserved for failovers; free %d MiB in data directory %s, or use another node", sto.o.NodeID, ErrDiskFull, logRoom>>20, sto.o.Dir)
		}
	}
	return nil
}
