package probe

import (
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// snapshot is what a watch publishes. The values that it points to are immutable.
type snapshot struct {
	obs detector.Observation
	// plan is the plan under which the down state was computed. infoPlan is the plan under which
	// the INFO was requested, or nil if there is no INFO.
	plan, infoPlan *plan
	inspection     *inspection
	syncedReplID   string
	startedSafely  bool
	stalledAtProbe time.Duration
}

// published holds the latest snapshot of a watch. It is updated in place, because a new snapshot for
// every probe would be most of an idle node's garbage.
//
// It has its own lock, because a watch reads other watches while it holds [watch.mu]. No further lock
// is taken under this one. A writer holds both locks, so either is enough for reading.
type published struct {
	mu sync.Mutex
	snapshot
}

// load returns a copy of the snapshot.
func (p *published) load() snapshot {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.snapshot
}

// check returns the result of a test of the snapshot, without copying it. test must take no lock.
func (p *published) check(test func(*snapshot) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return test(&p.snapshot)
}

// publish updates the snapshot, and wakes the reporters and the callers of [Fleet.Changed] if the
// change concerns them. It also logs a change of the down state. The caller holds mu.
func (w *watch) publish() {
	o := &w.published.obs
	stance, cause, connected, info := stanceOf(o), o.CurrentCause(), o.Connected, o.Info
	w.updateSnapshot()
	if w.ctx.Err() != nil { // The watch has been stopped, and [watch.cleanUp] corrects the counts.
		return
	}
	_, silent := w.track.SilenceSince()
	w.setUnreachable(o.Down || silent && w.dialAttempts > 1 || w.isLoadingMaster())
	w.setDownMaster(o.Down && w.plan.isMaster)
	voteChanged := stanceOf(o) != stance
	causeChanged := o.Down && o.CurrentCause() != cause
	if voteChanged || causeChanged && w.plan.group.Options.Synchronous() {
		w.f.voteReporter.mark(w.plan.group.Name)
		w.f.voteReporter.wake()
	}
	newInfo := o.Info != info
	if newInfo && w.published.mayDifferFromState() {
		w.f.factReporter.mark(w.plan.group.Name)
		w.f.factReporter.wake()
	}
	// If the master's writes depend on its replicas, it may have lost its connection to this one too.
	requiresReplicas := w.plan.group.Options.Fence || w.plan.group.Options.Synchronous()
	fenceAffected := requiresReplicas && o.Connected != connected
	if voteChanged || fenceAffected || newInfo && (w.infoAwaited || o.Info.Differs(info)) {
		w.f.notifyChange(w.plan.group.Name)
	}
	if o.Down != (stance == stanceDown) {
		w.logDownState(o)
	}
}

// updateSnapshot copies the state of the watch into its snapshot. The caller holds mu.
func (w *watch) updateSnapshot() {
	s := &w.published
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plan, s.infoPlan, s.inspection = w.plan, w.infoPlan, w.inspection
	s.syncedReplID, s.startedSafely = w.syncedReplID, w.startedSafely
	s.stalledAtProbe = w.stalledAtProbe

	o := &s.obs
	w.track.Describe(o)
	o.PingTime, o.PingStall, o.RoundTrip = w.pingTime, w.pingStall, w.roundTrips.Estimate()
	o.ProbePeriod = w.f.budgetedPeriod(w.plan)
	o.Info, o.InfoAt, o.RoleSince, o.Writes = w.info, w.infoAt, w.roleSince, w.writes
	o.FirstReading, o.Start, o.FullResync, o.LastMasterInfo = w.began, w.start, w.fullResync, w.lastMasterInfo
	o.Symptoms, o.PortlessClients, o.Profile = w.symptoms, w.portless, w.profiler.last
	o.TLSError, o.Fault, o.InfoFailed = w.tlsError, w.fault, w.infoFailed
	if o.Connected && o.LatestCause == raftfsm.CauseTimeout {
		o.Fault = "" // The instance hangs now, so an earlier error is out of date.
	}
	var known inspection
	if w.inspection != nil {
		known = *w.inspection
	}
	o.Denied, o.FormerLogin, o.SavesNothing = known.denied, known.formerLogin, known.savesNothing
	o.MemoryLimit, o.Modules = known.memoryLimit, known.modules
}

// logDownState logs that the instance has become SDOWN or has recovered. The caller holds mu.
func (w *watch) logDownState(o *detector.Observation) {
	if !o.Down {
		w.f.opts.Log.Info("instance is no longer subjectively down", "master", w.plan.group.Name, "instance",
			w.addr.String())
		return
	}
	w.f.opts.Log.Info("instance is subjectively down", "master", w.plan.group.Name, "instance", w.addr.String(),
		"cause", o.DownReason(), "silent_ms", time.Since(o.DownSince).Milliseconds())
}
