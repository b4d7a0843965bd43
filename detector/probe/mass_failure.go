package probe

import (
	"context"
	"sync"
	"time"
)

// When many masters fail at once, the CPU limits how fast they are replaced. Routine work then
// yields to the failovers.
const (
	// A mass failure begins when massFailureSize masters have gone down within massFailureWindow. Its backlog
	// lasts while as many are waiting for a successor, and ends early if none of them is replaced within
	// massFailureWindow.
	massFailureSize   = 10
	massFailureWindow = 10 * time.Second
)

// downMasters tracks the masters that this node considers down, and that have not been replaced.
type downMasters struct {
	mu    sync.Mutex
	count int
	// latest holds the times of the latest failures, oldest first.
	latest [massFailureSize]time.Time
	// beganAt is when the last mass failure began, and replacedAt is when a master of its backlog was last replaced.
	beganAt, replacedAt time.Time
}

// add counts a master that has gone down. Masters that keep flapping begin only one mass failure.
func (d *downMasters) add(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	was := d.areMany(now)
	d.count++
	copy(d.latest[:], d.latest[1:])
	d.latest[massFailureSize-1] = now
	if !was && d.areMany(now) {
		d.beganAt = now
	}
}

// remove stops counting a master that has returned or has been replaced.
func (d *downMasters) remove(now time.Time, replaced bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if replaced && d.isBacklog(now) {
		d.replacedAt = now
	}
	d.count--
}

// areMany reports whether many masters have just gone down. The caller holds mu.
func (d *downMasters) areMany(now time.Time) bool {
	return d.count >= massFailureSize && now.Sub(d.latest[0]) < massFailureWindow
}

// progresses reports whether a master of the backlog has recently been replaced. The caller holds mu.
func (d *downMasters) progresses(now time.Time) bool {
	return now.Sub(d.replacedAt) < massFailureWindow
}

// isBacklog implements [Fleet.hasFailoverBacklog]. The caller holds mu.
func (d *downMasters) isBacklog(now time.Time) bool {
	return d.count >= massFailureSize && (now.Sub(d.beganAt) < massFailureWindow || d.progresses(now))
}

// InMassFailure reports whether many masters are being replaced, or have just been. The node is still busy after the
// last switch, because the failovers have follow-up work, and the postponed probes are due.
func (f *Fleet) InMassFailure() bool {
	f.downMasters.mu.Lock()
	defer f.downMasters.mu.Unlock()
	now := time.Now()
	return f.downMasters.isBacklog(now) || f.downMasters.progresses(now)
}

// hasFailoverBacklog reports whether many masters are waiting for their failovers, and those make progress.
func (f *Fleet) hasFailoverBacklog() bool {
	f.downMasters.mu.Lock()
	defer f.downMasters.mu.Unlock()
	return f.downMasters.isBacklog(time.Now())
}

// announceMassFailures calls [Options.OnMassFailure] until ctx is canceled. It does not share the goroutine of the
// routine probes, which may be busy for as long as the CPU is short.
func (f *Fleet) announceMassFailures(ctx context.Context) {
	announced := false
	f.onEveryGridStep(ctx, func() {
		if f.InMassFailure() != announced {
			announced = !announced
			f.opts.OnMassFailure(announced)
		}
	})
}

// setDownMaster sets whether this prober is counted in [Fleet.downMasters]. The caller holds mu.
func (pr *prober) setDownMaster(down bool) {
	switch {
	case down && !pr.countedDownMaster:
		pr.f.downMasters.add(time.Now())
	case !down && pr.countedDownMaster:
		pr.f.downMasters.remove(time.Now(), !pr.plan.isMaster)
	}
	pr.countedDownMaster = down
}
