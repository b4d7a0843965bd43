package node

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// admitAfterSnapshot lets a follower accept a request whose previous entry is the last entry of a
// snapshot that it has installed. It removes the previous entry from the request, so that Raft does
// not look for it. Raft still compares the request's entries with the log.
//
// hashicorp/raft recognizes that entry only while it is the follower's last one. Afterwards it looks
// for the entry in the log, which does not contain it, and rejects the request. The leader then sends
// its snapshot again and again, and the follower receives no entries. This happens if the response to
// the first entries after the snapshot is lost, or if a later leader must replace them.
func admitAfterSnapshot(r *raft.Raft, st *stores, req *raft.AppendEntriesRequest) {
	previous := req.PrevLogEntry
	if previous == 0 || previous >= r.LastIndex() || previous > r.AppliedIndex() {
		return
	}
	// If the log has an entry at that index, Raft must compare it. It may be an uncommitted entry from
	// before the snapshot, which this node could later send to others if valid entries followed it.
	if err := st.logs.GetLog(previous, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
		return
	}
	if e, err := st.extent(); err != nil || e.snapshot.Index != previous || e.snapshot.Term != req.PrevLogTerm {
		return
	}
	// Raft commits up to the end of the local log, which may still be that of an earlier leader.
	end, _ := lastEntryOf(req)
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, end)
	req.PrevLogEntry, req.PrevLogTerm = 0, 0
}

// gaplessLogStore deletes the old log when the first entry after an installed snapshot is stored.
//
// hashicorp/raft keeps the entries from before the snapshot, although the last of them may never have
// been committed. If the node became the leader, it would send them to a lagging follower, which would
// apply them.
type gaplessLogStore struct {
	raft.LogStore
	stores *stores
}

// StoreLog implements raft.LogStore.
func (l gaplessLogStore) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l gaplessLogStore) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		if err := l.closeGapBefore(entries[0].Index); err != nil {
			return fmt.Errorf("delete the entries from before the snapshot: %w", err)
		}
	}
	return l.LogStore.StoreLogs(entries)
}

// closeGapBefore empties the log if the entry at index would not follow its last entry, and the
// snapshot covers everything before index.
func (l gaplessLogStore) closeGapBefore(index uint64) error {
	last, err := l.LastIndex()
	if err != nil || last == 0 || index <= last+1 {
		return err
	}
	e, err := l.stores.extent()
	if err != nil || e.snapshot.Index+1 < index {
		return err
	}
	return l.DeleteRange(e.first, e.last)
}
