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

// memberChangeTimeout is how long Raft may take to accept a configuration change.
const memberChangeTimeout = 2 * time.Second

// errMembersChanged means that another change was committed first, so the decision must be made
// again.
var errMembersChanged = errors.New("the cluster membership changed in the meantime")

// memberConfig is Raft's configuration together with the index of its log entry. hashicorp/raft's
// GetConfiguration always reports index 0.
type memberConfig struct {
	index   uint64
	servers []raft.Server
}

// find returns the member with the given Raft ID.
func (m *memberConfig) find(id raft.ServerID) (raft.Server, bool) {
	i := slices.IndexFunc(m.servers, func(v raft.Server) bool { return v.ID == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return m.servers[i], true
}

// voters returns the number of voters.
func (m *memberConfig) voters() (n int) {
	for _, v := range m.servers {
		if v.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}

// memberChange describes the addition, update or removal of one member.
type memberChange struct {
	member raft.Server
	remove bool
	// check, if not nil, is called with the latest state just before the change. An error cancels
	// the change.
	check func(*raftfsm.State) error
}

// votersAfter returns the voters that the configuration would have after the change.
func (c memberChange) votersAfter(before []raft.Server) []raft.Server {
	after := slices.DeleteFunc(slices.Clone(before), func(v raft.Server) bool {
		return v.ID == c.member.ID || v.Suffrage != raft.Voter
	})
	if !c.remove && c.member.Suffrage == raft.Voter {
		after = append(after, c.member)
	}
	return after
}

// membership changes Raft's configuration on the leader: it adds, promotes, moves and removes
// members.
type membership struct {
	o      *Options
	log    *slog.Logger
	server *raftServer
	client *peerClient
	leader *leaderRole

	// changeLock is a channel of capacity one that the membership change in progress holds as a
	// lock.
	changeLock chan struct{}
	// observers lists the members that reported that they are observers. It is nil unless this node
	// is the leader.
	observers atomic.Pointer[[]raft.ServerID]
	overrides addressOverrides
}

// changeMembers is the only way to change Raft's configuration. Changes are made one at a time; if
// ctx is done while another is in progress, it returns ErrChanging. The configuration must still be
// decidedFor (errMembersChanged), no other member may have the address, and a majority of the
// future voters must be replicating the log (ErrQuorum). Without that majority nothing could be
// committed afterwards, not even the reverse change. After any error other than ErrUnknownOutcome,
// the configuration is unchanged.
func (ms *membership) changeMembers(
	ctx context.Context,
	l *leadership,
	decidedFor *memberConfig,
	c memberChange,
) error {
	r := ms.server.raft.Load()
	if r == nil {
		return ErrNotLeader
	}
	at := slices.IndexFunc(decidedFor.servers, func(v raft.Server) bool {
		return v.Address == c.member.Address && v.ID != c.member.ID
	})
	if at >= 0 {
		return fmt.Errorf("the address %s belongs to the member %s", c.member.Address, decidedFor.servers[at].ID)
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
		// Hold the lock until Raft responds, even if the caller gives up earlier.
		defer func() { <-ms.changeLock }()
		defer ms.leader.slot.tasks.done()
		if ms.server.fsm.members.Load().index != decidedFor.index {
			return errMembersChanged
		}
		if err := ms.verifyReplication(ctx, r, l, c.votersAfter(decidedFor.servers)); err != nil {
			return err
		}
		if c.check != nil {
			if err := c.check(ms.server.state()); err != nil {
				return err
			}
		}
		change := func() error { return c.apply(r, decidedFor.index) }
		var err error
		if old, known := decidedFor.find(c.member.ID); known && !c.remove && old.Address != c.member.Address {
			err = ms.overrides.holdReplication(old.ID, old.Address, change)
		} else {
			err = change()
		}
		if err != nil {
			return classifyRaftError(err)
		}
		return nil
	})
}

// apply submits the change to Raft and waits for the result. Raft refuses it unless its
// configuration still has the given index.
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

// verifyReplication appends a Mark entry and waits until a majority of the given voters has stored
// it. It returns ErrQuorum if they do not do so in time. Recent heartbeats are not sufficient
// proof: a node that responded a moment ago may be dead by now, and a node that responds may have a
// full disk.
func (ms *membership) verifyReplication(ctx context.Context, r *raft.Raft, l *leadership, voters []raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, ms.server.delays().ForChange(2*ms.o.Timing.Heartbeat))
	defer cancel()
	mark, err := ms.leader.commitMark(ctx, r, l.term)
	if errors.Is(err, ErrNotLeader) {
		return err
	}
	if err != nil { // the Mark may be committed, but the change was certainly not made
		//nolint:errorlint // the outcome of the change is known
		return fmt.Errorf("%w: log entries are not reaching a majority of voters: %v", ErrQuorum, err)
	}
	config := func() raft.Configuration { return raft.Configuration{Servers: voters} }
	took, all, err := ms.server.acks.awaitMajority(ctx, ms.server.self, config, func(a ack) bool {
		return a.term == l.term && a.match >= mark.Index
	})
	if err != nil {
		return fmt.Errorf("%w: it would have %d voters, and only %d of them are replicating the log",
			ErrQuorum, all, took)
	}
	return nil
}

// RemoveNode removes a member from Raft's configuration, and does nothing if raftID is not a
// member. It must be called on the leader. It returns ErrQuorum if no majority of the remaining
// voters is replicating the log. If check is not nil, it is called with the latest state just
// before the removal, and an error from it cancels the removal.
func (n *Node) RemoveNode(ctx context.Context, raftID string, check func(*raftfsm.State) error) error {
	return n.membership.removeNode(ctx, raftID, check)
}

// removeNode implements [Node.RemoveNode].
func (ms *membership) removeNode(ctx context.Context, raftID string, check func(*raftfsm.State) error) error {
	for {
		l, err := ms.leader.awaitLeadership(ctx)
		if err != nil {
			return err
		}
		config := ms.server.fsm.members.Load()
		gone, member := config.find(raft.ServerID(raftID))
		if !member {
			return nil
		}
		err = ms.changeMembers(ctx, l, config, memberChange{member: gone, remove: true, check: check})
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, errMembersChanged):
			return fmt.Errorf("remove %s: %w", ms.server.state().NodeName(raftID), err)
		}
	}
}
