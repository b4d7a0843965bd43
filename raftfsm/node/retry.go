package node

import (
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// replicationRetryDelay is the pause between two attempts to send entries to a follower.
const replicationRetryDelay = 100 * time.Millisecond

// retryTransport repeats a request with entries that a follower does not take. hashicorp/raft waits longer after each failure, up to 10 s
// (replication.go, maxFailureScale), while heartbeats go on: a node that was away for half a minute would hear its leader and receive
// nothing for up to 10 s, and where its acknowledgement is needed for a majority, nothing would commit.
//
// Raft's goroutine for that follower waits here instead of in its own pause. It returns within [replicationRetryDelay] after leadership or
// membership has ended. Nothing else waits for it: leadership is transferred without it, see transferTo.
type retryTransport struct {
	raftTransport
	// shouldRetry reports whether this node leads in the term and the follower is a member at that address.
	shouldRetry func(id raft.ServerID, target raft.ServerAddress, term uint64) bool
}

// isHeartbeat reports whether a request has neither entries nor a commit index.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0 && len(req.Entries) == 0
}

// AppendEntries implements raft.Transport. Heartbeats are sent once: Raft repeats them often.
func (t retryTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if isHeartbeat(req) {
		return t.raftTransport.AppendEntries(id, target, req, resp)
	}
	return t.retry(id, target, req, resp)
}

// InstallSnapshot implements raft.Transport. A snapshot can be read only once, so that a heartbeat is
// repeated before it until the follower answers.
func (t retryTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	beat := &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}
	if err := t.retry(id, target, beat, &raft.AppendEntriesResponse{}); err != nil {
		return err
	}
	return t.raftTransport.InstallSnapshot(id, target, req, resp, data)
}

func (t retryTransport) retry(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	for {
		*resp = raft.AppendEntriesResponse{}
		err := t.raftTransport.AppendEntries(id, target, req, resp)
		if err == nil || !t.shouldRetry(id, target, req.Term) {
			return err
		}
		time.Sleep(replicationRetryDelay)
		if !t.shouldRetry(id, target, req.Term) {
			return err
		}
	}
}
