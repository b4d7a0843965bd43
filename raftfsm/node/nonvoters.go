package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// promoteLag is by how many entries a non-voter may be behind the commit index to become a voter.
	promoteLag = 64
	// promoteEvery is how often the leader checks whether one has caught up.
	promoteEvery = 50 * time.Millisecond
	// observerEvery is how often a non-voter that has caught up is asked again whether it is an observer.
	observerEvery = 10 * time.Second
	// admittedLimit is how long an admitted node may be silent before it has registered. It is removed after that.
	admittedLimit = 10 * time.Minute
)

// nonVoter is what a leader knows of a non-voter.
type nonVoter struct {
	since    time.Time // when the leader saw it first
	observer time.Time // when it last answered that it is an observer
}

// watchNonVoters promotes members that have caught up and are no observers, and removes those that fell silent before they had registered: no
// operator knows them by name.
func (ms *membership) watchNonVoters(ctx context.Context, r *raft.Raft, l *leadership) error {
	known := map[raft.ServerID]nonVoter{}
	defer ms.observers.Store(nil)
	for {
		changed := ms.server.changed()
		wait := (<-chan time.Time)(nil)
		present := ms.server.fsm.members.Load()
		maps.DeleteFunc(known, func(id raft.ServerID, _ nonVoter) bool {
			s, member := present.find(id)
			return !member || s.Suffrage == raft.Voter
		})
		for _, s := range present.servers {
			if s.Suffrage == raft.Voter {
				continue
			}
			v, seen := known[s.ID]
			if !seen {
				v.since = time.Now()
			}
			if time.Since(v.observer) >= observerEvery {
				wait = time.After(promoteEvery)
			} else if wait == nil {
				wait = time.After(observerEvery)
			}
			var done bool
			switch {
			case ms.isLost(s.ID, l, v.since):
				done = ms.removeLost(ctx, s)
			case ms.server.hasCaughtUp(s.ID, r) && time.Since(v.observer) >= observerEvery:
				switch observes, err := ms.client.observes(ctx, s.ID); {
				case err != nil:
				case observes:
					v.observer = time.Now()
				default:
					v.observer = time.Time{}
					done = ms.promote(ctx, l, present, s)
				}
			}
			known[s.ID] = v
			if done {
				break // the members have changed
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

// observersAmong returns the members that answered that they are observers.
func observersAmong(known map[raft.ServerID]nonVoter) *[]raft.ServerID {
	var out []raft.ServerID
	for id, v := range known {
		if !v.observer.IsZero() {
			out = append(out, id)
		}
	}
	return &out
}

// promote makes a member a voter, and reports whether it did.
func (ms *membership) promote(ctx context.Context, l *leadership, present *members, s raft.Server) bool {
	s.Suffrage = raft.Voter
	if err := ms.changeMembers(ctx, l, present, memberChange{member: s}); err != nil {
		ms.log.Debug("node not promoted", "raft_id", s.ID, "error", err)
		return false
	}
	ms.log.Info("node has caught up and is now a voter", "raft_id", s.ID)
	return true
}

// isLost reports whether a non-voter that has not registered was silent for too long.
func (ms *membership) isLost(id raft.ServerID, l *leadership, since time.Time) bool {
	if _, registered := ms.server.state().Node(string(id)); registered {
		return false
	}
	if a := ms.server.acks.of(id); a.term == l.term && a.at.After(since) {
		since = a.at
	}
	return time.Since(since) >= admittedLimit
}

func (ms *membership) removeLost(ctx context.Context, s raft.Server) bool {
	if err := ms.removeNode(ctx, string(s.ID), nil); err != nil {
		ms.log.Debug("lost node not removed", "raft_id", s.ID, "error", err)
		return false
	}
	ms.log.Warn("removed a node that was admitted but never became reachable", "raft_id", s.ID, "address", s.Address)
	return true
}

// Joining returns, on the leader, the Raft ids of the members that do not vote yet and are no observers; nil on any other node.
func (n *Node) Joining() []string {
	r := n.server.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return nil
	}
	observers := n.membership.observers.Load()
	var out []string
	for _, v := range n.State().Servers() {
		if !v.Voter && (observers == nil || !slices.Contains(*observers, raft.ServerID(v.ID))) {
			out = append(out, v.ID)
		}
	}
	return out
}
