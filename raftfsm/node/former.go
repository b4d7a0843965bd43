package node

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// formerEvery is how often a node drops what it keeps of former members. Their last answers may come after their removal.
const formerEvery = 10 * time.Second

// forgetFormer drops what this node keeps, by Raft id, of nodes that are no members any more.
func (n *Node) forgetFormer(ctx context.Context, r *raft.Raft) {
	every(ctx, formerEvery, func() {
		present := &members{servers: r.GetConfiguration().Configuration().Servers}
		commits := n.server.commitNotifier.Load()
		forget(&n.server.acks.mu, &n.server.acks.peers, present)
		forget(&n.finder.contacts.mu, &n.finder.contacts.at, present)
		forget(&commits.mu, &commits.peers, present)
		n.membership.moves.forget(present)
		if l := n.leader.leads.get(); l != nil {
			forget(&l.mu, &l.renewed, present)
			forget(&l.mu, &l.probes, present)
		}
	})
}

// forget deletes the entries of a map that are not of a member. mu guards the map and the field that holds it, which others may set.
func forget[ID ~string, V any](mu *sync.Mutex, m *map[ID]V, present *members) {
	mu.Lock()
	defer mu.Unlock()
	maps.DeleteFunc(*m, func(id ID, _ V) bool {
		_, member := present.find(raft.ServerID(id))
		return !member
	})
}

// forget drops the addresses of former members, and those that were committed since: the member may come back to its former one.
func (m *moves) forget(present *members) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.of, func(id raft.ServerID, v move) bool {
		member, ok := present.find(id)
		return !ok || !v.applies(id, member.Address)
	})
}
