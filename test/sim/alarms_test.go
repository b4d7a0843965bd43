package sim

import "fmt"

// checkNoFalseAlarm checks that no node reports a divergence, and that only damaged nodes report a
// damaged file or a repair. A flipped bit must be detected before it changes a state. The check also
// records which nodes have repaired themselves.
func (w *harness) checkNoFalseAlarm() string {
	if w.expectsDivergence {
		return ""
	}
	for _, n := range w.alive() {
		in := w.checker.statuses[n].Integrity
		n.repaired = n.repaired || !in.RepairedAt.IsZero()
		switch {
		case in.Diverged:
			return fmt.Sprintf("%v reports that it has diverged", n)
		case len(in.Disputed) > 0:
			return fmt.Sprintf("%v reports that no state has a majority: %v", n, in.Disputed)
		case in.DamagedFile != "" && !n.damaged:
			return fmt.Sprintf("%v reports damage to the intact file %s: %s", n, in.DamagedFile, in.Damage)
		case n.repaired && !n.damaged:
			return fmt.Sprintf("%v has repaired itself, but its files were intact", n)
		}
	}
	return ""
}
