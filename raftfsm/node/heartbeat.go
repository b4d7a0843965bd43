package node

import (
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatTransport keeps heartbeats from changing Raft's state outside of its main loop.
//
// hashicorp/raft handles a heartbeat in the transport's goroutine, so that a slow disk does not
// delay the response. If the heartbeat has a later term, the handler changes the term while the main
// loop still acts as the leader. The main loop then appends its own entries with the new leader's
// term, and never replaces them, because index and term match. The node's state diverges from the
// cluster's (hashicorp/raft issue 695).
//
// This layer therefore never calls Raft's handler. It acknowledges a heartbeat of the current term
// itself, which needs no change of state, and passes any other to the main loop.
type heartbeatTransport struct {
	*livenessTransport
	server *raftServer
}

// SetHeartbeatHandler implements raft.Transport. It ignores Raft's handler.
func (t heartbeatTransport) SetHeartbeatHandler(func(raft.RPC)) {
	t.livenessTransport.SetHeartbeatHandler(t.handle)
}

// handle processes one heartbeat in the transport's goroutine.
//
// An acknowledgement states that the node has not voted in a later term. That is true if the terms
// are equal, because Raft advances its term before it votes.
func (t heartbeatTransport) handle(rpc raft.RPC) {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	r := t.server.raft.Load()
	if !ok || r == nil {
		t.deliver(rpc)
		return
	}
	if term := r.CurrentTerm(); req.Term != term {
		if req.Term > term {
			t.server.announceTerm(req.Term)
		}
		t.deliver(rpc)
		return
	}
	now := time.Now()
	t.server.lastHeartbeat.Store(&now)
	// The main loop needs the heartbeat too, to postpone its election timeout. If it is busy, it is
	// usually appending the leader's entries, which has the same effect. If that fails, the node may
	// stand for election until the next heartbeat, and loses the pre-vote.
	t.deliverIfIdle(req)
	rpc.Respond(&raft.AppendEntriesResponse{
		ProtocolVersion: req.ProtocolVersion, ID: []byte(t.server.self),
		Term:    req.Term,
		LastLog: r.LastIndex(),
		Success: true,
	}, nil)
}

// lastContact returns when this node last had contact with a leader, was the leader, or voted. It
// is zero if none of that has happened yet. Use it instead of r.LastContact, which does not advance
// while Raft's main loop waits for the disk.
func (rs *raftServer) lastContact(r *raft.Raft) time.Time {
	last := r.LastContact()
	if heartbeat := rs.lastHeartbeat.Load(); heartbeat != nil && heartbeat.After(last) {
		return *heartbeat
	}
	return last
}

// announceTerm records that another node leads in the given term, unless a later one is known.
func (rs *raftServer) announceTerm(term uint64) {
	for known := rs.announcedTerm.Load(); known < term; known = rs.announcedTerm.Load() {
		if rs.announcedTerm.CompareAndSwap(known, term) {
			rs.leaderChanged.signal()
		}
	}
}

// isBehindAnnouncedTerm reports whether a heartbeat with a later term is still waiting for Raft's
// main loop. If the log store is stalled, that lasts as long as the stall.
func (rs *raftServer) isBehindAnnouncedTerm(r *raft.Raft) bool {
	return rs.announcedTerm.Load() > r.CurrentTerm()
}

// raftState is like r.State, but a node that knows of a later term is already a follower.
func (rs *raftServer) raftState(r *raft.Raft) raft.RaftState {
	state := r.State()
	if state != raft.Shutdown && rs.isBehindAnnouncedTerm(r) {
		return raft.Follower
	}
	return state
}

// leader is like r.LeaderWithID, but a node that knows of a later term has no leader until Raft has
// entered that term.
func (rs *raftServer) leader(r *raft.Raft) (raft.ServerAddress, raft.ServerID) {
	if rs.isBehindAnnouncedTerm(r) {
		return "", ""
	}
	return r.LeaderWithID()
}
