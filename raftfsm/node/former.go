package node

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pruneInterval is how often a node drops what it keeps of former members. Their last answers may come after their removal.
const pruneInterval = 10 * time.Second

// pruneFormerMembers drops what this node keeps, by Raft id, of nodes that are no members any more.
func (n *Node) pruneFormerMembers(ctx context.Context, r *raft.Raft) {
	runEvery(ctx, pruneInterval, func() {
		present := &memberConfig{servers: r.GetConfiguration().Configuration().Servers}
		commits := n.server.commitNotifier.Load()
		pruneNonMembers(&n.server.acks.mu, &n.server.acks.peers, present)
		pruneNonMembers(&n.finder.contacts.mu, &n.finder.contacts.lastContact, present)
		pruneNonMembers(&commits.mu, &commits.peers, present)
		n.membership.overrides.prune(present)
		if l := n.leader.slot.get(); l != nil {
			pruneNonMembers(&l.mu, &l.renewed, present)
			pruneNonMembers(&l.mu, &l.probes, present)
		}
	})
}

// pruneNonMembers deletes the entries of a map that are not of a member. mu guards the map and the field that holds it, which others may set.
func pruneNonMembers[ID ~string, V any](mu *sync.Mutex, m *map[ID]V, present *memberConfig) {
	mu.Lock()
	defer mu.Unlock()
	maps.DeleteFunc(*m, func(id ID, _ V) bool {
		_, member := present.find(raft.ServerID(id))
		return !member
	})
}

// prune drops the addresses of former members, and those that were committed since: the member may come back to its former one.
func (m *addressOverrides) prune(present *memberConfig) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.byID, func(id raft.ServerID, v addressOverride) bool {
		member, ok := present.find(id)
		return !ok || !v.applies(id, member.Address)
	})
}
