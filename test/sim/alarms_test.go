package sim

import "fmt"

// hasCauseForRepair reports whether the simulation has given a node a reason to join again.
func (n *simNode) hasCauseForRepair() bool { return n.damaged || n.outdated || n.mayDiverge() }

// mayDiverge reports whether a loss of entries can have affected a node's log.
func (n *simNode) mayDiverge() bool { return n.wasAhead || n.w.losses.reusedTerm }

// inheritsRepair reports whether a node was restored from files that record an earlier repair.
func (n *simNode) inheritsRepair() bool { return n.image != nil && n.image.repaired }

// checkNoFalseAlarm checks that only nodes with lost entries report a divergence, that only damaged
// nodes report a damaged file, and that no node repairs itself without a cause. Damage must be detected
// before it changes a state. The check also records which nodes have repaired themselves.
func (w *harness) checkNoFalseAlarm() string {
	if w.expectsDivergence {
		return ""
	}
	for _, n := range w.alive() {
		in := w.checker.statuses[n].Integrity
		n.repaired = n.repaired || !in.RepairedAt.IsZero()
		switch {
		case in.Diverged && !n.mayDiverge():
			return fmt.Sprintf("%v reports that it has diverged", n)
		case len(in.Disputed) > 0 && w.losses.lost == nil:
			return fmt.Sprintf("%v reports that no state has a majority: %v", n, in.Disputed)
		case in.DamagedFile != "" && !n.damaged && !n.outdated:
			return fmt.Sprintf("%v reports damage to the intact file %s: %s", n, in.DamagedFile, in.Damage)
		case n.repaired && !n.hasCauseForRepair() && !n.inheritsRepair():
			return fmt.Sprintf("%v has repaired itself, but its files were intact", n)
		}
	}
	return ""
}
