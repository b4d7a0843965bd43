package status

import (
	"cmp"
	"slices"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/failover"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxProblems limits the number of problems, and the number of warnings, in a status.
const maxProblems = 50

// problemCodes has the released codes of problem_details that differ from the code of the finding.
var problemCodes = map[string]string{
	"clock_wrong":        "clock_differs",
	"node_not_probing":   "masters_unjudged",
	"quorum_unreachable": "quorum_impossible",
	"tls_refused":        "login_rejected",
	"min_replicas_unmet": "writes_refused",

	"quorum_unheard":          "failover_blocked",
	"no_promotable":           "failover_blocked",
	"replica_syncing":         "failover_blocked",
	"replication_down":        "failover_blocked",
	"sync_no_member":          "failover_blocked",
	"sync_strict_no_member":   "failover_blocked",
	"sync_master_restarted":   "failover_blocked",
	"sync_no_suitable_member": "failover_blocked",
}

// problemsOf converts the findings that make the cluster unhealthy to entries of problem_details.
// knowsLeader reports whether the node that made the findings knows of a leader.
func problemsOf(st *raftfsm.State, found []doctor.Finding, knowsLeader bool) (problems []*sentinelv1.Problem) {
	for _, f := range found {
		if !f.Unhealthy {
			continue
		}
		code := cmp.Or(problemCodes[f.Code], f.Code)
		switch m, known := st.Master(f.Subject.Master); {
		case code == "master_down" && known && !m.IsODown():
			code = "master_sdown"
		case code == "node_no_leader" && knowsLeader:
			code = "leader_unheard"
		}
		problems = append(problems, &sentinelv1.Problem{
			Code: code, Master: f.Subject.Master, Node: f.Subject.Node, Text: f.Text, Settling: f.Settling,
		})
	}
	return problems
}

// warningsOf returns the entries of the field warnings for a master: the faults that would not prevent its
// failover, and leave the cluster healthy.
func warningsOf(m *raftfsm.Master, ready *failover.Readiness) (warnings []string) {
	for _, b := range ready.Warnings {
		if b.Code != failover.BlockWritesRefused {
			warnings = append(warnings, "master "+m.Name+": "+b.Detail)
		}
	}
	return warnings
}

// setHealth sets the fields healthy, problems and problem_details. The leader fields of out must already be set.
func setHealth(out *sentinelv1.GetStatusResponse, st *raftfsm.State, problems []*sentinelv1.Problem) {
	for _, p := range problems {
		p.Settling = p.GetSettling() && hasRecentLeader(out)
	}
	out.Healthy = len(problems) == 0
	out.ProblemDetails, out.Problems = mostUrgent(st, withoutIntegrityDuplicates(problems)), nil
	for _, p := range out.GetProblemDetails() {
		out.Problems = append(out.Problems, p.GetText())
	}
}

// damageSymptoms are the problems that the leader reports about a damaged node.
var damageSymptoms = []string{"node_unheard", "node_lagging", "node_joining"}

// withoutIntegrityDuplicates removes the symptoms of damaged nodes, and all but the first report of a dispute.
func withoutIntegrityDuplicates(problems []*sentinelv1.Problem) []*sentinelv1.Problem {
	damaged := map[string]bool{}
	for _, p := range problems {
		if doctor.IsDamage(p.GetCode()) {
			damaged[p.GetNode()] = true
		}
	}
	disputes := 0
	return slices.DeleteFunc(problems, func(p *sentinelv1.Problem) bool {
		if p.GetCode() == "state_disputed" {
			disputes++
			return disputes > 1
		}
		return damaged[p.GetNode()] && slices.Contains(damageSymptoms, p.GetCode())
	})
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
