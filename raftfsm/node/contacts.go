package node

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Contact describes this node's last contact with a member.
type Contact struct {
	// Reachable reports whether the member is currently reachable.
	Reachable bool
	// At is the time of the last contact, or zero if unknown.
	At time.Time
}

// contacts records the contacts that [ackTracker] does not cover: those with former leaders, and
// with members that responded to a search for the leader.
type contacts struct {
	mu          sync.Mutex
	leader      raft.ServerID
	lastContact map[raft.ServerID]time.Time
	// responded records which members responded when this node last searched for a leader. It is
	// nil if no search was needed.
	responded map[raft.ServerID]bool
}

// recordLeader records the current leader. If the leader has changed, last is stored as the last
// contact with the previous leader, because a new leader has no acknowledgements from its
// predecessor. Raft counts a vote as contact, so if this node has voted since, last is too late by
// the duration of the election.
func (c *contacts) recordLeader(leader raft.ServerID, last time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader != "" && c.leader != leader {
		c.recordLocked(c.leader, last)
	}
	c.leader = leader
}

// recordLocked stores a contact unless a later one is known. The caller must hold mu.
func (c *contacts) recordLocked(id raft.ServerID, at time.Time) {
	if c.lastContact == nil {
		c.lastContact = map[raft.ServerID]time.Time{}
	}
	if at.After(c.lastContact[id]) {
		c.lastContact[id] = at
	}
}

// recordResponses stores the result of a search for the leader: the time at which each member
// responded, or zero if it did not. A nil map means that a leader is known.
func (c *contacts) recordResponses(answers map[raft.ServerID]time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.responded = nil
	if len(answers) > 0 {
		c.responded = map[raft.ServerID]bool{}
	}
	for id, at := range answers {
		c.responded[id] = !at.IsZero()
		c.recordLocked(id, at)
	}
}

// Contacts returns this node's last contact with each member, by Raft ID. The leader derives the
// contacts from acknowledgements, and a node without a leader from the responses to its search for
// one. The result is nil on a follower that has a leader, and before the first search.
func (n *Node) Contacts() map[string]Contact {
	r := n.server.raft.Load()
	if r == nil {
		return nil
	}
	leads := n.server.raftState(r) == raft.Leader
	_, leader := n.server.leader(r)
	c := &n.finder.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	if !leads && (leader != "" || c.responded == nil) {
		return nil
	}
	now, out := time.Now(), map[string]Contact{}
	for _, v := range n.State().Servers() {
		id := raft.ServerID(v.ID)
		if id == n.server.self {
			out[v.ID] = Contact{Reachable: true, At: now}
			continue
		}
		known := Contact{Reachable: c.responded[id], At: n.server.acks.latest(id).at}
		if leads {
			known.Reachable = now.Sub(known.At) <= n.o.Timing.Response()
		}
		if c.lastContact[id].After(known.At) {
			known.At = c.lastContact[id]
		}
		out[v.ID] = known
	}
	return out
}

// Lagging returns the Raft IDs of the reachable members that may be missing more than a few entries
// or that reject entries. It returns nil unless this node is the leader.
func (n *Node) Lagging() []string {
	r := n.server.raft.Load()
	if r == nil || n.server.raftState(r) != raft.Leader {
		return nil
	}
	var out []string
	for _, id := range n.Heard() {
		if raft.ServerID(id) != n.server.self && (!n.server.hasRecentLog(raft.ServerID(id), r) || n.Refuses(id)) {
			out = append(out, id)
		}
	}
	return out
}

// rejectionGracePeriod is how long a member may reject entries before [Node.Refuses] reports it.
// Rejections are normal while the leader searches for the end of the member's log.
const rejectionGracePeriod = 3 * time.Second

// Refuses reports whether a member responds to this leader but has rejected entries for several
// seconds, so that it does not contribute to commits.
func (n *Node) Refuses(id string) bool {
	a, r := n.server.acks.latest(raft.ServerID(id)), n.server.raft.Load()
	rejecting := !a.rejectingSince.IsZero() && time.Since(a.rejectingSince) > rejectionGracePeriod
	return rejecting && r != nil && a.term == r.CurrentTerm() && a.match < r.LastIndex()
}

// Behind returns the Raft IDs of the reachable members that may not know yet that index is
// committed. Their clients may still get older state. It returns nil unless this node is the
// leader.
func (n *Node) Behind(index uint64) []string {
	r := n.server.raft.Load()
	if r == nil || n.server.raftState(r) != raft.Leader {
		return nil
	}
	return slices.DeleteFunc(n.Heard(), func(id string) bool {
		a := n.server.acks.latest(raft.ServerID(id))
		return id == string(n.server.self) || a.term == r.CurrentTerm() && a.committed >= index
	})
}

// Awaited returns the node IDs of the nodes that promised to join the cluster at bootstrap and have
// not done so yet. It returns nil unless this node bootstrapped the cluster within the last hour
// and is the leader.
func (n *Node) Awaited() []string {
	if r := n.server.raft.Load(); r == nil || n.server.raftState(r) != raft.Leader {
		return nil
	}
	return n.formation.Missing()
}

// Heard returns the Raft IDs of this node and of the members that have sent it an acknowledgement
// within [timing.Profile.Response]. It returns nil unless this node is the leader.
func (n *Node) Heard() []string {
	r := n.server.raft.Load()
	if r == nil || n.server.raftState(r) != raft.Leader {
		return nil
	}
	out := []string{string(n.server.self)}
	for _, v := range n.State().Servers() {
		if id := raft.ServerID(v.ID); id != n.server.self &&
			time.Since(n.server.acks.latest(id).at) <= n.o.Timing.Response() {
			out = append(out, v.ID)
		}
	}
	return out
}
