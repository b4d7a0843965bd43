package doctor

// problemCodes maps the code of each finding that makes the cluster unhealthy to its code in a
// status's problem_details. Both sets of codes are released. An unhealthy cluster is one in which
// it is not safe to stop the next node.
var problemCodes = map[string]string{
	"node_removed":      "node_removed",
	"node_no_cluster":   "node_no_cluster",
	"node_loading":      "node_loading",
	"node_no_leader":    "node_no_leader",
	"node_awaited":      "node_awaited",
	"foreign_node":      "foreign_node",
	"node_unheard":      "node_unheard",
	"node_joining":      "node_joining",
	"node_lagging":      "node_lagging",
	"clock_wrong":       "clock_differs",
	"node_not_probing":  "masters_unjudged",
	"verdicts_withheld": "verdicts_withheld",
	"leader_unanswered": "leader_unanswered",
	"node_unregistered": "node_unregistered",
	"node_silent":       "node_silent",
	"node_diverged":     "node_diverged",
	"node_damaged":      "node_damaged",
	"node_not_repaired": "node_not_repaired",
	"state_disputed":    "state_disputed",

	"feature_level_blocked": "feature_level_blocked",

	"master_unseen":      "master_unseen",
	"master_silent":      "master_silent",
	"master_down":        "master_down",
	"held":               "held",
	"quorum_unreachable": "quorum_impossible",
	"address_conflict":   "address_conflict",
	"login_rejected":     "login_rejected",
	"tls_refused":        "login_rejected",
	"min_replicas_unmet": "writes_refused",
	"failover_open":      "failover_open",
	"failover_stuck":     "failover_stuck",

	"failover_blocked":        "failover_blocked",
	"quorum_unheard":          "failover_blocked",
	"no_promotable":           "failover_blocked",
	"replica_syncing":         "failover_blocked",
	"replication_down":        "failover_blocked",
	"sync_no_member":          "failover_blocked",
	"sync_strict_no_member":   "failover_blocked",
	"sync_master_restarted":   "failover_blocked",
	"sync_no_suitable_member": "failover_blocked",
}

// Exception marks a finding whose code alone does not determine how it appears in a status.
// DESIGN.md explains why each exception is needed.
type Exception uint8

const (
	// NoException means that the finding is listed, and that its code determines its effect on health.
	NoException Exception = iota
	// VerdictOnly means that the finding is listed, but has no effect on health.
	VerdictOnly
	// ProblemOnly means that the finding is not listed, but makes the cluster unhealthy. Its Code is
	// the code for problem_details.
	ProblemOnly
	// WarningOnly means that the finding is not listed, but its text is among a status's warnings.
	WarningOnly
	// subjectivelyDown marks a master_down finding if the votes do not reach the quorum.
	subjectivelyDown
	// leaderKnown marks a node_no_leader finding if the node knows a leader, but has lost contact.
	leaderKnown
	// stillOpen marks a failover_stuck finding that replaces failover_open.
	stillOpen
)

// ProblemCode returns the finding's code in a status's problem_details, and whether the finding
// makes the cluster unhealthy.
func (f *Finding) ProblemCode() (code string, unhealthy bool) {
	switch f.Exception {
	case NoException:
		code, unhealthy = problemCodes[f.Code]
	case ProblemOnly:
		return f.Code, true
	case subjectivelyDown:
		return "master_sdown", true
	case leaderKnown:
		return "leader_unheard", true
	case stillOpen:
		return "failover_open", true
	case VerdictOnly, WarningOnly:
	}
	return code, unhealthy
}

// IsFailoverWarning reports whether the finding's text is among a status's warnings, which describe
// the faults that would not prevent a failover.
func (f *Finding) IsFailoverWarning() bool {
	return f.Exception == WarningOnly || f.Exception == NoException && warningCodes[f.Code]
}

// IsListed reports whether a [List] shows the finding.
func (f *Finding) IsListed() bool {
	return f.Severity != 0 && f.Exception != ProblemOnly && f.Exception != WarningOnly
}

func (f *Finding) makesUnhealthy() bool {
	_, unhealthy := f.ProblemCode()
	return unhealthy
}
