package node

import (
	"bytes"
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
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

// checksumTransport adds the checksum of the previous entry to each request for appending entries. Raft compares only
// the term of that entry, so it would join two different logs if a restored majority has used a term again.
//
// The checksum follows a zero byte in the field Leader, which Raft ignores since it has the address in the header.
type checksumTransport struct {
	raftTransport
	logs raft.LogStore
}

// AppendEntries implements raft.Transport.
func (t checksumTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	var previous raft.Log
	// If this node was deposed, it may have replaced the entry since Raft made the request.
	if req.PrevLogEntry > 0 && t.logs.GetLog(req.PrevLogEntry, &previous) == nil && previous.Term == req.PrevLogTerm {
		req = new(*req)
		req.Leader = slices.Concat(req.Addr, []byte{0}, previous.Extensions) //nolint:staticcheck // see above
	}
	return t.raftTransport.AppendEntries(id, target, req, resp)
}

// previousEntry returns the index and the term of the entry before those in req, and its checksum if
// [checksumTransport] has added it.
func previousEntry(req *raft.AppendEntriesRequest) *raft.Log {
	_, sum, _ := bytes.Cut(req.Leader, []byte{0}) //nolint:staticcheck // see checksumTransport
	return &raft.Log{Index: req.PrevLogEntry, Term: req.PrevLogTerm, Extensions: sum}
}

// hasLeft reports whether s records that a member has left the cluster.
func hasLeft(s *raftfsm.State, raftID string) bool {
	events, _ := s.EventsSince(raftfsm.Cursor{})
	for e := range events {
		if e.Kind == raftfsm.EventNodeGone && e.Node == raftID {
			return true
		}
	}
	return false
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
