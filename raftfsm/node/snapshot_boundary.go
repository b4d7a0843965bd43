package node

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// snapshotBoundary joins the log to a snapshot that was received from the leader. hashicorp/raft keeps
// the old log in that case, whether or not it leads up to the snapshot, and soon forgets the snapshot's
// last entry.
type snapshotBoundary struct {
	stores *stores
	// logs is the log as Raft sees it, including its cache.
	logs raft.LogStore
	// snapshot is the newest snapshot at the last successful call of trimLog, or nil.
	snapshot atomic.Pointer[raft.SnapshotMeta]
}

// trimLog deletes the entries that the newest snapshot covers but does not confirm. They may never
// have been committed. As a leader, this node would send them to a lagging follower, which would apply
// them.
//
// Later entries stay, because Raft remembers its last index. If they conflict with the snapshot, the
// leader replaces them, and this node cannot win an election until then.
func (b *snapshotBoundary) trimLog() error {
	e, err := b.stores.extent()
	if err != nil {
		return err
	}
	unconfirmed, err := b.lastUnconfirmed(e)
	if err == nil && unconfirmed > 0 {
		err = b.logs.DeleteRange(e.first, unconfirmed)
	}
	if err != nil {
		return fmt.Errorf("delete the entries from before the snapshot: %w", err)
	}
	b.snapshot.Store(&e.snapshot)
	return nil
}

// lastUnconfirmed returns the highest index that the snapshot covers but does not confirm, or 0 if the
// log has nothing to delete. The snapshot confirms its own last entry, and the entries that precede
// that entry without a gap.
func (b *snapshotBoundary) lastUnconfirmed(e extent) (uint64, error) {
	if e.first == 0 {
		return 0, nil
	}
	for i := e.snapshot.Index; i >= e.first; i-- {
		var entry raft.Log
		switch err := b.logs.GetLog(i, &entry); {
		case errors.Is(err, raft.ErrLogNotFound):
			return i, nil
		case err != nil:
			return 0, err
		case i == e.snapshot.Index && entry.Term != e.snapshot.Term:
			return i, nil
		}
	}
	return 0, nil
}

// admit lets a follower accept a request whose previous entry is the last entry of the snapshot. It
// removes the previous entry from the request, so that Raft does not look for it. Raft still compares
// the request's entries with the log.
//
// Raft recognizes that entry only while it is the follower's last one. Afterwards it looks for the
// entry in the log, which does not contain it, and rejects the request. The leader then sends its
// snapshot again and again, and the follower receives no entries. This happens if the response to the
// first entries after the snapshot is lost, or if the leader must replace entries after the snapshot.
func (b *snapshotBoundary) admit(req *raft.AppendEntriesRequest) {
	s := b.snapshot.Load()
	if s == nil || s.Index == 0 || req.PrevLogEntry != s.Index || req.PrevLogTerm != s.Term {
		return
	}
	// Raft commits up to the end of the local log, which may still be that of an earlier leader.
	end, _ := lastEntryOf(req)
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, end)
	req.PrevLogEntry, req.PrevLogTerm = 0, 0
}

// trimmingFSM trims the log whenever Raft installs a snapshot.
type trimmingFSM struct {
	raft.BatchingFSM
	boundary *snapshotBoundary
}

// Restore implements raft.FSM. The snapshot is already on disk, and Raft's main loop waits for the
// result. After an error, Raft continues with its old log, and the leader repeats the snapshot.
func (f trimmingFSM) Restore(content io.ReadCloser) error {
	if err := f.BatchingFSM.Restore(content); err != nil {
		return err
	}
	return f.boundary.trimLog()
}
