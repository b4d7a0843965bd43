package node

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// errStalled is returned instead of sending a leader's request while its log store is stalled.
var errStalled = errors.New(
	"log store is stalled: this node sends no entries or heartbeats until the write completes, so that another node can become the leader",
)

// raftTransport is the interface that each transport layer wraps and implements.
type raftTransport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// stallTransport fails every request that a follower would count as contact with its leader while
// the log store is stalled, so that the followers elect another node. Vote requests pass through. A
// stalled node does not respond to votes in any case, because its main loop is waiting for the
// write.
type stallTransport struct {
	raftTransport
	stalled func() bool
}

// AppendEntries implements raft.Transport. While the log store is stalled, it sends nothing and
// returns errStalled.
func (t stallTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if t.stalled() {
		return errStalled
	}
	return t.raftTransport.AppendEntries(id, target, req, resp)
}

// AppendEntriesPipeline disables pipelining. A pipeline would neither detect a local stall nor
// recover from a follower's stall (hashicorp/raft issue 612).
func (stallTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// InstallSnapshot implements raft.Transport. Like AppendEntries, it fails while the log store is
// stalled, because a follower also counts a snapshot as contact with its leader.
func (t stallTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	if t.stalled() {
		return errStalled
	}
	return t.raftTransport.InstallSnapshot(id, target, req, resp, data)
}
