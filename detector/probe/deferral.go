package probe

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

const (
	// maxProbeDeferral limits how long a mass failure postpones a probe.
	maxProbeDeferral = 3 * time.Second
	// maxQueueDelay limits how long a probe waits in the routine queue, including a deferral.
	maxQueueDelay = 7500 * time.Millisecond
	// maxQueuedInfoAge ends that wait before load balancer checks reject the last reading, after 20 s.
	maxQueuedInfoAge = 19 * time.Second
)

// isRoutine reports whether the next probe may wait for more urgent work, because the instance is
// responsive and no decision depends on it. The caller holds mu.
func (pr *prober) isRoutine(now time.Time) bool {
	_, silent := pr.track.SilenceSince()
	if silent || pr.plan.failoverLikely || pr.failoverMayBeNear(now) || pr.isLoadingMaster() ||
		pr.symptoms.Unconfirmed() {
		return false
	}
	return pr.info != nil && pr.nextInfoAfter(now) >= InfoEvery // Decisions rely on the frequent readings.
}

// routineDelay returns how long the probe that is due at the given time may wait in the routine queue. The result is
// not positive if the probe is urgent. The caller holds mu.
func (pr *prober) routineDelay(now, due time.Time) time.Duration {
	if !pr.isRoutine(now) {
		return 0
	}
	limit := queueDelayLimit(pr.f.budgetedPeriod(pr.plan), pr.plan.limits.DownAfter)
	return min(limit, pr.infoAt.Add(maxQueuedInfoAge).Sub(due)).Truncate(gridStep)
}

// deferral returns how long a mass failure postpones the routine probe that is due at the given time. The
// caller holds mu.
func (pr *prober) deferral(due time.Time) time.Duration {
	untilInfoExpires := pr.infoAt.Add(detector.MaxInfoAge).Sub(due).Truncate(gridStep)
	return min(probeDeferral(pr.f.budgetedPeriod(pr.plan), pr.plan.limits.DownAfter), untilInfoExpires)
}

// probeDeferral returns the longest delay of one probe that leaves a healthy instance looking
// responsive. The brake distrusts an instance after two periods without a reply.
func probeDeferral(period, downAfter time.Duration) time.Duration {
	longestGap := (period * 7 / 4).Truncate(gridStep)
	return max(0, min(longestGap-roundUpToGrid(period), queueDelayLimit(period, downAfter), maxProbeDeferral))
}

// queueDelayLimit returns how long a probe may wait in the routine queue. The leader prepares a failover
// after half of down-after without a reply.
func queueDelayLimit(period, downAfter time.Duration) time.Duration {
	return max(0, min(downAfter*45/100-roundUpToGrid(period), maxQueueDelay))
}
