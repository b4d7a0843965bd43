package api

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// mostProblems bounds the problems, and the warnings, of a status.
const mostProblems = 50

// problems are the findings that keep a cluster from being healthy, in three ranks: masters that are down, what else needs a person, and what ends by itself or was ordered. Each rank has
// a bound of its own, so that a thousand paused masters hide none that is down.
type problems struct {
	st    *raftfsm.State
	led   bool // there is a leader, without whom nothing ends by itself
	ranks [3][]*sentinelv1.Problem
}

// isLed reports whether a node hears a leader, or has heard one so lately that the next may still be elected.
func isLed(s *sentinelv1.GetStatusResponse) bool {
	return s.GetLeaderRaftId() != "" || s.GetAgeMs() >= 0 && s.GetAgeMs() < doctor.StaleContact.Milliseconds()
}

// outages are the problems because of which clients cannot write, or lose what they write. They are told once for each master.
var outages = []string{"master_down", "master_sdown", "failover_stuck", "held"}

// addFindings adds those of the findings that are such problems.
func (f *problems) addFindings(found []doctor.Finding) {
	for _, x := range found {
		if x.Unhealthy != "" {
			f.add(&sentinelv1.Problem{Code: x.Unhealthy, Master: x.Subject.Master, Node: x.Subject.Node, Text: x.Text, Settling: x.Settling})
		}
	}
}

// add adds what is not among them yet.
func (f *problems) add(more ...*sentinelv1.Problem) {
	for _, x := range more {
		x.Settling = x.GetSettling() && f.led
		outage, rank := slices.Contains(outages, x.GetCode()), 1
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
		if !known && len(f.ranks[rank]) < mostProblems {
			f.ranks[rank] = append(f.ranks[rank], x)
		}
	}
}

// report puts them into a status.
func (f *problems) report(out *sentinelv1.GetStatusResponse) {
	all := slices.Concat(f.ranks[:]...)
	all = all[:min(len(all), mostProblems)]
	out.ProblemDetails, out.Problems, out.Healthy = all, nil, len(all) == 0
	for _, x := range all {
		out.Problems = append(out.Problems, x.GetText())
	}
}
