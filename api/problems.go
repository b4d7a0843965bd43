package api

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxProblems bounds the problems, and the warnings, of a status.
const maxProblems = 50

// problemList are the findings that keep a cluster from being healthy, in three ranks: masters that are down, what else needs a person, and what ends by itself or was ordered. Each rank has
// a bound of its own, so that a thousand paused masters hide none that is down.
type problemList struct {
	st        *raftfsm.State
	hasLeader bool // there is a leader, without whom nothing ends by itself
	ranks     [3][]*sentinelv1.Problem
}

// hasRecentLeader reports whether a node hears a leader, or has heard one so lately that the next may still be elected.
func hasRecentLeader(s *sentinelv1.GetStatusResponse) bool {
	return s.GetLeaderRaftId() != "" || s.GetAgeMs() >= 0 && s.GetAgeMs() < doctor.StaleContact.Milliseconds()
}

// outageCodes are the problems because of which clients cannot write, or lose what they write. They are told once for each master.
var outageCodes = []string{"master_down", "master_sdown", "failover_stuck", "held"}

// addFindings adds those of the findings that are such problems.
func (f *problemList) addFindings(found []doctor.Finding) {
	for _, x := range found {
		if x.Unhealthy != "" {
			f.add(&sentinelv1.Problem{Code: x.Unhealthy, Master: x.Subject.Master, Node: x.Subject.Node, Text: x.Text, Settling: x.Settling})
		}
	}
}

// add adds what is not among them yet.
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

// writeTo puts them into a status.
func (f *problemList) writeTo(out *sentinelv1.GetStatusResponse) {
	all := slices.Concat(f.ranks[:]...)
	all = all[:min(len(all), maxProblems)]
	out.ProblemDetails, out.Problems, out.Healthy = all, nil, len(all) == 0
	for _, x := range all {
		out.Problems = append(out.Problems, x.GetText())
	}
}
