package node

import (
	"sync"

	"github.com/hashicorp/raft"
)

// commitNotifier is a transport layer that sends each new commit index to the followers
// immediately. hashicorp/raft sends the index only with the next entry, or after a random delay
// between CommitTimeout and twice that. CommitTimeout is half the heartbeat timeout here. A shorter one
// would cost 3% of a core while idle, and an extra entry would cost a write on every disk.
//
// A notification is what Raft itself would send at CommitTimeout: an AppendEntries request without
// entries (Raft paper, section 5.3). Its previous entry is the highest one that the follower has
// acknowledged in this term. The commit index in the request never exceeds that entry. Otherwise
// hashicorp/raft could apply entries of an earlier leader that are still at the end of the
// follower's log. If a notification is lost, Raft repeats it at CommitTimeout.
type commitNotifier struct {
	raftTransport
	// committed returns this node's commit index if it is the leader in term, and 0 otherwise.
	committed func(term uint64) uint64

	mu       sync.Mutex
	peers    map[raft.ServerID]*followerCommit
	inFlight pendingCounter
}

// followerCommit tracks which commit index one follower has been sent in a term.
type followerCommit struct {
	term   uint64
	target raft.ServerAddress
	// last is the last request that the follower acknowledged. Its entries are removed, and its
	// previous entry is set to the last of them.
	last raft.AppendEntriesRequest
	// commit is the highest commit index that the notifier has sent or the follower has
	// acknowledged. sending is the commit index in Raft's own request in flight, or 0.
	commit, sending uint64
	busy            bool // a notification is in flight
}

func newCommitNotifier(inner raftTransport, committed func(term uint64) uint64) *commitNotifier {
	return &commitNotifier{raftTransport: inner, committed: committed, peers: map[raft.ServerID]*followerCommit{}}
}

// lastEntryOf returns the last entry that a follower has in common with the leader after it has accepted
// req. The index is 0 for a heartbeat.
func lastEntryOf(req *raft.AppendEntriesRequest) (index, term uint64) {
	if n := len(req.Entries); n > 0 {
		return req.Entries[n-1].Index, req.Entries[n-1].Term
	}
	return req.PrevLogEntry, req.PrevLogTerm
}

// AppendEntries implements raft.Transport. After a successful request other than a heartbeat, it
// records how far the follower's log reaches, and notifies the follower if the commit index has
// advanced in the meantime.
func (c *commitNotifier) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	end, endTerm := lastEntryOf(req)
	if end == 0 { // a heartbeat
		return c.raftTransport.AppendEntries(id, target, req, resp)
	}
	commit := min(req.LeaderCommitIndex, end)
	c.mu.Lock()
	p := c.peers[id]
	if p == nil || p.term < req.Term {
		p = &followerCommit{term: req.Term}
		c.peers[id] = p
	}
	if p.term > req.Term { // a request from an old term, which will be rejected
		c.mu.Unlock()
		return c.raftTransport.AppendEntries(id, target, req, resp)
	}
	p.sending = commit
	c.mu.Unlock()

	err := c.raftTransport.AppendEntries(id, target, req, resp)

	c.mu.Lock()
	defer c.mu.Unlock()
	p.sending = 0
	if err != nil || !resp.Success || resp.Term != req.Term {
		return err
	}
	p.target, p.commit = target, max(p.commit, commit)
	p.last = *req
	p.last.Entries, p.last.PrevLogEntry, p.last.PrevLogTerm = nil, end, endTerm
	c.notify(id, p)
	return nil
}

// notifyAll sends the commit index, in the background, to every follower that may not know it.
func (c *commitNotifier) notifyAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, p := range c.peers {
		c.notify(id, p)
	}
}

// notify sends the commit index to one follower in the background, unless the follower already
// knows it or is being sent it. At most one notification per follower is in flight, and notify runs
// again when it completes. The caller must hold mu.
func (c *commitNotifier) notify(id raft.ServerID, p *followerCommit) {
	commit := min(c.committed(p.term), p.last.PrevLogEntry)
	if p.busy || commit <= max(p.commit, p.sending) {
		return
	}
	p.busy, p.commit = true, commit
	target, req := p.target, p.last
	req.LeaderCommitIndex = commit
	c.inFlight.add()
	go func() {
		defer c.inFlight.done()
		var resp raft.AppendEntriesResponse
		// Errors can be ignored. Raft's next heartbeat fails in the same way, or returns the newer
		// term.
		_ = c.raftTransport.AppendEntries(id, target, &req, &resp)
		c.mu.Lock()
		defer c.mu.Unlock()
		p.busy = false
		if c.peers[id] == p {
			c.notify(id, p)
		}
	}()
}
