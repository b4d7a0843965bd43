package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
)

// ackTracker records the acknowledgements that followers send to this node while it is the leader.
// It provides three things that hashicorp/raft does not: which members are reachable, how far each
// follower's log reaches, and whether a majority of the voters still accepts this term. Raft's
// VerifyLeader cannot confirm the term, because it counts non-voters and responses to requests that
// were sent before the call.
type ackTracker struct {
	// checkSeq numbers the quorum checks. Each acknowledgement is tagged with the number that was
	// current when its request was sent, and counts for every check up to that number. No clock is
	// involved.
	checkSeq atomic.Uint64
	// stalled is [Options.Stalled].
	stalled func() time.Duration

	mu    sync.Mutex
	peers map[raft.ServerID]ack
	// lossSeenAt is when the heartbeats to any follower last showed a lost packet.
	lossSeenAt time.Time
	// updated is signaled after each acknowledgement.
	updated broadcast
}

// ack summarizes the acknowledgements of one follower in its latest term.
type ack struct {
	term     uint64
	checkSeq uint64
	// at is the time of the last acknowledgement, and stalled is the value of [Options.Stalled] at that time.
	at      time.Time
	stalled time.Duration
	// match is the highest index that is known to be in the follower's log, or 0 if unknown.
	match uint64
	// committed is the highest index that the follower knows to be committed, and therefore has
	// applied or is applying. It is 0 if unknown.
	committed uint64
	// rejectingSince is when the follower began to reject entries while still responding, as it
	// does with a full disk. It is zero if the follower accepts entries.
	rejectingSince time.Time
	// heartbeats and appends hold the durations of the latest requests without and with entries.
	heartbeats, appends samples
}

func newAckTracker(stalled func() time.Duration) *ackTracker {
	return &ackTracker{stalled: stalled, peers: map[raft.ServerID]ack{}}
}

// record stores an acknowledgement and signals updated. A newer term resets the follower's record,
// and an older term is ignored. Within a term, the recorded numbers never decrease, and a higher
// match clears rejectingSince.
func (b *ackTracker) record(id raft.ServerID, term, check, match, committed uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.peers[id]
	if term > a.term {
		a = ack{term: term}
	}
	if term < a.term {
		return
	}
	if match > a.match {
		a.rejectingSince = time.Time{}
	}
	a.checkSeq, a.match, a.committed = max(a.checkSeq, check), max(a.match, match), max(a.committed, committed)
	a.at, a.stalled = time.Now(), b.stalled()
	b.peers[id] = a
	b.updated.signal()
}

// recordDuration stores how long a follower took to acknowledge a request. It does nothing if the follower's record
// is from another term.
func (b *ackTracker) recordDuration(id raft.ServerID, req *raft.AppendEntriesRequest, took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.peers[id]
	switch {
	case a.term != req.Term:
		return
	case link.IsHeartbeat(req):
		// A slow heartbeat alone does not show a loss, because the route may have become longer.
		if a.heartbeats.fastest(1)-took > minRetransmissionDelay {
			b.lossSeenAt = time.Now()
		}
		a.heartbeats.add(took)
	case len(req.Entries) > 0:
		a.appends.add(took)
	}
	b.peers[id] = a
}

// lastLoss returns when the heartbeats to any follower last showed a lost packet.
func (b *ackTracker) lastLoss() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lossSeenAt
}

// recordRejection records the time at which a follower began to reject entries. It does nothing if
// that time is already set, or if the follower's record is from another term.
func (b *ackTracker) recordRejection(id raft.ServerID, term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if a := b.peers[id]; a.term == term && a.rejectingSince.IsZero() {
		a.rejectingSince = time.Now()
		b.peers[id] = a
	}
}

// latest returns the record of a follower, or the zero ack if it has never responded.
func (b *ackTracker) latest(id raft.ServerID) ack {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.peers[id]
}

// beginCheck starts a quorum check and returns its sequence number.
func (b *ackTracker) beginCheck() uint64 { return b.checkSeq.Add(1) }

// awaitConfirmation waits until a majority of the voters, including self, has acknowledged term in
// response to requests that were sent after the given check began.
func (b *ackTracker) awaitConfirmation(
	ctx context.Context,
	self raft.ServerID,
	term, check uint64,
	config func() raft.Configuration,
) error {
	yes, voters, err := b.awaitMajority(ctx, self, config, func(a ack) bool {
		return a.term == term && a.checkSeq >= check
	})
	if err != nil {
		return fmt.Errorf("only %d of %d voters confirmed term %d: %w", yes, voters, term, err)
	}
	return nil
}

// awaitMajority waits until the acknowledgements of a majority of the voters satisfy a condition.
// If self is a voter, it always counts. awaitMajority returns the number of voters that count and
// the number of all voters, with an error if ctx is done first.
func (b *ackTracker) awaitMajority(
	ctx context.Context, self raft.ServerID, config func() raft.Configuration, counts func(ack) bool,
) (yes, voters int, err error) {
	for {
		updated := b.updated.next()
		b.mu.Lock()
		yes, voters = 0, 0
		for _, s := range config().Servers {
			if s.Suffrage != raft.Voter {
				continue
			}
			voters++
			if s.ID == self || counts(b.peers[s.ID]) {
				yes++
			}
		}
		b.mu.Unlock()
		if yes > voters/2 {
			return yes, voters, nil
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return yes, voters, context.Cause(ctx)
		}
	}
}

// ackTransport records the responses to AppendEntries in an [ackTracker] before Raft sees them.
type ackTransport struct {
	raftTransport
	tracker *ackTracker
}

// AppendEntries implements raft.Transport, for entries and heartbeats. It records each response
// that has the request's term, even if the follower rejected the entries.
func (t ackTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	check, sent := t.tracker.checkSeq.Load(), time.Now()
	if err := t.raftTransport.AppendEntries(id, target, req, resp); err != nil {
		return err
	}
	if resp.Term != req.Term {
		return nil
	}
	match := uint64(0)
	if resp.Success {
		match, _ = lastEntryOf(req)
	}
	t.tracker.record(id, req.Term, check, match, min(match, req.LeaderCommitIndex))
	if resp.Success {
		t.tracker.recordDuration(id, req, time.Since(sent))
	} else if len(req.Entries) > 0 {
		t.tracker.recordRejection(id, req.Term)
	}
	return nil
}
