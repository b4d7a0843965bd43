package node

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Contact describes the last contact of a node with a member.
type Contact struct {
	Heard bool
	// At is when the member was heard last; zero for unknown.
	At time.Time
}

// contacts record when members were heard, apart from what followers acknowledge.
type contacts struct {
	mu          sync.Mutex
	leader      raft.ServerID
	lastContact map[raft.ServerID]time.Time
	// responded says which members answered when this node last asked them for a leader; nil where it had no need to.
	responded map[raft.ServerID]bool
}

// recordLeader notes who leads, and when the previous leader was heard last: the next one has not heard it itself. On a node that has voted since, that
// time is too late by the duration of the election, because Raft counts a vote as contact.
func (c *contacts) recordLeader(leader raft.ServerID, last time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader != "" && c.leader != leader {
		c.recordLocked(c.leader, last)
	}
	c.leader = leader
}

// recordLocked keeps the latest contact. The caller holds mu.
func (c *contacts) recordLocked(id raft.ServerID, at time.Time) {
	if c.lastContact == nil {
		c.lastContact = map[raft.ServerID]time.Time{}
	}
	if at.After(c.lastContact[id]) {
		c.lastContact[id] = at
	}
}

// recordResponses notes when each member answered, zero for one that did not; nil where none was asked because a leader is heard.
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

// Contacts returns this node's contacts with the members, by Raft id: on the leader from their acknowledgements, and on a node that hears no
// leader from their answers. It is nil on any other node, and before the first answers.
func (n *Node) Contacts() map[string]Contact {
	r := n.server.raft.Load()
	if r == nil {
		return nil
	}
	leads := r.State() == raft.Leader
	_, leader := r.LeaderWithID()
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
			out[v.ID] = Contact{Heard: true, At: now}
			continue
		}
		known := Contact{Heard: c.responded[id], At: n.server.acks.latest(id).at}
		if leads {
			known.Heard = now.Sub(known.At) <= n.o.Timing.HeardWithin()
		}
		if c.lastContact[id].After(known.At) {
			known.At = c.lastContact[id]
		}
		out[v.ID] = known
	}
	return out
}

// Lagging returns, on the leader, the Raft ids of the members that it hears and whose logs may lack more than a few entries; nil on any other node.
func (n *Node) Lagging() []string {
	r := n.server.raft.Load()
	if r == nil || r.State() != raft.Leader {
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

// rejectionGracePeriod is for how long a member may refuse entries while the leader looks for the end of its log.
const rejectionGracePeriod = 3 * time.Second

// Refuses reports, on the leader, whether a member answers and has taken no entry for a while, so that it counts for no commit.
func (n *Node) Refuses(id string) bool {
	a, r := n.server.acks.latest(raft.ServerID(id)), n.server.raft.Load()
	return !a.rejectingSince.IsZero() && time.Since(a.rejectingSince) > rejectionGracePeriod && r != nil && a.term == r.CurrentTerm() && a.match < r.LastIndex()
}

// Behind returns, on the leader, the Raft ids of the members that it hears and that may not know yet that an entry is committed, so that their
// clients get older answers; nil on any other node.
func (n *Node) Behind(index uint64) []string {
	r := n.server.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return nil
	}
	return slices.DeleteFunc(n.Heard(), func(id string) bool {
		a := n.server.acks.latest(raft.ServerID(id))
		return id == string(n.server.self) || a.term == r.CurrentTerm() && a.committed >= index
	})
}

// Awaited returns, on the leader that founded the cluster, the node ids of those that promised to follow it and have not joined yet, for an hour;
// nil on any other node.
func (n *Node) Awaited() []string {
	if r := n.server.raft.Load(); r == nil || r.State() != raft.Leader {
		return nil
	}
	return n.formation.Missing()
}

// Heard returns, on the leader, the Raft ids of the members that acknowledged it within [Timing.HeardWithin], itself included; nil on any other
// node.
func (n *Node) Heard() []string {
	r := n.server.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return nil
	}
	out := []string{string(n.server.self)}
	for _, v := range n.State().Servers() {
		if id := raft.ServerID(v.ID); id != n.server.self && time.Since(n.server.acks.latest(id).at) <= n.o.Timing.HeardWithin() {
			out = append(out, v.ID)
		}
	}
	return out
}
