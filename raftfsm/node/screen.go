package node

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

// screen inspects a Raft request from another node before Raft handles it, and returns an error if
// Raft must not.
func (rs *raftServer) screen(boundary *snapshotBoundary, request any) error {
	switch req := request.(type) {
	case *raft.InstallSnapshotRequest:
		rs.integrity.recordSource(string(req.ID), req.LastLogIndex)
		rs.checkLeadersEntries(boundary.logs, req.Term, &raft.Log{Index: req.LastLogIndex, Term: req.LastLogTerm})
	case *raft.AppendEntriesRequest:
		// A deposed leader can still send its successor's entries under its own term. If this node stored them, its log
		// would be ahead of its term, which counts as damage after a restart.
		if _, term := lastEntryOf(req); term > req.Term {
			return ErrNotLeader
		}
		rs.recordUncheckedEntries(req)
		rs.checkLeadersEntries(boundary.logs, req.Term, previousEntry(req))
		rs.checkLeadersEntries(boundary.logs, req.Term, req.Entries...)
		boundary.admit(req)
	case *raft.TimeoutNowRequest:
		if !rs.integrity.isTrusted() {
			return ErrUntrusted
		}
		// The request has no term. If a lossy link has delayed it, it must not depose the sender's successor.
		if leader := rs.leaderID(); leader != "" && leader != string(req.ID) {
			return ErrNotLeader
		}
	case *raft.RequestPreVoteRequest:
		rs.admitCandidate(&req.RPCHeader)
	case *raft.RequestVoteRequest:
		rs.admitCandidate(&req.RPCHeader)
	}
	return nil
}

// recordUncheckedEntries records the leader as a source of this node's state if it sends entries that
// it has stored in an earlier term without a checksum. If those entries are wrong, both nodes get the
// same wrong state.
func (rs *raftServer) recordUncheckedEntries(req *raft.AppendEntriesRequest) {
	for _, l := range slices.Backward(req.Entries) {
		if l.Term < req.Term && !checksum.Covers(l) {
			rs.integrity.recordSource(string(req.ID), l.Index)
			// If the disk is full, the next write of the record includes the source.
			_ = rs.integrity.file.flush()
			return
		}
	}
}

// admitCandidate makes Raft consider a vote request from a node that is not a voter in the local
// configuration. hashicorp/raft rejects such a request, although the local log may only be missing the
// candidate's promotion. If the two nodes are the only majority, neither could ever be elected: this
// node's log is too old, and the candidate does not get its vote. The Raft algorithm therefore grants
// votes without consulting the configuration (Ongaro's thesis, section 4.1).
//
// Raft uses the ID in the header only for this check, and records a vote under the candidate's address.
// A removed node still cannot win: it stands for election only while its log is missing its removal.
func (rs *raftServer) admitCandidate(header *raft.RPCHeader) {
	r := rs.raft.Load()
	if r == nil {
		return
	}
	var standIn raft.ServerID
	for _, v := range r.GetConfiguration().Configuration().Servers {
		switch {
		case v.Suffrage != raft.Voter:
		case v.ID == raft.ServerID(header.ID):
			return
		case standIn == "" || v.ID == rs.self:
			standIn = v.ID
		}
	}
	header.ID = []byte(standIn)
}
