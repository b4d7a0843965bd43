package probe

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

// maxProbeDeferral limits how much later a hang is detected if its probe is deferred.
const maxProbeDeferral = 3 * time.Second

// deferral returns how long the probe that is due at the given time may wait for more urgent work.
// The result is positive only for a routine probe of a responsive instance. The caller holds mu.
func (w *watch) deferral(now, due time.Time) time.Duration {
	_, silent := w.track.SilenceSince()
	if silent || w.plan.failoverLikely || w.failoverMayBeNear(now) || w.isLoadingMaster() || w.symptoms.Unconfirmed() {
		return 0
	}
	if w.info == nil || w.nextInfoAfter(now) < InfoEvery { // Decisions rely on the frequent readings.
		return 0
	}
	untilInfoExpires := max(0, w.infoAt.Add(detector.MaxInfoAge).Sub(due))
	return min(probeDeferral(w.f.budgetedPeriod(w.plan), w.plan.limits.DownAfter), untilInfoExpires)
}

// probeDeferral returns the longest delay of one probe that leaves a healthy instance looking
// responsive. The brake distrusts an instance after two periods without a reply.
func probeDeferral(period, downAfter time.Duration) time.Duration {
	if period < gridStep { // The probes are due between the steps at which the routine queue is served.
		return 0
	}
	longestGap := min(period*7/4, maxProbeGap(downAfter))
	return max(0, min(longestGap-roundUpToGrid(period), maxProbeDeferral))
}

// maxProbeGap returns the longest time between two probes, including all delays. The leader prepares a
// failover after half of down-after without a reply.
func maxProbeGap(downAfter time.Duration) time.Duration { return downAfter * 45 / 100 }
