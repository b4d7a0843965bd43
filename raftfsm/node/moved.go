package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// moves are the Raft addresses that members report for themselves, where Raft's configuration has others. A leader commits them. Where so many
// members have moved that none can be elected, the members reach each other by them. A wrong address does no harm: a connection is bound to
// a server id.
type moves struct {
	mu   sync.Mutex
	of   map[raft.ServerID]move
	held map[raft.ServerID]raft.ServerAddress // see holdReplication
}

// move applies while the configuration has the address from, or none at which the member could be.
type move struct{ from, to raft.ServerAddress }

func (v move) applies(id raft.ServerID, configured raft.ServerAddress) bool {
	return configured == v.from || configured == nowhere(id)
}

// nowhere returns the address of a member that has given up its own and cannot have its new one yet. The domain is reserved (RFC 2606).
func nowhere(id raft.ServerID) raft.ServerAddress { return raft.ServerAddress(id) + ".invalid:1" }

func (m *moves) note(id raft.ServerID, from, to raft.ServerAddress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if from == to {
		delete(m.of, id)
		return
	}
	if m.of == nil {
		m.of = map[raft.ServerID]move{}
	}
	m.of[id] = move{from, to}
}

// target returns the address of a member that the configuration has at another.
func (m *moves) target(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v, moved := m.of[id]; moved && v.applies(id, configured) {
		return v.to
	}
	return configured
}

// holdFor is longer than the pause between two attempts of hashicorp/raft to send entries to a follower.
const holdFor = 150 * time.Millisecond

var errMoving = errors.New("the address of the member is being changed")

// holdReplication changes the configured address of a member while no entries are sent to the old one: hashicorp/raft replaces the address while
// the replication goroutine reads it without the lock after each success (replication.go, updateLastAppended). Heartbeats go on, and so
// does everything at the new address.
func (m *moves) holdReplication(id raft.ServerID, configured raft.ServerAddress, change func() error) error {
	m.mu.Lock()
	if m.held == nil {
		m.held = map[raft.ServerID]raft.ServerAddress{}
	}
	m.held[id] = configured
	m.mu.Unlock()
	time.Sleep(holdFor)
	err := change()
	m.mu.Lock()
	delete(m.held, id)
	m.mu.Unlock()
	return err
}

func (m *moves) isHeld(id raft.ServerID, target raft.ServerAddress) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, held := m.held[id]
	return held && at == target
}

// noteMove notes the address of a node that asks for admission, if it is a member. It fails where the member still runs at its old address: each of
// the two copies could vote in one term, and only their addresses distinguish them.
func (n *Node) noteMove(ctx context.Context, req *peerv1.JoinRequest) error {
	r, s, node := n.raft.Load(), n.State(), req.GetNode()
	if r == nil || req.GetClusterId() != s.Cluster().ID {
		return nil
	}
	id, to := raft.ServerID(node.GetRaftId()), raft.ServerAddress(raftfsm.AddrOf(node.GetRaft()).String())
	members := r.GetConfiguration().Configuration().Servers
	i := slices.IndexFunc(members, func(v raft.Server) bool { return v.ID == id })
	if i < 0 {
		return nil
	}
	if members[i].Address != to {
		if at := n.otherCopy(ctx, s, node); !at.IsZero() {
			return fmt.Errorf("%s is also running at %s: its data directory was copied; stop one of the two nodes and empty its data directory", id, at)
		}
	}
	n.moves.note(id, members[i].Address, to)
	return nil
}

// otherCopy returns the old address of a member that asks for admission, if another process still runs there as that member; zero otherwise.
func (n *Node) otherCopy(ctx context.Context, s *raftfsm.State, node *raftlogv1.RegisterNode) raftfsm.Addr {
	old, registered := s.Node(node.GetRaftId())
	if !registered || old.GRPC == raftfsm.AddrOf(node.GetGrpc()) {
		return raftfsm.Addr{}
	}
	d, err := n.describe(ctx, old.GRPC.String())
	if err != nil || d.GetRaftId() != old.RaftID || d.GetRemoved() || raftfsm.AddrOf(d.GetGrpc()) == raftfsm.AddrOf(node.GetGrpc()) {
		return raftfsm.Addr{}
	}
	return old.GRPC
}

// relocate commits the address at which a member runs. Another member that had it, and runs elsewhere by now, gives it up first: containers that are
// restarted together may get each other's addresses, and Raft's configuration has none twice.
func (n *Node) relocate(ctx context.Context, l *leadership, present *members, v raft.Server, to raft.ServerAddress) error {
	at := slices.IndexFunc(present.servers, func(o raft.Server) bool { return o.Address == to && o.ID != v.ID })
	if at >= 0 {
		former := present.servers[at]
		runsAt := n.moves.target(former.ID, to)
		if former.ID == n.self {
			runsAt = raft.ServerAddress(n.o.Raft.String())
		}
		if runsAt != to {
			former.Address = nowhere(former.ID)
			if err := n.changeMembers(ctx, l, present, memberChange{member: former}); err != nil {
				return err
			}
			present = n.fsm.members.Load()
		}
	}
	v.Address = to
	return n.changeMembers(ctx, l, present, memberChange{member: v})
}

// moveSelfRetry is the pause before a leader tries again to commit its own address.
const moveSelfRetry = time.Second

// moveSelf commits this leader's own address where it has changed: no other node would. It tries as long as this node leads, because another member
// may have the address for now. The leader's other duties do not wait for it.
func (n *Node) moveSelf(ctx context.Context, l *leadership) error {
	log := sparselog.New(n.log)
	own := raft.ServerAddress(n.o.Raft.String())
	for {
		present := n.fsm.members.Load()
		self, member := present.find(n.self)
		if !member || self.Address == own {
			return nil
		}
		err := n.relocate(ctx, l, present, self, own)
		if err == nil {
			n.log.Info("node has moved", "raft_id", n.self, "from", self.Address, "to", own)
			return nil
		}
		if ctx.Err() != nil {
			return nil
		}
		log.Warn(err.Error(), "this leader's new address is not committed", "address", own, "error", err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(moveSelfRetry):
		}
	}
}

// movedTransport sends to the addresses that members have reported.
type movedTransport struct {
	raftTransport
	moves *moves
}

// AppendEntries implements raft.Transport.
func (t movedTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if !isHeartbeat(req) && t.moves.isHeld(id, target) {
		return errMoving
	}
	return t.raftTransport.AppendEntries(id, t.moves.target(id, target), req, resp)
}

// RequestVote implements raft.Transport.
func (t movedTransport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return t.raftTransport.RequestVote(id, t.moves.target(id, target), req, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t movedTransport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	return t.raftTransport.RequestPreVote(id, t.moves.target(id, target), req, resp)
}

// InstallSnapshot implements raft.Transport.
func (t movedTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	return t.raftTransport.InstallSnapshot(id, t.moves.target(id, target), req, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t movedTransport) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return t.raftTransport.TimeoutNow(id, t.moves.target(id, target), req, resp)
}
