package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// renewEvery is how often a node renews its reports at the leader.
	renewEvery = time.Second
	// renewRetry is the pause after that has failed.
	renewRetry = 100 * time.Millisecond
	// expireAfter is after how long reports expire that are not renewed.
	expireAfter = 3 * time.Second
	// expireEvery is how often the leader checks for those.
	expireEvery = 250 * time.Millisecond
)

var errNotConfirmed = errors.New("this node's current observations do not confirm its reports")

// Renewal is the last time at which a node confirmed its reports.
type Renewal struct {
	// Base of the node's next report, as the node sees it.
	Base uint64
	At   time.Time
}

func (l *leadership) renew(node string, base uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewed[node] = Renewal{Base: base, At: time.Now()}
}

func (l *leadership) renewals() map[string]Renewal {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.renewed)
}

// Renewals returns, on the leader, when nodes last renewed or proposed their reports in this leadership, by Raft id. The leader itself counts as
// renewed now, where it confirms its votes. It is nil on any other node.
func (n *Node) Renewals() map[string]Renewal {
	l := n.leads.get()
	if l == nil {
		return nil
	}
	out := l.renewals()
	s := n.State()
	if !l.confirmsVotes(n, s) {
		return out
	}
	self := Renewal{At: time.Now()}
	if node, ok := s.Node(string(n.self)); ok {
		self.Base = node.ReportBase
	}
	out[string(n.self)] = self
	return out
}

// confirmedFor is for how long the leader's confirmation of its votes counts. Checking hundreds of votes takes time, and each step of hundreds of
// failovers needs the answer. Before a vote counts for a master it is checked once more.
const confirmedFor = 100 * time.Millisecond

// confirmsVotes reports whether the leader confirms its votes in s, or did so a moment ago.
func (l *leadership) confirmsVotes(n *Node, s *raftfsm.State) bool {
	l.confirming.Lock() // concurrent callers share one check
	defer l.confirming.Unlock()
	if now := time.Now(); now.Sub(l.confirmed) >= confirmedFor {
		if !n.confirmsVotes(s) {
			return false
		}
		l.confirmed = now
	}
	return true
}

// confirmsVotes reports whether this node's own observations confirm all of its votes in s. A node that has just started knows them only from the
// log.
func (n *Node) confirmsVotes(s *raftfsm.State) bool {
	if n.o.ConfirmsVote == nil {
		return true
	}
	for m := range s.MastersWithVotes() {
		for _, v := range m.Votes {
			if v.Node == string(n.self) && !n.o.ConfirmsVote(v) {
				return false
			}
		}
	}
	return true
}

// hasVotes reports whether a node has votes in s.
func hasVotes(s *raftfsm.State, node string) bool {
	for m := range s.MastersWithVotes() {
		if slices.ContainsFunc(m.Votes, func(v raftfsm.Vote) bool { return v.Node == node }) {
			return true
		}
	}
	return false
}

// renewReports confirms this node's reports to the leader every second, and at once when the leader changes. The entry of a report confirms it,
// too.
func (n *Node) renewReports(ctx context.Context, r *raft.Raft) {
	n.tellLeader(ctx, r, func(ctx context.Context, s *raftfsm.State, leader peerv1.PeerServiceClient) (time.Duration, error) {
		if !hasVotes(s, string(n.self)) {
			return renewEvery, nil
		}
		if !n.confirmsVotes(s) {
			return renewRetry, errNotConfirmed
		}
		req := &peerv1.RenewRequest{RaftId: string(n.self)}
		if node, ok := s.Node(string(n.self)); ok {
			req.Base = node.ReportBase
		}
		if _, err := leader.Renew(ctx, req); err != nil {
			return renewRetry, err
		}
		return renewEvery, nil
	})
}

// tellLimit is the time limit of what a node tells the leader, and tellRetry the pause after no leader could be reached.
const tellLimit, tellRetry = time.Second, 100 * time.Millisecond

// tellLeader calls tell when another node has become the leader, and again after each pause that tell returns.
func (n *Node) tellLeader(
	ctx context.Context, r *raft.Raft, tell func(context.Context, *raftfsm.State, peerv1.PeerServiceClient) (pause time.Duration, err error),
) {
	var told raft.ServerID
	for due := time.Now(); ; {
		heard, wait := n.leaderChanged.next(), (<-chan time.Time)(nil)
		if _, id := r.LeaderWithID(); id != "" && id != n.self {
			if id != told || !time.Now().Before(due) {
				call, cancel := context.WithTimeout(ctx, tellLimit)
				call, stop := n.whileLeads(call)
				pause := tellRetry
				leader, err := n.leaderClient(call)
				if err == nil {
					pause, err = tell(call, n.State(), leader)
				}
				if err != nil {
					n.log.Debug("cannot renew reports with the leader", "error", err)
				}
				stop()
				cancel()
				told, due = id, time.Now().Add(pause)
			}
			wait = time.After(time.Until(due))
		}
		select {
		case <-ctx.Done():
			return
		case <-wait:
		case <-heard:
		}
	}
}

// expireReports removes the reports of nodes that do not renew them. Their time counts from the last renewal, or from the beginning of this
// leadership.
func (n *Node) expireReports(ctx context.Context, l *leadership) error {
	tick := time.NewTicker(expireEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		s, renewed := n.State(), n.Renewals()
		if renewed == nil {
			return nil // this leadership is over
		}
		for node := range s.Nodes() {
			since := l.since
			if r, ok := renewed[node.RaftID]; ok {
				since = r.At
			}
			if time.Since(since) <= expireAfter || !hasVotes(s, node.RaftID) {
				continue
			}
			expire := &raftlogv1.ExpireReports{Node: node.RaftID, Base: node.ReportBase}
			res, err := n.ProposeIn(ctx, l.term, &raftlogv1.Command{Op: &raftlogv1.Command_ExpireReports{ExpireReports: expire}})
			if err != nil {
				return err
			}
			if res.Code == raftfsm.OK {
				n.log.Info("reports expired", "node", node.NodeID, "silent_for", time.Since(since))
			}
		}
	}
}
