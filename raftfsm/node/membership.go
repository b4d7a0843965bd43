package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// memberChangeTimeout is how long Raft may take to accept a change of its configuration.
const memberChangeTimeout = 2 * time.Second

// errMembersChanged means that another change came first, and that the decision has to be made again.
var errMembersChanged = errors.New("the cluster membership changed in the meantime")

// memberConfig are Raft's configuration, with the index of its entry: hashicorp/raft's own GetConfiguration returns index 0.
type memberConfig struct {
	index   uint64
	servers []raft.Server
}

// find returns a member by its Raft id.
func (m *memberConfig) find(id raft.ServerID) (raft.Server, bool) {
	i := slices.IndexFunc(m.servers, func(v raft.Server) bool { return v.ID == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return m.servers[i], true
}

// memberChange adds, changes or removes a member.
type memberChange struct {
	member raft.Server
	remove bool
	// check refuses the change where the present state does not allow it. It may be nil.
	check func(*raftfsm.State) error
}

// votersAfter returns the voters after the change.
func (c memberChange) votersAfter(before []raft.Server) []raft.Server {
	after := slices.DeleteFunc(slices.Clone(before), func(v raft.Server) bool {
		return v.ID == c.member.ID || v.Suffrage != raft.Voter
	})
	if !c.remove && c.member.Suffrage == raft.Voter {
		after = append(after, c.member)
	}
	return after
}

// membership changes Raft's configuration on the leader: it adds, promotes, moves and removes members.
type membership struct {
	o      *Options
	log    *slog.Logger
	server *raftServer
	client *peerClient
	leader *leaderRole

	// changeLock is a lock with capacity one. The membership change in progress holds it.
	changeLock chan struct{}
	// observers lists the members that reported that they are observers. It is nil unless this node is the leader.
	observers atomic.Pointer[[]raft.ServerID]
	overrides addressOverrides
}

// changeMembers is the only way to change Raft's configuration. Changes are made one at a time, each only where the members are still those that
// it was decided for, and only while a majority of the future voters takes entries: otherwise nothing could be committed afterwards, not even
// the reverse change. After any error but ErrUnknownOutcome nothing was changed.
func (ms *membership) changeMembers(ctx context.Context, l *leadership, upon *memberConfig, c memberChange) error {
	r := ms.server.raft.Load()
	if r == nil {
		return ErrNotLeader
	}
	at := slices.IndexFunc(upon.servers, func(v raft.Server) bool { return v.Address == c.member.Address && v.ID != c.member.ID })
	if at >= 0 {
		return fmt.Errorf("the address %s belongs to the member %s", c.member.Address, upon.servers[at].ID)
	}
	select {
	case ms.changeLock <- struct{}{}:
	case <-ctx.Done():
		return ErrChanging
	}
	if !ms.leader.slot.enter(l) {
		<-ms.changeLock
		return ErrNotLeader
	}
	return ms.server.awaitCall(ctx, func() error {
		defer func() { <-ms.changeLock }() // Raft's answer ends a change, not the caller's time limit
		defer ms.leader.slot.tasks.done()
		if ms.server.fsm.members.Load().index != upon.index {
			return errMembersChanged
		}
		if err := ms.verifyReplication(ctx, r, l, c.votersAfter(upon.servers)); err != nil {
			return err
		}
		if c.check != nil {
			if err := c.check(ms.server.state()); err != nil {
				return err
			}
		}
		change := func() error { return c.apply(r, upon.index) }
		var err error
		if was, known := upon.find(c.member.ID); known && !c.remove && was.Address != c.member.Address {
			err = ms.overrides.holdReplication(was.ID, was.Address, change)
		} else {
			err = change()
		}
		if err != nil {
			return classifyRaftError(err)
		}
		return nil
	})
}

// apply has Raft change its configuration, if its index is still the given one.
func (c memberChange) apply(r *raft.Raft, index uint64) error {
	switch v := c.member; {
	case c.remove:
		return r.RemoveServer(v.ID, index, memberChangeTimeout).Error()
	case v.Suffrage == raft.Voter:
		return r.AddVoter(v.ID, v.Address, index, memberChangeTimeout).Error()
	default:
		return r.AddNonvoter(v.ID, v.Address, index, memberChangeTimeout).Error()
	}
}

// verifyReplication appends an entry and waits until a majority of the voters has it. A node that was heard a moment ago may be dead by now, and one
// that answers heartbeats may have a full disk.
func (ms *membership) verifyReplication(ctx context.Context, r *raft.Raft, l *leadership, voters []raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, 2*ms.o.Timing.Heartbeat)
	defer cancel()
	mark, err := ms.leader.commitMark(ctx, r, l.term)
	if errors.Is(err, ErrNotLeader) {
		return err
	}
	if err != nil { // the entry may be committed or not: the change was not made
		return fmt.Errorf("%w: log entries are not reaching a majority of voters: %v", ErrQuorum, err) //nolint:errorlint // the outcome of the change is known
	}
	config := func() raft.Configuration { return raft.Configuration{Servers: voters} }
	took, all, err := ms.server.acks.awaitMajority(ctx, ms.server.self, config, func(a ack) bool { return a.term == l.term && a.match >= mark.Index })
	if err != nil {
		return fmt.Errorf("%w: it would have %d voters, and only %d of them are replicating the log", ErrQuorum, all, took)
	}
	return nil
}

// RemoveNode removes a member from Raft's configuration. Only the leader can. It returns ErrQuorum where no majority of the remaining voters
// takes entries. may, unless it is nil, refuses the removal where the present state does not allow it.
func (n *Node) RemoveNode(ctx context.Context, raftID string, may func(*raftfsm.State) error) error {
	return n.membership.removeNode(ctx, raftID, may)
}

// removeNode implements [Node.RemoveNode].
func (ms *membership) removeNode(ctx context.Context, raftID string, may func(*raftfsm.State) error) error {
	for {
		l, err := ms.leader.awaitLeadership(ctx)
		if err != nil {
			return err
		}
		present := ms.server.fsm.members.Load()
		gone, member := present.find(raft.ServerID(raftID))
		if !member {
			return nil
		}
		err = ms.changeMembers(ctx, l, present, memberChange{member: gone, remove: true, check: may})
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, errMembersChanged):
			return fmt.Errorf("remove %s: %w", ms.server.state().NodeName(raftID), err)
		}
	}
}
