package status

import (
	"cmp"
	"slices"

	"github.com/raftsentinel/raftsentinel/doctor"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxProblems limits the number of problems, and the number of warnings, in a status.
const maxProblems = 50

// setHealth derives the fields healthy, problems, problem_details and warnings from the findings.
// The leader fields of out must already be set.
func setHealth(out *sentinelv1.GetStatusResponse, st *raftfsm.State, list *doctor.List) {
	var problems []*sentinelv1.Problem
	var warnings []string
	for _, f := range doctor.WithoutIntegrityDuplicates(list.HealthFindings()) {
		if code, unhealthy := f.ProblemCode(); unhealthy {
			problems = append(problems, &sentinelv1.Problem{
				Code: code, Master: f.Subject.Master, Node: f.Subject.Node, Text: f.Text,
				Settling: f.Settling && hasRecentLeader(out),
			})
		}
		if f.IsFailoverWarning() && len(warnings) < maxProblems {
			warnings = append(warnings, f.Text)
		}
	}
	out.Healthy, out.Warnings = len(problems) == 0, warnings
	out.ProblemDetails, out.Problems = mostUrgent(st, problems), nil
	for _, p := range out.GetProblemDetails() {
		out.Problems = append(out.Problems, p.GetText())
	}
}

// hasRecentLeader reports whether a node has a leader, or had one so recently that an election may
// still be in progress. Without a leader, no problem resolves automatically.
func hasRecentLeader(s *sentinelv1.GetStatusResponse) bool {
	return s.GetLeaderRaftId() != "" || s.GetAgeMs() >= 0 && s.GetAgeMs() < doctor.StaleContact.Milliseconds()
}

// urgency orders problems, so that a thousand paused masters cannot hide a master that is down.
type urgency int

const (
	// outage means that clients cannot write, or lose their writes.
	outage urgency = iota
	needsOperator
	// expected means that the problem resolves automatically, or that an operator requested it.
	expected
)

var outageCodes = []string{"master_down", "master_sdown", "failover_stuck", "held"}

func urgencyOf(st *raftfsm.State, p *sentinelv1.Problem) urgency {
	m, known := st.Master(p.GetMaster())
	switch {
	case slices.Contains(outageCodes, p.GetCode()):
		return outage
	case p.GetSettling(), p.GetCode() == "failover_blocked" && known && m.Pause != nil:
		return expected
	}
	return needsOperator
}

// mostUrgent sorts the problems, and returns the first maxProblems without duplicates. An outage is
// reported only once per master, even if the nodes describe it differently.
func mostUrgent(st *raftfsm.State, problems []*sentinelv1.Problem) (kept []*sentinelv1.Problem) {
	slices.SortStableFunc(problems, func(a, b *sentinelv1.Problem) int {
		return cmp.Compare(urgencyOf(st, a), urgencyOf(st, b))
	})
	for _, p := range problems {
		if len(kept) == maxProblems {
			break
		}
		level := urgencyOf(st, p)
		isDuplicate := slices.ContainsFunc(kept, func(other *sentinelv1.Problem) bool {
			sameOutage := level == outage && other.GetCode() == p.GetCode() && other.GetMaster() == p.GetMaster()
			return sameOutage || other.GetText() == p.GetText() && urgencyOf(st, other) == level
		})
		if !isDuplicate {
			kept = append(kept, p)
		}
	}
	return kept
}
