package node

import (
	"errors"

	"github.com/hashicorp/raft"
)

// snapshotBoundary lets a follower accept a request whose previous entry is the last entry of the
// leader's snapshot.
//
// hashicorp/raft recognizes that entry only while it is the follower's last one. Afterwards it looks
// for the entry in the log, which does not contain it, and rejects the request. The leader then sends
// the same snapshot again and again, and the follower receives no entries. This happens if the
// response to the first entries after the snapshot is lost, or if a later leader must replace them.
//
// Only the goroutine that screens requests may use a snapshotBoundary.
type snapshotBoundary struct {
	logs raft.LogStore
	// index and term identify the last entry of the latest snapshot that a leader has offered.
	index, term uint64
}

// recordOffer records the last entry of a snapshot that Raft is about to install.
func (b *snapshotBoundary) recordOffer(req *raft.InstallSnapshotRequest) {
	b.index, b.term = req.LastLogIndex, req.LastLogTerm
}

// admit removes the previous entry from a request if that entry is the boundary, so that Raft does not
// look for it. Raft still compares the request's entries with the log.
//
// The entry must have been applied, because the snapshot may not have been installed. An applied entry
// is committed, and is therefore the same on every later leader. If the log has an entry at that index,
// Raft must compare it as usual: it may be an uncommitted entry from before the snapshot, and the node
// could later send it to others if it were followed by valid entries.
func (b *snapshotBoundary) admit(req *raft.AppendEntriesRequest, applied uint64) {
	if b.index == 0 || req.PrevLogEntry != b.index || req.PrevLogTerm != b.term || applied < b.index {
		return
	}
	if err := b.logs.GetLog(b.index, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
		return
	}
	// Raft commits up to the end of the local log, which may still be that of an earlier leader.
	end, _ := lastEntryOf(req)
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, end)
	req.PrevLogEntry, req.PrevLogTerm = 0, 0
}
