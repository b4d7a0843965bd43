package node

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// errStalled refuses what a leader sends while its own log store hangs.
var errStalled = errors.New("log store is stalled: this node sends no entries or heartbeats until the write completes, so that another node can become the leader")

// raftTransport is what each layer around the transport provides.
type raftTransport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// stallTransport sends nothing that a follower would take for a sign of its leader while the log store hangs. Votes pass: a node whose log store
// hangs answers none, because its main loop waits for the write.
type stallTransport struct {
	raftTransport
	stalled func() bool
}

// AppendEntries implements raft.Transport.
func (t stallTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if t.stalled() {
		return errStalled
	}
	return t.raftTransport.AppendEntries(id, target, req, resp)
}

// AppendEntriesPipeline refuses: a pipeline would neither notice the stall nor recover from one of a follower (hashicorp/raft issue 612).
func (stallTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// InstallSnapshot implements raft.Transport. A follower takes a snapshot for a sign of its leader too.
func (t stallTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	if t.stalled() {
		return errStalled
	}
	return t.raftTransport.InstallSnapshot(id, target, req, resp, data)
}
