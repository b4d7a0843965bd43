package probe

import (
	"sync/atomic"
	"time"
)

// When many masters fail at once, the CPU limits how fast they are replaced. Routine work then
// yields to the failovers.
const (
	// massFailureSize is the number of masters that must be down at the same time.
	massFailureSize = 10
	// massFailureLimit is how long after the latest failure work yields, because some masters may
	// have no replica that can take over.
	massFailureLimit = 10 * time.Second
	// maxProbeDeferral keeps readings within the age that [InfoEvery] promises.
	maxProbeDeferral = 3 * time.Second
)

// downMasters counts the masters that this node considers down, and that have not been replaced.
type downMasters struct {
	count atomic.Int64
	// latestAt is when the count last rose, or nil.
	latestAt atomic.Pointer[time.Time]
}

// InMassFailure reports whether many masters have just failed and are waiting for their failovers.
func (f *Fleet) InMassFailure() bool {
	d := &f.downMasters
	return d.count.Load() >= massFailureSize && time.Since(*d.latestAt.Load()) < massFailureLimit
}

// setDownMaster sets whether this watch is counted in [Fleet.downMasters]. The caller holds mu.
func (w *watch) setDownMaster(down bool) {
	d := &w.f.downMasters
	switch {
	case down && !w.countedDownMaster:
		began := !w.f.InMassFailure()
		d.latestAt.Store(new(time.Now()))
		if d.count.Add(1) >= massFailureSize && began && w.f.opts.OnMassFailure != nil {
			w.f.opts.OnMassFailure()
		}
	case !down && w.countedDownMaster:
		d.count.Add(-1)
	}
	w.countedDownMaster = down
}

// deferral returns how long the probe that is due now should wait for the failovers of other groups.
// Only a routine probe of a responsive instance waits. The caller holds mu.
func (w *watch) deferral(now time.Time) time.Duration {
	if !w.f.InMassFailure() {
		return 0
	}
	_, silent := w.track.SilenceSince()
	if silent || w.plan.failoverLikely || w.failoverMayBeNear(now) || w.isLoadingMaster() || w.symptoms.Unconfirmed() {
		return 0
	}
	return probeDeferral(w.period(), w.plan.limits.DownAfter)
}

// probeDeferral returns the longest delay of one probe that leaves a healthy instance looking
// responsive. The brake distrusts an instance after two periods without a reply, and the leader
// prepares a failover after half of down-after.
func probeDeferral(period, downAfter time.Duration) time.Duration {
	return max(0, min(period*3/4, downAfter*45/100-period, maxProbeDeferral))
}
