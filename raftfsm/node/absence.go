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
	// absenceEvery is how often the leader checks which members are silent.
	absenceEvery = 250 * time.Millisecond
	// removeAgain is the pause after a dead member could not be removed.
	removeAgain = 10 * time.Second
)

// absences count for how long members have been silent in one leadership. Time in which this node itself did not run does not count, nor
// does time before it led: no member is taken for dead because the leader was suspended.
type absences struct {
	mu     sync.Mutex
	lasted map[raft.ServerID]time.Duration
}

// count adds the time since the last check for every member that was not heard in it.
func (a *absences) count(passed time.Duration, members []raft.Server, heard func(raft.ServerID) bool) {
	next := make(map[raft.ServerID]time.Duration, len(members))
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range members {
		if !heard(v.ID) {
			next[v.ID] = a.lasted[v.ID] + min(passed, 2*absenceEvery)
		}
	}
	a.lasted = next
}

// of returns for how long a member has been silent; 0 for one that is heard or not known.
func (a *absences) of(id raft.ServerID) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lasted[id]
}

// watchAbsences counts the silence of members, and removes those that are silent for longer than remove-dead-nodes-after.
func (ms *membership) watchAbsences(ctx context.Context, r *raft.Raft, l *leadership) error {
	log := sparselog.New(ms.log)
	last, rest := time.Now(), time.Time{}
	every(ctx, absenceEvery, func() {
		now := time.Now()
		l.absences.count(now.Sub(last), r.GetConfiguration().Configuration().Servers, func(id raft.ServerID) bool {
			a := ms.server.acks.of(id)
			return id == ms.server.self || a.term == l.term && a.at.After(last)
		})
		last = now
		if now.After(rest) && !ms.removeDead(ctx, l, log) {
			rest = now.Add(removeAgain)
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
		silent := l.absences.of(raft.ServerID(dead.RaftID))
		if silent < limit {
			continue
		}
		err := ms.removeSilent(ctx, s, dead)
		if err == nil {
			ms.log.Warn("removed a node that was unreachable for too long", "node", dead.NodeID, "raft_id", dead.RaftID, "silent_for", silent)
			return true
		}
		log.Warn(dead.RaftID, "an unreachable node cannot be removed", "node", dead.NodeID, "silent_for", silent, "reason", err)
		possible = false
	}
	return possible
}

var errAnswers = errors.New("it responds at its gRPC address; only its Raft port is unreachable")

// removeSilent removes a member, unless it runs or a master could never reach its quorum without it.
func (ms *membership) removeSilent(ctx context.Context, s *raftfsm.State, dead *raftfsm.Node) error {
	may := func(s *raftfsm.State) error {
		if masters := s.Stranded(dead.RaftID); len(masters) > 0 {
			return errors.New("without it, these masters could never reach their quorum: " + strings.Join(masters, ", "))
		}
		return nil
	}
	if err := may(s); err != nil {
		return err
	}
	if ms.client.answers(ctx, dead) {
		return errAnswers
	}
	if err := ms.client.refuses(ctx, dead); err != nil {
		return fmt.Errorf("a node is running at its gRPC address %s: %w", dead.GRPC, err)
	}
	return ms.removeNode(ctx, dead.RaftID, may)
}
