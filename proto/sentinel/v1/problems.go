package sentinelv1

// PendingRepair returns the text of the problem that the queried node is diverged, damaged or a clone, or ""
// if it is none of these. Such a node rejects reads with ERROR_REASON_LOADING, which does not give the cause.
func PendingRepair(s *GetStatusResponse) string {
	needsRepair := s.GetDiverged() || s.GetDamaged()
	for _, p := range s.GetProblemDetails() {
		if p.GetNode() != s.GetNodeId() {
			continue
		}
		switch p.GetCode() {
		case "node_cloned":
			return p.GetText()
		case "node_diverged", "node_damaged", "node_not_repaired":
			if needsRepair {
				return p.GetText()
			}
		}
	}
	if needsRepair {
		return "node " + s.GetNodeId() + " is diverged or damaged" // The list of problems is truncated.
	}
	return ""
}
