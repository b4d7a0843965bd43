package api

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxProblems limits the number of problems, and the number of warnings, in a status.
const maxProblems = 50

// problemList collects the problems that make a cluster unhealthy, in three ranks: outages, other
// problems that need an operator, and problems that resolve automatically or were requested. Each
// rank has its own limit, so a thousand paused masters cannot hide a master that is down.
type problemList struct {
	st        *raftfsm.State
	hasLeader bool // Without a leader, no problem resolves automatically.
	ranks     [3][]*sentinelv1.Problem
}

// hasRecentLeader reports whether a node has a leader, or had one so recently that an election may
// still be in progress.
func hasRecentLeader(s *sentinelv1.GetStatusResponse) bool {
	return s.GetLeaderRaftId() != "" || s.GetAgeMs() >= 0 && s.GetAgeMs() < doctor.StaleContact.Milliseconds()
}

// outageCodes lists the problems that prevent clients from writing or that lose their writes. Each
// is reported only once per master.
var outageCodes = []string{"master_down", "master_sdown", "failover_stuck", "held"}

// addFindings adds the findings that make the cluster unhealthy.
func (f *problemList) addFindings(found []doctor.Finding) {
	for _, x := range found {
		if x.Unhealthy != "" {
			f.add(&sentinelv1.Problem{
				Code: x.Unhealthy, Master: x.Subject.Master, Node: x.Subject.Node, Text: x.Text, Settling: x.Settling,
			})
		}
	}
}

// add files each problem by urgency: an outage, a problem that needs an operator, or one that
// resolves automatically or was requested. It skips duplicates, and problems whose rank is full.
// Without a leader, it clears Settling in the problems that it is passed.
func (f *problemList) add(more ...*sentinelv1.Problem) {
	for _, x := range more {
		x.Settling = x.GetSettling() && f.hasLeader
		outage, rank := slices.Contains(outageCodes, x.GetCode()), 1
		m, _ := f.st.Master(x.GetMaster())
		switch {
		case outage:
			rank = 0
		case x.GetSettling(), x.GetCode() == "failover_blocked" && m != nil && m.Pause != nil:
			rank = 2
		}
		known := slices.ContainsFunc(f.ranks[rank], func(y *sentinelv1.Problem) bool {
			return y.GetText() == x.GetText() || outage && y.GetCode() == x.GetCode() && y.GetMaster() == x.GetMaster()
		})
		if !known && len(f.ranks[rank]) < maxProblems {
			f.ranks[rank] = append(f.ranks[rank], x)
		}
	}
}

// writeTo stores the first maxProblems problems in a status, and marks the status as healthy if
// there are none.
func (f *problemList) writeTo(out *sentinelv1.GetStatusResponse) {
	all := slices.Concat(f.ranks[:]...)
	all = all[:min(len(all), maxProblems)]
	out.ProblemDetails, out.Problems, out.Healthy = all, nil, len(all) == 0
	for _, x := range all {
		out.Problems = append(out.Problems, x.GetText())
	}
}
