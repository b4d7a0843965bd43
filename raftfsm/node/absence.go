package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

const (
	// replaceAfter is how long a member must be unreachable before a new node with the same node ID
	// may replace it.
	replaceAfter = 10 * time.Second
	// absenceCheckInterval is how often the leader checks which members are unreachable.
	absenceCheckInterval = 250 * time.Millisecond
	// removeDeadRetryDelay is the delay after a failed attempt to remove a dead member.
	removeDeadRetryDelay = 10 * time.Second
)

// absences tracks how long each member has been unreachable during one leadership. Time before the
// leadership began does not count, and neither does time in which this process was not running. A
// suspended leader therefore never concludes that its members are dead.
type absences struct {
	mu        sync.Mutex
	durations map[raft.ServerID]time.Duration
}

// update adds elapsed, the time since the last check, to the absence of every unreachable member,
// and resets the others. One call adds at most two check intervals, because a longer gap means that
// this process was not running.
func (a *absences) update(elapsed time.Duration, members []raft.Server, reachable func(raft.ServerID) bool) {
	next := make(map[raft.ServerID]time.Duration, len(members))
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range members {
		if !reachable(v.ID) {
			next[v.ID] = a.durations[v.ID] + min(elapsed, 2*absenceCheckInterval)
		}
	}
	a.durations = next
}

// duration returns how long a member has been unreachable. It returns 0 for a reachable or unknown
// member.
func (a *absences) duration(id raft.ServerID) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.durations[id]
}

// watchAbsences keeps l.absences up to date until ctx is done, and removes members that have been
// unreachable for longer than remove-dead-nodes-after.
func (ms *membership) watchAbsences(ctx context.Context, r *raft.Raft, l *leadership) error {
	log := sparselog.New(ms.log)
	last, retryAt := time.Now(), time.Time{}
	runEvery(ctx, absenceCheckInterval, func() {
		now := time.Now()
		l.absences.update(now.Sub(last), r.GetConfiguration().Configuration().Servers, func(id raft.ServerID) bool {
			a := ms.server.acks.latest(id)
			return id == ms.server.self || a.term == l.term && a.at.After(last)
		})
		last = now
		if now.After(retryAt) && !ms.removeDead(ctx, l, log) {
			retryAt = now.Add(removeDeadRetryDelay)
		}
	})
	return nil
}

// removeDead removes at most one member that has been unreachable for longer than
// remove-dead-nodes-after. It returns false if there are such members and none could be removed.
func (ms *membership) removeDead(ctx context.Context, l *leadership, log *sparselog.Logger) bool {
	s := ms.server.state()
	limit := time.Duration(s.Settings().RemoveDeadAfter) * time.Second
	if limit == 0 {
		return true
	}
	possible := true
	for dead := range s.Nodes() {
		unreachableFor := l.absences.duration(raft.ServerID(dead.RaftID))
		if unreachableFor < limit {
			continue
		}
		err := ms.removeUnreachable(ctx, s, dead)
		if err == nil {
			ms.log.Warn("removed a node that was unreachable for too long", "node", dead.NodeID, "raft_id", dead.RaftID,
				"silent_for", unreachableFor)
			return true
		}
		log.Warn(dead.RaftID, "an unreachable node cannot be removed", "node", dead.NodeID, "silent_for",
			unreachableFor, "reason", err)
		possible = false
	}
	return possible
}

var errStillRunning = errors.New("it responds at its gRPC address; only its Raft port is unreachable")

// removeUnreachable removes a member that the caller has found unreachable over Raft. It returns an
// error instead if the member still responds at its gRPC address, if a node there refuses the
// handshake, or if a master could never reach its quorum without the member.
func (ms *membership) removeUnreachable(ctx context.Context, s *raftfsm.State, dead *raftfsm.Node) error {
	check := func(s *raftfsm.State) error {
		if masters := s.MastersNeedingVoter(dead.RaftID); len(masters) > 0 {
			return errors.New("without it, these masters could never reach their quorum: " +
				strings.Join(masters, ", "))
		}
		return nil
	}
	if err := check(s); err != nil {
		return err
	}
	if ms.client.isRunning(ctx, dead) {
		return errStillRunning
	}
	if err := ms.client.handshakeRefusal(ctx, dead); err != nil {
		return fmt.Errorf("a node is running at its gRPC address %s: %w", dead.GRPC, err)
	}
	return ms.removeNode(ctx, dead.RaftID, check)
}
