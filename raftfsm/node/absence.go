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
	// replaceAfter is how long a member must be silent before a node without state and with the same node id replaces it.
	replaceAfter = 10 * time.Second
	// absenceCheckInterval is how often the leader checks which members are silent.
	absenceCheckInterval = 250 * time.Millisecond
	// removeDeadRetryDelay is the pause after a dead member could not be removed.
	removeDeadRetryDelay = 10 * time.Second
)

// absences count for how long members have been silent in one leadership. Time in which this node itself did not run does not count, nor
// does time before it led: no member is taken for dead because the leader was suspended.
type absences struct {
	mu        sync.Mutex
	durations map[raft.ServerID]time.Duration
}

// update adds the time since the last check for every member that was not heard in it.
func (a *absences) update(passed time.Duration, members []raft.Server, heard func(raft.ServerID) bool) {
	next := make(map[raft.ServerID]time.Duration, len(members))
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range members {
		if !heard(v.ID) {
			next[v.ID] = a.durations[v.ID] + min(passed, 2*absenceCheckInterval)
		}
	}
	a.durations = next
}

// duration returns for how long a member has been silent; 0 for one that is heard or not known.
func (a *absences) duration(id raft.ServerID) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.durations[id]
}

// watchAbsences counts the silence of members, and removes those that are silent for longer than remove-dead-nodes-after.
func (ms *membership) watchAbsences(ctx context.Context, r *raft.Raft, l *leadership) error {
	log := sparselog.New(ms.log)
	last, rest := time.Now(), time.Time{}
	runEvery(ctx, absenceCheckInterval, func() {
		now := time.Now()
		l.absences.update(now.Sub(last), r.GetConfiguration().Configuration().Servers, func(id raft.ServerID) bool {
			a := ms.server.acks.latest(id)
			return id == ms.server.self || a.term == l.term && a.at.After(last)
		})
		last = now
		if now.After(rest) && !ms.removeDead(ctx, l, log) {
			rest = now.Add(removeDeadRetryDelay)
		}
	})
	return nil
}

// removeDead removes one member that was silent for too long. It returns false where that failed.
func (ms *membership) removeDead(ctx context.Context, l *leadership, log *sparselog.Logger) bool {
	s := ms.server.state()
	limit := time.Duration(s.Settings().RemoveDeadAfter) * time.Second
	if limit == 0 {
		return true
	}
	possible := true
	for dead := range s.Nodes() {
		silent := l.absences.duration(raft.ServerID(dead.RaftID))
		if silent < limit {
			continue
		}
		err := ms.removeUnreachable(ctx, s, dead)
		if err == nil {
			ms.log.Warn("removed a node that was unreachable for too long", "node", dead.NodeID, "raft_id", dead.RaftID, "silent_for", silent)
			return true
		}
		log.Warn(dead.RaftID, "an unreachable node cannot be removed", "node", dead.NodeID, "silent_for", silent, "reason", err)
		possible = false
	}
	return possible
}

var errStillRunning = errors.New("it responds at its gRPC address; only its Raft port is unreachable")

// removeUnreachable removes a member, unless it runs or a master could never reach its quorum without it.
func (ms *membership) removeUnreachable(ctx context.Context, s *raftfsm.State, dead *raftfsm.Node) error {
	may := func(s *raftfsm.State) error {
		if masters := s.Stranded(dead.RaftID); len(masters) > 0 {
			return errors.New("without it, these masters could never reach their quorum: " + strings.Join(masters, ", "))
		}
		return nil
	}
	if err := may(s); err != nil {
		return err
	}
	if ms.client.isRunning(ctx, dead) {
		return errStillRunning
	}
	if err := ms.client.handshakeRefusal(ctx, dead); err != nil {
		return fmt.Errorf("a node is running at its gRPC address %s: %w", dead.GRPC, err)
	}
	return ms.removeNode(ctx, dead.RaftID, may)
}
