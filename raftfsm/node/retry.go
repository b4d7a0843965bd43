package node

import (
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
)

// replicationRetryDelay is the delay between two attempts to send entries to a follower.
const replicationRetryDelay = 100 * time.Millisecond

// retryTransport retries failed replication requests at a fixed interval, and hides the failures
// from Raft. hashicorp/raft backs off after each failure, up to 10 seconds (replication.go,
// maxFailureScale), while heartbeats continue. A node that was down for half a minute would be in
// contact with its leader but receive no entries for up to 10 seconds. If the majority depended on
// that node, nothing would commit.
//
// Raft's replication goroutine for the follower waits here instead of in its own backoff. It
// returns within [replicationRetryDelay] after the leadership or the follower's membership has
// ended. Nothing else waits for it, not even a leadership transfer (see
// [handover.triggerElection]).
type retryTransport struct {
	raftTransport
	// shouldRetry reports whether this node is still the leader in term, and the follower is still
	// a member at target.
	shouldRetry func(id raft.ServerID, target raft.ServerAddress, term uint64) bool
}

// AppendEntries implements raft.Transport. Heartbeats are not retried, because Raft sends them
// frequently anyway.
func (t retryTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if link.IsHeartbeat(req) {
		return t.raftTransport.AppendEntries(id, target, req, resp)
	}
	return t.retry(id, target, req, resp)
}

// InstallSnapshot implements raft.Transport. The snapshot can be read only once and cannot be
// retried, so a heartbeat is retried first until the follower responds.
func (t retryTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	beat := &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}
	if err := t.retry(id, target, beat, &raft.AppendEntriesResponse{}); err != nil {
		return err
	}
	return t.raftTransport.InstallSnapshot(id, target, req, resp, data)
}

// retry repeats a request every replicationRetryDelay until the follower responds, even with a
// rejection. If shouldRetry returns false first, it returns the last error.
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
