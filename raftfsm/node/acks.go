package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// ackTracker records what followers acknowledge to this node as leader. It answers three questions that hashicorp/raft does not: whether a
// majority of the voters still follows this term (its VerifyLeader counts non-voters, and answers to requests that were sent before the
// question), which members are heard, and how far each follower's log is.
type ackTracker struct {
	// checkSeq numbers the confirmations. An acknowledgement has the number that was current when its request was sent, and answers every
	// checkSeq up to that one, so that no clock is involved.
	checkSeq atomic.Uint64

	mu    sync.Mutex
	peers map[raft.ServerID]ack
	// updated is woken by each acknowledgement.
	updated broadcast
}

// ack is the newest acknowledgement of one follower.
type ack struct {
	term     uint64
	checkSeq uint64
	at       time.Time
	// match is the highest entry known to be in its log in this term; 0 for unknown.
	match uint64
	// committed is the highest entry that it knows to be committed, and has applied or is applying; 0 for unknown.
	committed uint64
	// rejectingSince is since when it answers and takes no entry, as with a full disk; zero where it takes them.
	rejectingSince time.Time
}

func newAckTracker() *ackTracker { return &ackTracker{peers: map[raft.ServerID]ack{}} }

func (b *ackTracker) record(id raft.ServerID, term, question, match, committed uint64) {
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
	a.checkSeq, a.match, a.committed, a.at = max(a.checkSeq, question), max(a.match, match), max(a.committed, committed), time.Now()
	b.peers[id] = a
	b.updated.signal()
}

// recordRejection notes that a follower has not taken entries.
func (b *ackTracker) recordRejection(id raft.ServerID, term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if a := b.peers[id]; a.term == term && a.rejectingSince.IsZero() {
		a.rejectingSince = time.Now()
		b.peers[id] = a
	}
}

func (b *ackTracker) latest(id raft.ServerID) ack {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.peers[id]
}

// beginCheck begins a question.
func (b *ackTracker) beginCheck() uint64 { return b.checkSeq.Add(1) }

// awaitConfirmation waits until a majority of the voters, self included, has acknowledged term to requests sent after the question.
func (b *ackTracker) awaitConfirmation(ctx context.Context, self raft.ServerID, term, question uint64, config func() raft.Configuration) error {
	yes, voters, err := b.awaitMajority(ctx, self, config, func(a ack) bool { return a.term == term && a.checkSeq >= question })
	if err != nil {
		return fmt.Errorf("only %d of %d voters confirmed term %d: %w", yes, voters, term, err)
	}
	return nil
}

// awaitMajority waits until a condition holds for the acknowledgements of a majority of the voters, self included. It returns an error when ctx
// ends; yes is then the number of voters for which the condition holds.
func (b *ackTracker) awaitMajority(
	ctx context.Context, self raft.ServerID, config func() raft.Configuration, holds func(ack) bool,
) (yes, voters int, err error) {
	for {
		noted := b.updated.next()
		b.mu.Lock()
		yes, voters = 0, 0
		for _, s := range config().Servers {
			if s.Suffrage != raft.Voter {
				continue
			}
			voters++
			if s.ID == self || holds(b.peers[s.ID]) {
				yes++
			}
		}
		b.mu.Unlock()
		if yes > voters/2 {
			return yes, voters, nil
		}
		select {
		case <-noted:
		case <-ctx.Done():
			return yes, voters, context.Cause(ctx)
		}
	}
}

// ackTransport records every acknowledgement on its way to Raft.
type ackTransport struct {
	raftTransport
	tracker *ackTracker
}

// AppendEntries implements raft.Transport, for entries and heartbeats.
func (t ackTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	question := t.tracker.checkSeq.Load()
	if err := t.raftTransport.AppendEntries(id, target, req, resp); err != nil {
		return err
	}
	if resp.Term != req.Term {
		return nil
	}
	match := uint64(0)
	if resp.Success {
		match = req.PrevLogEntry
		if n := len(req.Entries); n > 0 {
			match = req.Entries[n-1].Index
		}
	}
	t.tracker.record(id, req.Term, question, match, min(match, req.LeaderCommitIndex))
	if !resp.Success && len(req.Entries) > 0 {
		t.tracker.recordRejection(id, req.Term)
	}
	return nil
}
