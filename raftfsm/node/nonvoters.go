package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxCaughtUpLag is the number of entries by which a member may trail the commit index and
	// still count as caught up.
	maxCaughtUpLag = 64
	// promoteInterval is how often the leader checks whether a non-voter has caught up.
	promoteInterval = 50 * time.Millisecond
	// observerRecheckInterval is how often an observer is asked again whether it still is one.
	observerRecheckInterval = 10 * time.Second
	// unregisteredTimeout is how long an admitted node that has not registered may be unreachable
	// before it is removed.
	unregisteredTimeout = 10 * time.Minute
)

// nonVoter is the leader's record of a non-voter.
type nonVoter struct {
	firstSeen  time.Time // when this leader first saw the member
	observerAt time.Time // when the member last reported that it is an observer
}

// watchNonVoters runs on the leader until ctx is done. It promotes the non-voters that have caught
// up, unless they are observers. It also removes those that became unreachable before they
// registered, because no operator knows them by name.
func (ms *membership) watchNonVoters(ctx context.Context, r *raft.Raft, l *leadership) error {
	known := map[raft.ServerID]nonVoter{}
	defer ms.observers.Store(nil)
	for {
		changed := ms.server.changed()
		wait := (<-chan time.Time)(nil)
		config := ms.server.fsm.members.Load()
		maps.DeleteFunc(known, func(id raft.ServerID, _ nonVoter) bool {
			s, member := config.find(id)
			return !member || s.Suffrage == raft.Voter
		})
		for _, s := range config.servers {
			if s.Suffrage == raft.Voter {
				continue
			}
			v, seen := known[s.ID]
			if !seen {
				v.firstSeen = time.Now()
			}
			if time.Since(v.observerAt) >= observerRecheckInterval {
				wait = time.After(promoteInterval)
			} else if wait == nil {
				wait = time.After(observerRecheckInterval)
			}
			var done bool
			switch {
			case ms.isAbandoned(s.ID, l, v.firstSeen):
				done = ms.removeAbandoned(ctx, s)
			case ms.server.isPromotable(s.ID, r) && time.Since(v.observerAt) >= observerRecheckInterval:
				switch isObserver, err := ms.client.isObserver(ctx, s.ID); {
				case err != nil:
				case isObserver:
					v.observerAt = time.Now()
				default:
					v.observerAt = time.Time{}
					done = ms.promote(ctx, l, config, s)
				}
			}
			known[s.ID] = v
			if done {
				break // the configuration has changed, so config is out of date
			}
		}
		ms.observers.Store(observersAmong(known))
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-wait:
		}
	}
}

// observersAmong returns the members that reported that they are observers.
func observersAmong(known map[raft.ServerID]nonVoter) *[]raft.ServerID {
	var out []raft.ServerID
	for id, v := range known {
		if !v.observerAt.IsZero() {
			out = append(out, id)
		}
	}
	return &out
}

// promote makes a non-voting sentineld node a Raft voter, and reports whether it succeeded. The
// caller must check that the node has caught up and is not an observer.
func (ms *membership) promote(ctx context.Context, l *leadership, config *memberConfig, s raft.Server) bool {
	s.Suffrage = raft.Voter
	if err := ms.changeMembers(ctx, l, config, memberChange{member: s}); err != nil {
		ms.log.Debug("node not promoted", "raft_id", s.ID, "error", err)
		return false
	}
	ms.log.Info("node has caught up and is now a voter", "raft_id", s.ID)
	return true
}

// isAbandoned reports whether a non-voter has not registered and has been unreachable for
// unregisteredTimeout. The time counts from its last acknowledgement or from since, whichever is
// later.
func (ms *membership) isAbandoned(id raft.ServerID, l *leadership, since time.Time) bool {
	if _, registered := ms.server.state().Node(string(id)); registered {
		return false
	}
	if a := ms.server.acks.latest(id); a.term == l.term && a.at.After(since) {
		since = a.at
	}
	return time.Since(since) >= unregisteredTimeout
}

// removeAbandoned removes a non-voter for which isAbandoned returned true, and reports whether it
// succeeded.
func (ms *membership) removeAbandoned(ctx context.Context, s raft.Server) bool {
	if err := ms.removeNode(ctx, string(s.ID), nil); err != nil {
		ms.log.Debug("lost node not removed", "raft_id", s.ID, "error", err)
		return false
	}
	ms.log.Warn("removed a node that was admitted but never became reachable", "raft_id", s.ID, "address", s.Address)
	return true
}

// Joining returns the Raft IDs of the non-voters that are not known to be observers. It returns nil
// unless this node is the leader.
func (n *Node) Joining() []string {
	r := n.server.raft.Load()
	if r == nil || n.server.raftState(r) != raft.Leader {
		return nil
	}
	var out []string
	for _, v := range n.State().Servers() {
		if !v.Voter && n.membership.isJoining(raft.ServerID(v.ID)) {
			out = append(out, v.ID)
		}
	}
	return out
}

// isJoining reports whether a non-voter is expected to become a voter, because it is not known to be
// an observer.
func (ms *membership) isJoining(id raft.ServerID) bool {
	observers := ms.observers.Load()
	return observers == nil || !slices.Contains(*observers, id)
}
