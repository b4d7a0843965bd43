package detector

import "github.com/raftsentinel/raftsentinel/raftfsm"

// zeroReplID is the value of master_replid2 if the instance has no previous history.
const zeroReplID = "0000000000000000000000000000000000000000"

// History identifies the replication history of an instance's data, and the point up to which the
// data is shared with the previous history. Redis identifies each history by a replication ID. A
// promotion starts a new history and keeps the previous ID as the second ID, together with the
// first offset that is no longer shared (see "Replication ID explained" in the Redis docs).
type History struct {
	ReplID  string
	ReplID2 string
	// SecondOffset is the first offset that does not belong to ReplID2, or -1 if there is none.
	SecondOffset int64
	// Offset is the replication offset of the data, or -1 if it is unknown.
	Offset int64
}

// History returns the replication IDs and offsets of the reading.
func (i *Info) History() History {
	return History{ReplID: i.ReplID, ReplID2: i.ReplID2, SecondOffset: i.SecondOffset, Offset: i.Offset}
}

// isValidReplID reports whether id is a real replication ID, rather than empty or all zeros.
func isValidReplID(id string) bool { return id != "" && id != zeroReplID }

// SameHistory reports whether l and o have the same current replication ID. Offsets are not
// compared.
func (l History) SameHistory(o History) bool { return isValidReplID(l.ReplID) && l.ReplID == o.ReplID }

// PromotedFrom reports whether the instance left the history replID to start its own, as a promoted
// replica does.
func (l History) PromotedFrom(replID string) bool {
	return isValidReplID(replID) && l.ReplID2 == replID && l.ReplID != replID
}

// Continues reports whether l is still in the history replID or was promoted from it.
func (l History) Continues(replID string) bool {
	return isValidReplID(replID) && (l.ReplID == replID || l.ReplID2 == replID)
}

// Related reports whether l and o share a current or previous history, regardless of when they
// diverged.
func (l History) Related(o History) bool {
	return l.Continues(o.ReplID) || o.Continues(l.ReplID) || (isValidReplID(l.ReplID2) && l.ReplID2 == o.ReplID2)
}

// IsPrefixOf reports whether l's data is a prefix of master's data, so that l could replicate from
// master without a full resync. This is Redis's condition for a partial resync
// (masterTryPartialResynchronization in replication.c), except that the backlog is not checked.
func (l History) IsPrefixOf(master History) bool {
	switch {
	case l.Offset < 0 || !isValidReplID(l.ReplID):
		return false
	case l.ReplID == master.ReplID:
		return l.Offset <= master.Offset
	case l.ReplID == master.ReplID2:
		return l.Offset < master.SecondOffset
	}
	return false
}

// HasAllOf reports whether l contains all of old's data. Either both are in the same history and l
// is at least as far, or l was promoted from old's history at or after old's offset.
func (l History) HasAllOf(old History) bool { return old.IsPrefixOf(l) }

// LostBytes returns how many bytes of old's replication stream the promoted instance never
// received. The result is exact only if old's process has not restarted. ok is false if the
// readings rule that out: the instance was not promoted from old's current history, or it was
// promoted beyond old's current offset, which means that old has restarted with older data.
func LostBytes(old, promoted History) (bytes int64, ok bool) {
	if !promoted.PromotedFrom(old.ReplID) || promoted.SecondOffset < 1 || old.Offset < promoted.SecondOffset-1 {
		return 0, false
	}
	return old.Offset - (promoted.SecondOffset - 1), true
}

// DivergenceOffset returns the first offset at which the streams of l and o differ. The offset is
// known if one instance was promoted from the other's history, or both were promoted from a third
// history. Otherwise ok is false.
func (l History) DivergenceOffset(o History) (offset int64, ok bool) {
	switch {
	case o.PromotedFrom(l.ReplID):
		offset = o.SecondOffset
	case l.PromotedFrom(o.ReplID):
		offset = l.SecondOffset
	case l.PromotedFrom(o.ReplID2) && l.ReplID != o.ReplID:
		offset = min(l.SecondOffset, o.SecondOffset)
	}
	return offset, offset > 0
}

// ReplicaPriority returns the priority of a replica. It returns [raftfsm.UnknownPriority] if i is nil or
// describes a master.
func (i *Info) ReplicaPriority() int {
	if i == nil || i.Role != raftfsm.RoleReplica {
		return raftfsm.UnknownPriority
	}
	return i.Priority
}

// HasNoPosition reports whether a replica does not know which offset its data has. It then reports the offset 1.
// The offset 0 is a position like any other: that of a first sync.
func (i *Info) HasNoPosition() bool {
	// Since Redis 7.2, a first sync can also be at offset 1. The replica then has an empty backlog that begins
	// after that offset, whereas a replica that loses its position also loses its backlog.
	syncedAtOne := i.BacklogFrom == 2 && i.BacklogSize == 0
	return i.Role == raftfsm.RoleReplica && i.Offset == 1 && !syncedAtOne
}

// MasterAddr returns the address that a replica is configured to replicate from. It returns an error for a master.
func (i *Info) MasterAddr() (raftfsm.Addr, error) { return raftfsm.NewAddr(i.MasterHost, i.MasterPort) }

// InSync reports whether the instance is a replica that has a complete dataset and is connected to
// its master. Nodes record this in the Raft log as the replication ID under which the replica was
// last in sync.
func (i *Info) InSync() bool {
	return i.Role == raftfsm.RoleReplica && i.MasterLinkUp && !i.SyncInProgress && i.hasCompleteData()
}

// ReplicatesFromUnusedAddr reports whether the instance is a replica of [raftfsm.QuarantineAddr]. The
// cluster has isolated it, or it has started that way and has no role yet.
func (i *Info) ReplicatesFromUnusedAddr() bool {
	return i.Role == raftfsm.RoleReplica && i.MasterHost == raftfsm.QuarantineAddr.Host &&
		i.MasterPort == int(raftfsm.QuarantineAddr.Port)
}

// Promotable reports whether a replica has a complete dataset, so that promoting it would not empty
// the group. syncedID is the replication ID under which the replica was last known to be in sync,
// or "" if it never was.
//
// Three states of a replica look promotable but are not:
//   - It is waiting for its first full resync (offset 0 or 1, link never up).
//   - A full resync failed while replacing the previous data (no position, link down, loading 0,
//     and still the previous replication ID).
//   - A full resync is in progress.
//
// If the link is up, the dataset is complete even at offset 0, which means that nothing has been
// written yet. If the link is down, the replica must have been seen in sync under an ID that it
// still reports. The result must not depend on a reading of the master, which a new leader may not have.
func (i *Info) Promotable(syncedID string) bool {
	if i.Role != raftfsm.RoleReplica || i.SyncInProgress || !i.hasCompleteData() {
		return false
	}
	if i.MasterLinkUp {
		return true
	}
	atFirstSync := i.MasterLinkDown >= 0 && i.Offset >= 0 && !i.HasNoPosition()
	return i.History().Continues(syncedID) && (i.Offset > 1 || atFirstSync)
}

// hasCompleteData reports whether the instance has a replication ID and is not loading data.
func (i *Info) hasCompleteData() bool {
	return !i.Loading && !i.AsyncLoading && isValidReplID(i.ReplID)
}

// Restarted reports whether the reading comes from a different process than the one with the given
// run ID. It returns false if either ID is unknown.
func (i *Info) Restarted(runID string) bool { return runID != "" && i.RunID != "" && i.RunID != runID }
