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
	// renewInterval is how often a node renews its reports with the leader.
	renewInterval = time.Second
	// renewRetryDelay is the delay after a failed renewal.
	renewRetryDelay = 100 * time.Millisecond
	// reportTTL is how long reports stay valid without a renewal.
	reportTTL = 3 * time.Second
	// expiryCheckInterval is how often the leader checks for expired reports.
	expiryCheckInterval = 250 * time.Millisecond
)

var errNotConfirmed = errors.New("this node's current observations do not confirm its reports")

// Renewal records when a node last confirmed its reports.
type Renewal struct {
	// Base is the node's own value of raftfsm.Node.ReportBase: the index of its last applied report
	// or expiry.
	Base uint64
	At   time.Time
}

// reporter keeps the leader informed about this node's down votes and probes. On the leader, it
// expires the votes that their nodes no longer renew.
type reporter struct {
	o      *Options
	log    *slog.Logger
	server *raftServer
	client *peerClient
	leader *leaderRole
}

// recordRenewal records that the node with the given Raft ID has confirmed its down votes just now,
// which postpones their expiry. base is that node's value of [raftfsm.Node.ReportBase].
func (l *leadership) recordRenewal(node string, base uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewed[node] = Renewal{Base: base, At: time.Now()}
}

// renewals returns a copy of the renewals in this leadership, by Raft ID.
func (l *leadership) renewals() map[string]Renewal {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.renewed)
}

// Renewals returns when each node last renewed or proposed its reports in this leadership, by Raft
// ID. The leader itself always counts as renewed just now, because the caller can compare each of its votes
// with its own observations. The result is nil unless this node is the leader.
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
	self := Renewal{At: time.Now()}
	if node, ok := s.Node(string(rp.server.self)); ok {
		self.Base = node.ReportBase
	}
	out[string(rp.server.self)] = self
	return out
}

// confirmsVotes reports whether this node's own observations confirm all of its down votes in s. A
// node that has just started knows its votes only from the log.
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

// hasVotes reports whether s contains a down vote of the node with the given Raft ID.
func hasVotes(s *raftfsm.State, node string) bool {
	for m := range s.MastersWithVotes() {
		if slices.ContainsFunc(m.Votes, func(v raftfsm.Vote) bool { return v.Node == node }) {
			return true
		}
	}
	return false
}

// renewReports renews this node's reports with the leader every second, and immediately after a
// leader change, until ctx is done. It sends nothing if the node is the leader, has no votes, or
// has votes that its observations do not confirm. A committed report also counts as a renewal.
func (rp *reporter) renewReports(ctx context.Context, r *raft.Raft) {
	rp.client.reportToLeader(ctx,
		r, func(ctx context.Context, s *raftfsm.State, leader peerv1.PeerServiceClient) (time.Duration, error) {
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

// reportTimes holds the time at which each node's latest report appeared in the state, by Raft ID. A slow leader
// records the renewal for a report after the report's votes are visible, or never if the call has timed out.
type reportTimes map[string]Renewal

// update returns that time for a node, or the zero time if its report is from before the first call.
func (r reportTimes) update(node *raftfsm.Node) time.Time {
	last, known := r[node.RaftID]
	if known && last.Base != node.ReportBase {
		last.At = time.Now()
	}
	last.Base = node.ReportBase
	r[node.RaftID] = last
	return last.At
}

// expireReports runs on the leader, and removes the reports of nodes that have down votes and have
// not renewed them within reportTTL. The time counts from the last renewal or report, or from the start
// of l if there was none. It returns when ctx is done, the leadership ends, or a proposal fails.
func (rp *reporter) expireReports(ctx context.Context, l *leadership) error {
	tick := time.NewTicker(expiryCheckInterval)
	defer tick.Stop()
	reports := reportTimes{}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if rp.leader.slot.get() != l {
			return nil // the leadership has ended
		}
		s, self := rp.server.state(), string(rp.server.self)
		if node, ok := s.Node(self); ok && rp.confirmsVotes(s) {
			l.recordRenewal(self, node.ReportBase)
		}
		renewed := l.renewals()
		for node := range s.Nodes() {
			since := l.since
			if r, ok := renewed[node.RaftID]; ok {
				since = r.At
			}
			if reported := reports.update(node); reported.After(since) {
				since = reported
			}
			if time.Since(since) <= reportTTL || !hasVotes(s, node.RaftID) {
				continue
			}
			expire := &raftlogv1.ExpireReports{Node: node.RaftID, Base: node.ReportBase}
			res, err := rp.leader.proposeIn(ctx, l.term,
				&raftlogv1.Command{Op: &raftlogv1.Command_ExpireReports{ExpireReports: expire}})
			if err != nil {
				return err
			}
			if res.Code == raftfsm.OK {
				rp.log.Info("reports expired", "node", node.NodeID, "silent_for", time.Since(since))
			}
			break // The commit may have taken so long that the other nodes' renewals must be read again.
		}
	}
}
