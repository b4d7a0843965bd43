package node

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// probeReportInterval is how often a node reports its probes to the leader, and probesRetry how often while they are incomplete or a report fails.
	probeReportInterval   = 5 * time.Second
	probeReportRetryDelay = 500 * time.Millisecond
	// probeReportTTL is for how long a report counts. A node that cannot send one cannot report a master down either.
	probeReportTTL = 3 * probeReportInterval
	// lastLevelWithoutProbeReports is the highest feature level of the versions that send no such report.
	lastLevelWithoutProbeReports = 4
	// maxUnjudged is the largest number that is named. Where there are more, the node has just started.
	maxUnjudged = 100
)

// Probes say of which masters a node would not notice the death.
type Probes struct {
	// Unjudged are the masters without an answer or a verdict, in name order.
	Unjudged []string
	// All is set where the node has no verdict on any, because it withholds them or its probes are stuck.
	All bool
}

// reportedProbes are the Probes that a node has reported in this leadership.
type reportedProbes struct {
	Probes
	at time.Time
}

func (l *leadership) recordProbes(node string, p Probes) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.probes[node] = reportedProbes{p, time.Now()}
}

// NotProbing returns, on the leader, the Raft ids of the other voters that would not notice the death of a master, whether they are heard or not;
// nil on any other node.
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
		if named || reported.All || time.Since(reported.at) > probeReportTTL && reportsProbes(s, v.ID) {
			out = append(out, v.ID)
		}
	}
	return out
}

// reportsProbes reports whether the version of a member sends these reports.
func reportsProbes(s *raftfsm.State, id string) bool {
	member, ok := s.Node(id)
	return ok && member.MaxLevel > lastLevelWithoutProbeReports
}

// reportProbes reports this node's probes to the leader, while there is one.
func (rp *reporter) reportProbes(ctx context.Context, r *raft.Raft) {
	if rp.o.Probes == nil {
		return
	}
	rp.client.reportToLeader(ctx, r, func(ctx context.Context, s *raftfsm.State, leader peerv1.PeerServiceClient) (time.Duration, error) {
		p := rp.o.Probes(s)
		if len(p.Unjudged) > maxUnjudged {
			p = Probes{All: true}
		}
		_, err := leader.TellProbes(ctx, &peerv1.TellProbesRequest{RaftId: string(rp.server.self), Unjudged: p.Unjudged, All: p.All})
		switch {
		case status.Code(err) == codes.Unimplemented: // an older version leads
			return probeReportInterval, nil
		case err != nil, p.All, len(p.Unjudged) > 0:
			return probeReportRetryDelay, err
		}
		return probeReportInterval, nil
	})
}
