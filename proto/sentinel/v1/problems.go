package sentinelv1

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
