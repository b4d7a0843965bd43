package detector

import "time"

// Census summarizes which instances this node can reach at one moment, across all groups.
type Census struct {
	// Masters is the number of monitored masters. Silent is the number of masters that this node
	// considers down or that have not responded recently.
	Masters, Silent int
	// Reached is true if an instance that is not down has responded recently, and its reply shows
	// that this node's own route to the unresponsive masters works. It needs to be computed only if
	// [Brake.NeedsReachability] returns true.
	Reached bool
}

// brakeMinMasters is the minimum number of unresponsive masters that engages the brake. With fewer
// masters, half of them may well run on one failed machine.
const brakeMinMasters = 10

// brakeReleaseDelay is how long instances must be reachable again before the brake is released.
// After a partition, connections do not all recover at the same moment.
const brakeReleaseDelay = 2 * time.Second

// Brake suspends a node's down votes when the node itself is probably partitioned: too many masters
// are unresponsive, and no other instance responds either. The failure of a rack with most of the
// masters does not engage the brake, because their replicas in other racks still respond. The zero
// value is a released brake.
type Brake struct {
	engaged        bool
	reachableSince time.Time // This is when instances became reachable again, or zero while none is.
}

// Update updates the brake and reports whether the node must withhold new down votes. The brake
// engages if at least brakeMinMasters masters, and more than percent of all masters, are
// unresponsive and c.Reached is false; a percent of 0 disables it. The caller must keep calling
// this method while votes are withheld, because the brake is released only after instances have
// been reachable for brakeReleaseDelay.
func (b *Brake) Update(now time.Time, c Census, percent int) bool {
	tooMany := c.exceedsThreshold(percent)
	switch {
	case !b.engaged:
		b.engaged = tooMany && !c.Reached
	case !tooMany && !c.Reached, percent == 0:
		// The masters were removed, or an operator disabled the brake.
		b.Release()
	case !c.Reached:
		b.reachableSince = time.Time{}
	case b.reachableSince.IsZero():
		b.reachableSince = now
	case now.Sub(b.reachableSince) >= brakeReleaseDelay:
		b.Release()
	}
	return b.engaged
}

// NeedsReachability reports whether the result of [Brake.Update] depends on [Census.Reached]. It
// does not if the brake is released and few masters are unresponsive.
func (b *Brake) NeedsReachability(c Census, percent int) bool {
	return b.engaged || c.exceedsThreshold(percent)
}

// exceedsThreshold reports whether enough masters are unresponsive to engage the brake.
func (c Census) exceedsThreshold(percent int) bool {
	return percent > 0 && c.Silent >= brakeMinMasters && 100*c.Silent > percent*c.Masters
}

// Release resets the brake. The caller uses it when there are no votes to withhold.
func (b *Brake) Release() { *b = Brake{} }
