package node

import (
	"sync"

	"github.com/hashicorp/raft"
)

// commitNotifier sends each new commit index to the followers at once. hashicorp/raft sends it with the next entry or after CommitTimeout (one
// or two leases here); a shorter timeout costs 3 % of a core while idle, and an extra entry costs a write to every disk.
//
// It sends what Raft would send at CommitTimeout: an AppendEntries without entries (Raft paper, section 5.3), whose previous entry is the
// highest that the follower has acknowledged in this term. The commit index in it is never above that entry: hashicorp/raft applies up to
// it, to the end of the follower's own log, where entries of an earlier leader may be. A message that is lost is repeated by Raft at
// CommitTimeout.
type commitNotifier struct {
	raftTransport
	// committed is this node's commit index where it leads in the term; 0 where it does not.
	committed func(term uint64) uint64

	mu       sync.Mutex
	peers    map[raft.ServerID]*followerCommit
	inFlight pendingCounter
}

// followerCommit is what one follower knows in a term.
type followerCommit struct {
	term   uint64
	target raft.ServerAddress
	// last is the last request that it has acknowledged, without entries: the last of them is its previous entry.
	last raft.AppendEntriesRequest
	// commit is the highest commit index that the notifier has sent or the follower has acknowledged; sending is the one in Raft's own request
	// that is under way.
	commit, sending uint64
	busy            bool // a notification is under way
}

func newCommitNotifier(inner raftTransport, committed func(term uint64) uint64) *commitNotifier {
	return &commitNotifier{raftTransport: inner, committed: committed, peers: map[raft.ServerID]*followerCommit{}}
}

// AppendEntries implements raft.Transport.
func (c *commitNotifier) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	end, endTerm := req.PrevLogEntry, req.PrevLogTerm
	if n := len(req.Entries); n > 0 {
		end, endTerm = req.Entries[n-1].Index, req.Entries[n-1].Term
	}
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
	if p.term > req.Term { // an old request, which will be refused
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

// notifyAll sends the commit index to every follower that may not know it.
func (c *commitNotifier) notifyAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, p := range c.peers {
		c.notify(id, p)
	}
}

// notify sends the commit index to one follower, unless it knows it or a request with it is under way. After a notification it checks again.
// The caller holds mu.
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
		// Raft finds the reason of a failure itself: the next heartbeat fails too, or returns the later term.
		_ = c.raftTransport.AppendEntries(id, target, &req, &resp)
		c.mu.Lock()
		defer c.mu.Unlock()
		p.busy = false
		if c.peers[id] == p {
			c.notify(id, p)
		}
	}()
}
