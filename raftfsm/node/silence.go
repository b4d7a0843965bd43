package node

import (
	"errors"
	"sync"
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
	// minRetransmissionDelay is less than TCP takes to retransmit a packet, but more than the jitter of a good link.
	minRetransmissionDelay = 150 * time.Millisecond
	// lossMemory is how long the links count as lossy after a lost packet.
	lossMemory = 2 * time.Second
	// newRouteSamples is the number of slow heartbeats in a row that show a longer route, unless the links are lossy.
	newRouteSamples = 3
	// noticeableStall is more than the delay of timers on a machine with spare CPU time.
	noticeableStall = 25 * time.Millisecond
)

// silenceTransport lets the lease of a leader with lossy links expire. Enough heartbeats get through such links to
// renew the lease, but failovers take many times as long. If a majority has been silent, the layer therefore ends all
// contact for the rest of the term, apart from a request that starts the next election.
//
// A silence can also mean that the route has just become longer, so the layer waits for evidence of a loss. A silence
// during which this process was stalled or short of CPU time shows nothing about the links, and an election would only
// add to the load.
//
// The layer must be below the [ackTransport], so that a response which it rejects does not end the silence.
type silenceTransport struct {
	raftTransport
	server *raftServer
	// onGiveUp is called in a new goroutine, once for each abandoned term.
	onGiveUp func()

	mu sync.Mutex
	// majoritySilentAt is when a majority was last silent. overdueAt is when a voter was last silent for longer than
	// any supported route explains.
	majoritySilentAt, overdueAt time.Time
	// abandonedTerm is the latest term in which this node has given up leadership.
	abandonedTerm uint64
}

// AppendEntries implements raft.Transport, for entries and heartbeats.
func (t *silenceTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if t.givesUp(id, req.Term) {
		return errSilentMajority
	}
	if err := t.raftTransport.AppendEntries(id, target, req, resp); err != nil || resp.Term != req.Term {
		return err
	}
	if t.givesUp(id, req.Term) {
		return errSilentMajority
	}
	return nil
}

// givesUp reports whether this node gives up leadership in the term. id is the follower that is being contacted.
func (t *silenceTransport) givesUp(id raft.ServerID, term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.silenceOf(id, term) > 0 {
		t.recordSilences(term)
	}
	if time.Since(t.majoritySilentAt) < t.server.o.Timing.Heartbeat && t.areLinksLossy() {
		if term > t.abandonedTerm {
			t.server.goTracked(t.onGiveUp)
		}
		t.abandonedTerm, t.majoritySilentAt = max(t.abandonedTerm, term), time.Time{}
	}
	return t.abandonedTerm == term
}

// areLinksLossy reports whether there is recent evidence of a lost packet. The caller must hold mu.
func (t *silenceTransport) areLinksLossy() bool {
	return min(time.Since(t.overdueAt), time.Since(t.server.acks.lastLoss())) < lossMemory
}

// recordSilences updates majoritySilentAt and overdueAt. The caller must hold mu.
func (t *silenceTransport) recordSilences(term uint64) {
	// Raft pauses for up to a fifth of the heartbeat timeout, and another tenth allows for jitter.
	explainedByRoute := t.server.o.Timing.RoundTrip() + t.server.o.Timing.Heartbeat*3/10
	var voters, silent int
	for _, s := range t.server.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		silence := t.silenceOf(s.ID, term)
		if silence > 0 {
			silent++
		}
		// A voter that stays silent is down, which shows nothing about the other links.
		if silence > explainedByRoute && silence < lossMemory {
			t.overdueAt = time.Now()
		}
	}
	if silent > 0 && voters-silent <= voters/2 {
		t.majoritySilentAt = time.Now()
	}
}

// silenceOf returns for how long a follower has been silent, or 0 if it is not. A follower is silent if it has
// responded in the term, but not recently, although this process has kept running. The caller must hold mu.
func (t *silenceTransport) silenceOf(id raft.ServerID, term uint64) time.Duration {
	last := t.server.acks.latest(id)
	roundTrip := last.heartbeats.fastest(newRouteSamples)
	if t.areLinksLossy() {
		roundTrip = last.roundTrip()
	}
	// Raft sends a heartbeat only after the response to the previous one, so even a perfect link has such gaps.
	silence, limit := time.Since(last.at), roundTrip+max(t.server.o.Timing.Heartbeat/2, minSilence)
	if last.term != term || silence <= limit || t.server.o.Stalled()-last.stalled >= noticeableStall {
		return 0
	}
	return silence
}
