package sentinelv1

import "strconv"

// ProblemsOf returns the problems in a status response. Nodes running v0.8.0 or older report only
// text, so their problems have no other field set.
func ProblemsOf(s *GetStatusResponse) []*Problem {
	if len(s.GetProblemDetails()) > 0 {
		return s.GetProblemDetails()
	}
	var out []*Problem
	for _, text := range s.GetProblems() {
		out = append(out, &Problem{Text: text})
	}
	return out
}

// VerdictOf returns the verdict in a status response. For nodes running v0.10.0 or older, it builds
// one from the problems and warnings.
func VerdictOf(s *GetStatusResponse) *Verdict {
	if s.GetVerdict() != nil || s == nil {
		return s.GetVerdict()
	}
	v := &Verdict{}
	for _, p := range ProblemsOf(s) {
		v.Findings = append(v.Findings, &Finding{
			Severity: Severity_SEVERITY_PROBLEM, Code: p.GetCode(), Master: p.GetMaster(), NodeId: p.GetNode(),
			What: p.GetText(), Text: p.GetText(),
			Settling: p.GetSettling(),
		})
		v.Problems++
		if !p.GetSettling() {
			v.NeedOperator++
		}
	}
	for _, text := range s.GetWarnings() {
		v.Findings = append(v.Findings, &Finding{Severity: Severity_SEVERITY_WARNING, What: text, Text: text})
		v.Warnings++
	}
	v.Headline = "Problems reported by this node (which runs an older version): " + strconv.Itoa(int(v.GetProblems()))
	return v
}

// PendingRepair returns the text of the problem that the queried node is diverged or damaged, or ""
// if it is neither. Such a node rejects reads with ERROR_REASON_LOADING, which does not give the cause.
func PendingRepair(s *GetStatusResponse) string {
	if !s.GetDiverged() && !s.GetDamaged() {
		return ""
	}
	for _, p := range s.GetProblemDetails() {
		switch p.GetCode() {
		case "node_diverged", "node_damaged", "node_not_repaired":
			if p.GetNode() == s.GetNodeId() {
				return p.GetText()
			}
		}
	}
	return "node " + s.GetNodeId() + " is diverged or damaged" // The list of problems is truncated.
}
