package node

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// addressOverrides holds the Raft addresses that members have reported for themselves and that
// differ from Raft's configuration. Normally the leader commits such an address. If so many members
// have moved that no leader can be elected, the overrides let them reach each other. A wrong
// address does no harm, because each connection is bound to a server ID.
type addressOverrides struct {
	mu   sync.Mutex
	byID map[raft.ServerID]addressOverride
	held map[raft.ServerID]raft.ServerAddress // see holdReplication
}

// addressOverride redirects a member's traffic from its configured address to the reported one.
type addressOverride struct{ from, to raft.ServerAddress }

// applies reports whether the override is still needed, which is the case while the configuration
// has the old address or the placeholder.
func (v addressOverride) applies(id raft.ServerID, configured raft.ServerAddress) bool {
	return configured == v.from || configured == placeholderAddress(id)
}

// placeholderAddress returns the address that is configured for a member that has given up its old
// address and cannot have its new one yet. The domain is reserved and never resolves (RFC 2606).
func placeholderAddress(id raft.ServerID) raft.ServerAddress {
	return raft.ServerAddress(id) + ".invalid:1"
}

// record stores that a member configured at from runs at to. If the two are equal, it deletes the
// override.
func (m *addressOverrides) record(id raft.ServerID, from, to raft.ServerAddress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if from == to {
		delete(m.byID, id)
		return
	}
	if m.byID == nil {
		m.byID = map[raft.ServerID]addressOverride{}
	}
	m.byID[id] = addressOverride{from, to}
}

// resolve returns the address at which to reach a member: its override if one applies, and the
// configured address otherwise.
func (m *addressOverrides) resolve(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v, moved := m.byID[id]; moved && v.applies(id, configured) {
		return v.to
	}
	return configured
}

// replicationHoldTime must be longer than hashicorp/raft's delay between two attempts to send
// entries to a follower.
const replicationHoldTime = 150 * time.Millisecond

var errMoving = errors.New("the address of the member is being changed")

// holdReplication calls change, which must change a member's configured address, while no entries
// are sent to the old address. It first sleeps for replicationHoldTime. The hold avoids a data race
// in hashicorp/raft, which replaces the address while the replication goroutine reads it without
// the lock after each successful request (replication.go, updateLastAppended). Heartbeats and
// requests to the new address are not affected.
func (m *addressOverrides) holdReplication(id raft.ServerID, configured raft.ServerAddress, change func() error) error {
	m.mu.Lock()
	if m.held == nil {
		m.held = map[raft.ServerID]raft.ServerAddress{}
	}
	m.held[id] = configured
	m.mu.Unlock()
	time.Sleep(replicationHoldTime)
	err := change()
	m.mu.Lock()
	delete(m.held, id)
	m.mu.Unlock()
	return err
}

// isHeld reports whether holdReplication currently blocks entries to a member at target.
func (m *addressOverrides) isHeld(id raft.ServerID, target raft.ServerAddress) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, held := m.held[id]
	return held && at == target
}

// relocate commits a new Raft address for member v. Raft's configuration cannot contain an address
// twice, and containers that restart together may swap addresses. If another member is configured
// at the new address but is known to run elsewhere, that member is first moved to a placeholder
// address. If it is not known to have moved, relocate fails.
func (ms *membership) relocate(
	ctx context.Context,
	l *leadership,
	config *memberConfig,
	v raft.Server,
	to raft.ServerAddress,
) error {
	at := slices.IndexFunc(config.servers, func(o raft.Server) bool { return o.Address == to && o.ID != v.ID })
	if at >= 0 {
		former := config.servers[at]
		runsAt := ms.overrides.resolve(former.ID, to)
		if former.ID == ms.server.self {
			runsAt = raft.ServerAddress(ms.o.Raft.String())
		}
		if runsAt != to {
			former.Address = placeholderAddress(former.ID)
			if err := ms.changeMembers(ctx, l, config, memberChange{member: former}); err != nil {
				return err
			}
			config = ms.server.fsm.members.Load()
		}
	}
	v.Address = to
	return ms.changeMembers(ctx, l, config, memberChange{member: v})
}

// ownAddressRetryDelay is the delay before a leader tries again to commit its own address.
const ownAddressRetryDelay = time.Second

// commitOwnAddress commits the leader's own Raft address if it differs from the configuration,
// because no other node would do so. It retries until ctx is done, since another member may still
// hold the address. The leader's other duties do not wait for it.
func (ms *membership) commitOwnAddress(ctx context.Context, l *leadership) error {
	log := sparselog.New(ms.log)
	own := raft.ServerAddress(ms.o.Raft.String())
	for {
		config := ms.server.fsm.members.Load()
		self, member := config.find(ms.server.self)
		if !member || self.Address == own {
			return nil
		}
		err := ms.relocate(ctx, l, config, self, own)
		if err == nil {
			ms.log.Info("node has moved", "raft_id", ms.server.self, "from", self.Address, "to", own)
			return nil
		}
		if ctx.Err() != nil {
			return nil
		}
		log.Warn(err.Error(), "this leader's new address is not committed", "address", own, "error", err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(ownAddressRetryDelay):
		}
	}
}

// overrideTransport applies [addressOverrides] to every outgoing request.
type overrideTransport struct {
	raftTransport
	overrides *addressOverrides
}

// AppendEntries implements raft.Transport. If the member has moved, the request goes to its new
// address. While holdReplication is in effect for target, it fails with errMoving unless the
// request is a heartbeat.
func (t overrideTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if !link.IsHeartbeat(req) && t.overrides.isHeld(id, target) {
		return errMoving
	}
	return t.raftTransport.AppendEntries(id, t.overrides.resolve(id, target), req, resp)
}

// RequestVote implements raft.Transport. If the member has moved, the request goes to its new
// address instead of target.
func (t overrideTransport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return t.raftTransport.RequestVote(id, t.overrides.resolve(id, target), req, resp)
}

// RequestPreVote implements raft.WithPreVote. If the member has moved, the request goes to its new
// address instead of target.
func (t overrideTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	return t.raftTransport.RequestPreVote(id, t.overrides.resolve(id, target), req, resp)
}

// InstallSnapshot implements raft.Transport. If the member has moved, the snapshot goes to its new
// address instead of target.
func (t overrideTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	return t.raftTransport.InstallSnapshot(id, t.overrides.resolve(id, target), req, resp, data)
}

// TimeoutNow implements raft.Transport. If the member has moved, the request goes to its new
// address instead of target.
func (t overrideTransport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return t.raftTransport.TimeoutNow(id, t.overrides.resolve(id, target), req, resp)
}
