package node

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// probeReportInterval is how often a node reports its probe status to the leader.
	// probeReportRetryDelay applies instead while probes are incomplete or reporting fails.
	probeReportInterval   = 5 * time.Second
	probeReportRetryDelay = 500 * time.Millisecond
	// probeReportTTL is how long a probe report stays valid. A node that cannot send one could not
	// report a master as down either.
	probeReportTTL = 3 * probeReportInterval
	// maxUnjudged is the largest number of masters that a report lists by name. A node with more
	// has just started, and reports All instead.
	maxUnjudged = 100
)

// Probes lists the masters whose failure a node would not detect.
type Probes struct {
	// Unjudged names the masters for which the node has neither a response nor a verdict yet, in
	// sorted order.
	Unjudged []string
	// All is set if the node has no verdict on any master, because it withholds its verdicts or its
	// probes are stuck.
	All bool
}

// reportedProbes is a node's latest probe report in this leadership.
type reportedProbes struct {
	Probes
	at time.Time
}

// recordProbes stores which masters the node with the given Raft ID cannot detect a failure of, for
// [Node.NotProbing]. It replaces that node's previous report and records the current time.
func (l *leadership) recordProbes(node string, p Probes) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.probes[node] = reportedProbes{p, time.Now()}
}

// NotProbing returns the Raft IDs of the other voters that would not detect a failure of the named
// master, whether or not they are reachable. That includes voters whose probe report is overdue. It
// returns nil unless this node is the leader.
func (n *Node) NotProbing(master string) []string {
	l := n.leader.slot.get()
	if l == nil {
		return nil
	}
	var out []string
	s := n.State()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, v := range s.Servers() {
		if !v.Voter || v.ID == string(n.server.self) {
			continue
		}
		reported, ok := l.probes[v.ID]
		if !ok {
			reported.at = l.since
		}
		_, named := slices.BinarySearch(reported.Unjudged, master)
		if named || reported.All || time.Since(reported.at) > probeReportTTL {
			out = append(out, v.ID)
		}
	}
	return out
}

// reportProbes periodically sends this node's probe status to the leader, until ctx is done. It
// returns immediately if Options.Probes is nil.
func (rp *reporter) reportProbes(ctx context.Context, r *raft.Raft) {
	if rp.o.Probes == nil {
		return
	}
	rp.client.reportToLeader(ctx,
		r, func(ctx context.Context, s *raftfsm.State, leader peerv1.PeerServiceClient) (time.Duration, error) {
			p := rp.o.Probes(s)
			if len(p.Unjudged) > maxUnjudged {
				p = Probes{All: true}
			}
			_, err := leader.TellProbes(ctx,
				&peerv1.TellProbesRequest{RaftId: string(rp.server.self), Unjudged: p.Unjudged, All: p.All})
			if err != nil || p.All || len(p.Unjudged) > 0 {
				return probeReportRetryDelay, err
			}
			return probeReportInterval, nil
		})
}
