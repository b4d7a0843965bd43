package node

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// errSilentMajority is returned instead of a leader's request or its response if the leader's links are bad.
var errSilentMajority = errors.New(
	"a majority of the voters has stopped responding: this node gives up leadership, so that another node can take over",
)

const (
	// minSilence is longer than TCP takes to retransmit a packet once.
	minSilence = 250 * time.Millisecond
	// noticeableStall is more than the delay of timers on a machine with spare CPU time.
	noticeableStall = 25 * time.Millisecond
)

// silenceTransport lets the lease of a leader with lossy links expire. Enough heartbeats get through such links to
// renew the lease, but failovers take many times as long. If a majority has been silent for the limit, the layer
// therefore ends all contact with it for the rest of the term. A silence during which this process was stalled or
// short of CPU time shows nothing about the links, and an election would only add to the load.
//
// The layer must be below the [ackTransport], so that a response which it rejects does not end the silence.
type silenceTransport struct {
	raftTransport
	limit  time.Duration
	server *raftServer
}

func newSilenceTransport(t raftTransport, server *raftServer) *silenceTransport {
	return &silenceTransport{raftTransport: t, limit: max(server.o.Timing.Heartbeat/2, minSilence), server: server}
}

// AppendEntries implements raft.Transport, for entries and heartbeats.
func (t *silenceTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if t.isInSilentMajority(id, req.Term) {
		return errSilentMajority
	}
	if err := t.raftTransport.AppendEntries(id, target, req, resp); err != nil || resp.Term != req.Term {
		return err
	}
	if t.isInSilentMajority(id, req.Term) {
		return errSilentMajority
	}
	return nil
}

// isInSilentMajority reports whether a follower is silent, and so are enough voters to deny the leader a quorum.
func (t *silenceTransport) isInSilentMajority(id raft.ServerID, term uint64) bool {
	if !t.isSilent(id, term) {
		return false
	}
	var voters, silent int
	for _, s := range t.server.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if t.isSilent(s.ID, term) {
			silent++
		}
	}
	return silent > 0 && voters-silent <= voters/2
}

// isSilent reports whether a follower has responded in the term, but not within the limit, although this process
// has kept running.
func (t *silenceTransport) isSilent(id raft.ServerID, term uint64) bool {
	last := t.server.acks.latest(id)
	return last.term == term && time.Since(last.at) > t.limit && t.server.o.Stalled()-last.stalled < noticeableStall
}
