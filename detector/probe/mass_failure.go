package probe

import (
	"sync"
	"time"
)

// When many masters fail at once, the CPU limits how fast they are replaced. Routine work then
// yields to the failovers.
const (
	// A mass failure begins when massFailureSize masters have gone down within massFailureWindow. It lasts while
	// as many are waiting for a successor, and ends early if none of them is replaced within massFailureWindow.
	massFailureSize   = 10
	massFailureWindow = 10 * time.Second
)

// downMasters tracks the masters that this node considers down, and that have not been replaced.
type downMasters struct {
	mu    sync.Mutex
	count int
	// latest holds the times of the latest failures, oldest first.
	latest [massFailureSize]time.Time
	// progressAt is when the last mass failure began, or when a master was last replaced during it.
	progressAt time.Time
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
		d.progressAt = now
	}
}

// remove stops counting a master that has returned or has been replaced.
func (d *downMasters) remove(now time.Time, replaced bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if replaced && d.isBacklog(now) {
		d.progressAt = now
	}
	d.count--
}

// areMany reports whether many masters have just gone down. The caller holds mu.
func (d *downMasters) areMany(now time.Time) bool {
	return d.count >= massFailureSize && now.Sub(d.latest[0]) < massFailureWindow
}

// isBacklog implements [Fleet.InMassFailure]. The caller holds mu.
func (d *downMasters) isBacklog(now time.Time) bool {
	return d.count >= massFailureSize && now.Sub(d.progressAt) < massFailureWindow
}

// InMassFailure reports whether many masters are waiting for their failovers, and those make progress.
func (f *Fleet) InMassFailure() bool {
	f.downMasters.mu.Lock()
	defer f.downMasters.mu.Unlock()
	return f.downMasters.isBacklog(time.Now())
}

// setDownMaster sets whether this watch is counted in [Fleet.downMasters]. The caller holds mu.
func (w *watch) setDownMaster(down bool) {
	switch {
	case down && !w.countedDownMaster:
		w.f.downMasters.add(time.Now())
	case !down && w.countedDownMaster:
		w.f.downMasters.remove(time.Now(), !w.plan.isMaster)
	}
	w.countedDownMaster = down
}
