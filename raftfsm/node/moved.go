package node

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// addressOverrides are the Raft addresses that members report for themselves, where Raft's configuration has others. A leader commits them. Where so many
// members have moved that none can be elected, the members reach each other by them. A wrong address does no harm: a connection is bound to
// a server id.
type addressOverrides struct {
	mu   sync.Mutex
	byID map[raft.ServerID]addressOverride
	held map[raft.ServerID]raft.ServerAddress // see holdReplication
}

// addressOverride applies while the configuration has the address from, or none at which the member could be.
type addressOverride struct{ from, to raft.ServerAddress }

func (v addressOverride) applies(id raft.ServerID, configured raft.ServerAddress) bool {
	return configured == v.from || configured == placeholderAddress(id)
}

// placeholderAddress returns the address of a member that has given up its own and cannot have its new one yet. The domain is reserved (RFC 2606).
func placeholderAddress(id raft.ServerID) raft.ServerAddress {
	return raft.ServerAddress(id) + ".invalid:1"
}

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

// resolve returns the address of a member that the configuration has at another.
func (m *addressOverrides) resolve(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v, moved := m.byID[id]; moved && v.applies(id, configured) {
		return v.to
	}
	return configured
}

// replicationHoldTime is longer than the pause between two attempts of hashicorp/raft to send entries to a follower.
const replicationHoldTime = 150 * time.Millisecond

var errMoving = errors.New("the address of the member is being changed")

// holdReplication changes the configured address of a member while no entries are sent to the old one: hashicorp/raft replaces the address while
// the replication goroutine reads it without the lock after each success (replication.go, updateLastAppended). Heartbeats go on, and so
// does everything at the new address.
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

func (m *addressOverrides) isHeld(id raft.ServerID, target raft.ServerAddress) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, held := m.held[id]
	return held && at == target
}

// relocate commits the address at which a member runs. Another member that had it, and runs elsewhere by now, gives it up first: containers that are
// restarted together may get each other's addresses, and Raft's configuration has none twice.
func (ms *membership) relocate(ctx context.Context, l *leadership, present *memberConfig, v raft.Server, to raft.ServerAddress) error {
	at := slices.IndexFunc(present.servers, func(o raft.Server) bool { return o.Address == to && o.ID != v.ID })
	if at >= 0 {
		former := present.servers[at]
		runsAt := ms.overrides.resolve(former.ID, to)
		if former.ID == ms.server.self {
			runsAt = raft.ServerAddress(ms.o.Raft.String())
		}
		if runsAt != to {
			former.Address = placeholderAddress(former.ID)
			if err := ms.changeMembers(ctx, l, present, memberChange{member: former}); err != nil {
				return err
			}
			present = ms.server.fsm.members.Load()
		}
	}
	v.Address = to
	return ms.changeMembers(ctx, l, present, memberChange{member: v})
}

// ownAddressRetryDelay is the pause before a leader tries again to commit its own address.
const ownAddressRetryDelay = time.Second

// commitOwnAddress commits this leader's own address where it has changed: no other node would. It tries as long as this node leads, because another member
// may have the address for now. The leader's other duties do not wait for it.
func (ms *membership) commitOwnAddress(ctx context.Context, l *leadership) error {
	log := sparselog.New(ms.log)
	own := raft.ServerAddress(ms.o.Raft.String())
	for {
		present := ms.server.fsm.members.Load()
		self, member := present.find(ms.server.self)
		if !member || self.Address == own {
			return nil
		}
		err := ms.relocate(ctx, l, present, self, own)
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

// overrideTransport sends to the addresses that members have reported.
type overrideTransport struct {
	raftTransport
	overrides *addressOverrides
}

// AppendEntries implements raft.Transport.
func (t overrideTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if !isHeartbeat(req) && t.overrides.isHeld(id, target) {
		return errMoving
	}
	return t.raftTransport.AppendEntries(id, t.overrides.resolve(id, target), req, resp)
}

// RequestVote implements raft.Transport.
func (t overrideTransport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return t.raftTransport.RequestVote(id, t.overrides.resolve(id, target), req, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t overrideTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	return t.raftTransport.RequestPreVote(id, t.overrides.resolve(id, target), req, resp)
}

// InstallSnapshot implements raft.Transport.
func (t overrideTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	return t.raftTransport.InstallSnapshot(id, t.overrides.resolve(id, target), req, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t overrideTransport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return t.raftTransport.TimeoutNow(id, t.overrides.resolve(id, target), req, resp)
}
