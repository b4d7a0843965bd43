package node

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pruneInterval is how often the records of former members are deleted. Deleting them once at
// removal would not suffice, because their last responses may arrive later.
const pruneInterval = 10 * time.Second

// pruneFormerMembers periodically deletes the in-memory records of nodes that are no longer
// members, until ctx is done.
func (n *Node) pruneFormerMembers(ctx context.Context, r *raft.Raft) {
	runEvery(ctx, pruneInterval, func() {
		config := &memberConfig{servers: r.GetConfiguration().Configuration().Servers}
		commits := n.server.commitNotifier.Load()
		pruneNonMembers(&n.server.acks.mu, &n.server.acks.peers, config)
		pruneNonMembers(&n.finder.contacts.mu, &n.finder.contacts.lastContact, config)
		pruneNonMembers(&commits.mu, &commits.peers, config)
		n.membership.overrides.prune(config)
		if l := n.leader.slot.get(); l != nil {
			pruneNonMembers(&l.mu, &l.renewed, config)
			pruneNonMembers(&l.mu, &l.probes, config)
		}
	})
}

// pruneNonMembers deletes the entries of a map whose keys are not the Raft IDs of members. The map
// is passed by pointer because mu also guards the field that holds it.
func pruneNonMembers[ID ~string, V any](mu *sync.Mutex, m *map[ID]V, config *memberConfig) {
	mu.Lock()
	defer mu.Unlock()
	maps.DeleteFunc(*m, func(id ID, _ V) bool {
		_, member := config.find(raft.ServerID(id))
		return !member
	})
}

// prune deletes the overrides of former members, and the overrides whose address has been
// committed. The latter would apply again if the member returned to its old address.
func (m *addressOverrides) prune(config *memberConfig) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.byID, func(id raft.ServerID, v addressOverride) bool {
		member, ok := config.find(id)
		return !ok || !v.applies(id, member.Address)
	})
}
