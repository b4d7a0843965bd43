package node

import (
	"bytes"
	"context"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

// Raft guarantees that every leader has all committed entries, provided that no node loses what it has stored. If a
// node is restored to an earlier state, as from the snapshot of a virtual machine, it can form a majority with a node
// that was down. This file detects that on a node which still has the entries that the majority has lost.

// contradicts reports whether a leader's entry is one that Raft rules out, given the node's own entry at the same
// index. The node's log is committed up to the index committed.
func contradicts(leaders, own *raft.Log, committed uint64) bool {
	if leaders.Term != own.Term {
		return own.Index <= committed
	}
	// A restored majority can hold a second election in the same term. Raft would take the two entries for one.
	return checksum.Covers(leaders) && checksum.Covers(own) && !bytes.Equal(leaders.Extensions, own.Extensions)
}

// checkLeadersEntries compares entries from the leader of a term with the local log, before Raft sees them. An entry
// needs only its index and its term.
//
// Raft may still replace the entries. If the other nodes have applied them too, the leader needs this node's
// acknowledgements for their repair.
func (rs *raftServer) checkLeadersEntries(logs raft.LogStore, term uint64, entries ...*raft.Log) {
	// The index is read before the term, so that it cannot include an entry of a later leader.
	committed, r := rs.fsm.committed.Load(), rs.raft.Load()
	if r == nil || term < r.CurrentTerm() {
		return
	}
	for _, l := range entries {
		if l.Index > r.LastIndex() {
			return
		}
		var own raft.Log
		if l.Index > 0 && logs.GetLog(l.Index, &own) == nil && contradicts(l, &own, committed) {
			rs.integrity.reportLostCommits(l.Index)
			rs.fsm.uncommit(l.Index)
			return
		}
	}
}

// checkLeadersEntry compares the leader's version of an entry that this node had committed before its previous contact
// with a leader. If the lost entries have the term of their replacements, the leader does not send those again, and
// Raft continues the log after the lost entries.
func (rd *reader) checkLeadersEntry(leaders *raft.Log) {
	// Different terms prove nothing here, because the leader may be deposed.
	if own := rd.server.storedEntry(leaders.Index); own != nil && contradicts(leaders, own, 0) {
		rd.server.integrity.reportLostCommits(leaders.Index)
	}
}

// storedEntry returns an entry of the local log, or nil if it cannot be read.
func (rs *raftServer) storedEntry(index uint64) *raft.Log {
	var l raft.Log
	if st := rs.stores.Load(); st == nil || index == 0 || st.logs.GetLog(index, &l) != nil {
		return nil
	}
	return &l
}

// checkLeadersIndex detects a leader whose log ends before an index that this node knows to be committed. Such a leader
// has no conflicting entry to send. reported is the index of the leader's state, and known is the highest index that
// any leader has reported.
func (rd *reader) checkLeadersIndex(ctx context.Context, reported, known uint64) {
	committed := max(known, rd.server.state().Index())
	if served := rd.minIndex.Load(); served != indexUnknown {
		committed = max(committed, served)
	}
	if reported >= committed {
		return
	}
	// A leader's state can lag, and the leader may be deposed. Only an index that a majority confirms is proof.
	ctx, cancel := rd.server.withDefaultTimeout(ctx)
	defer cancel()
	if confirmed, err := rd.readIndex(ctx); err == nil && confirmed < committed {
		rd.server.integrity.reportLostCommits(committed)
	}
}
