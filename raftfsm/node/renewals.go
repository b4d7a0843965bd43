package node

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// renewInterval is how often a node renews its reports at the leader.
	renewInterval = time.Second
	// renewRetryDelay is the pause after that has failed.
	renewRetryDelay = 100 * time.Millisecond
	// reportTTL is after how long reports expire that are not renewed.
	reportTTL = 3 * time.Second
	// expiryCheckInterval is how often the leader checks for those.
	expiryCheckInterval = 250 * time.Millisecond
)

var errNotConfirmed = errors.New("this node's current observations do not confirm its reports")

// Renewal is the last time at which a node confirmed its reports.
type Renewal struct {
	// Base of the node's next report, as the node sees it.
	Base uint64
	At   time.Time
}

// reporter keeps the leader informed about this node's down votes and probes. On the leader, it expires the votes that their nodes no longer renew.
type reporter struct {
	o      *Options
	log    *slog.Logger
	server *raftServer
	client *peerClient
	leader *leaderRole
}

func (l *leadership) recordRenewal(node string, base uint64) {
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
	return n.reporter.renewals()
}

// renewals implements [Node.Renewals].
func (rp *reporter) renewals() map[string]Renewal {
	l := rp.leader.slot.get()
	if l == nil {
		return nil
	}
	out := l.renewals()
	s := rp.server.state()
	if !l.confirmsVotesCached(rp.confirmsVotes, s) {
		return out
	}
	self := Renewal{At: time.Now()}
	if node, ok := s.Node(string(rp.server.self)); ok {
		self.Base = node.ReportBase
	}
	out[string(rp.server.self)] = self
	return out
}

// voteConfirmationTTL is for how long the leader's confirmation of its votes counts. Checking hundreds of votes takes time, and each step of hundreds of
// failovers needs the answer. Before a vote counts for a master it is checked once more.
const voteConfirmationTTL = 100 * time.Millisecond

// confirmsVotesCached reports whether the leader confirms its votes in s, or did so a moment ago.
func (l *leadership) confirmsVotesCached(check func(*raftfsm.State) bool, s *raftfsm.State) bool {
	l.votesMu.Lock() // concurrent callers share one check
	defer l.votesMu.Unlock()
	if now := time.Now(); now.Sub(l.votesConfirmedAt) >= voteConfirmationTTL {
		if !check(s) {
			return false
		}
		l.votesConfirmedAt = now
	}
	return true
}

// confirmsVotes reports whether this node's own observations confirm all of its votes in s. A node that has just started knows them only from the
// log.
func (rp *reporter) confirmsVotes(s *raftfsm.State) bool {
	if rp.o.ConfirmsVote == nil {
		return true
	}
	for m := range s.MastersWithVotes() {
		for _, v := range m.Votes {
			if v.Node == string(rp.server.self) && !rp.o.ConfirmsVote(v) {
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
func (rp *reporter) renewReports(ctx context.Context, r *raft.Raft) {
	rp.client.reportToLeader(ctx, r, func(ctx context.Context, s *raftfsm.State, leader peerv1.PeerServiceClient) (time.Duration, error) {
		if !hasVotes(s, string(rp.server.self)) {
			return renewInterval, nil
		}
		if !rp.confirmsVotes(s) {
			return renewRetryDelay, errNotConfirmed
		}
		req := &peerv1.RenewRequest{RaftId: string(rp.server.self)}
		if node, ok := s.Node(string(rp.server.self)); ok {
			req.Base = node.ReportBase
		}
		if _, err := leader.Renew(ctx, req); err != nil {
			return renewRetryDelay, err
		}
		return renewInterval, nil
	})
}

// expireReports removes the reports of nodes that do not renew them. Their time counts from the last renewal, or from the beginning of this
// leadership.
func (rp *reporter) expireReports(ctx context.Context, l *leadership) error {
	tick := time.NewTicker(expiryCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		s, renewed := rp.server.state(), rp.renewals()
		if renewed == nil {
			return nil // this leadership is over
		}
		for node := range s.Nodes() {
			since := l.since
			if r, ok := renewed[node.RaftID]; ok {
				since = r.At
			}
			if time.Since(since) <= reportTTL || !hasVotes(s, node.RaftID) {
				continue
			}
			expire := &raftlogv1.ExpireReports{Node: node.RaftID, Base: node.ReportBase}
			res, err := rp.leader.proposeIn(ctx, l.term, &raftlogv1.Command{Op: &raftlogv1.Command_ExpireReports{ExpireReports: expire}})
			if err != nil {
				return err
			}
			if res.Code == raftfsm.OK {
				rp.log.Info("reports expired", "node", node.NodeID, "silent_for", time.Since(since))
			}
		}
	}
}
