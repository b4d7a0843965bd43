package probe

import (
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// snapshot is what a prober publishes. The values that it points to are immutable.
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

// published holds the latest snapshot of a prober. It is updated in place, because a new snapshot for
// every probe would be most of an idle node's garbage.
//
// It has its own lock, because a prober reads other probers while it holds [prober.mu]. No further lock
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
func (pr *prober) publish() {
	o := &pr.published.obs
	stance, cause, connected, info := stanceOf(o), o.CurrentCause(), o.Connected, o.Info
	pr.updateSnapshot()
	if pr.ctx.Err() != nil { // The prober has been stopped, and [prober.cleanUp] corrects the counts.
		return
	}
	_, silent := pr.track.SilenceSince()
	pr.setUnreachable(o.Down || silent && pr.dialAttempts > 1 || pr.isLoadingMaster())
	pr.setDownMaster(o.Down && pr.plan.isMaster)
	voteChanged := stanceOf(o) != stance
	causeChanged := o.Down && o.CurrentCause() != cause
	if voteChanged || causeChanged && pr.plan.group.Options.Synchronous() {
		pr.f.voteReporter.mark(pr.plan.group.Name)
		pr.f.voteReporter.wake()
	}
	newInfo := o.Info != info
	if newInfo && pr.published.mayDifferFromState() {
		pr.f.factReporter.mark(pr.plan.group.Name)
		pr.f.factReporter.wake()
	}
	// If the master's writes depend on its replicas, it may have lost its connection to this one too.
	requiresReplicas := pr.plan.group.Options.Fence || pr.plan.group.Options.Synchronous()
	fenceAffected := requiresReplicas && o.Connected != connected
	if voteChanged || fenceAffected || newInfo && (pr.infoAwaited || o.Info.Differs(info)) {
		pr.f.notifyChange(pr.plan.group.Name)
	}
	if o.Down != (stance == stanceDown) {
		pr.logDownState(o)
	}
}

// updateSnapshot copies the state of the prober into its snapshot. The caller holds mu.
func (pr *prober) updateSnapshot() {
	s := &pr.published
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plan, s.infoPlan, s.inspection = pr.plan, pr.infoPlan, pr.inspection
	s.syncedReplID, s.startedSafely = pr.syncedReplID, pr.startedSafely
	s.stalledAtProbe = pr.stalledAtProbe

	o := &s.obs
	pr.track.Describe(o)
	o.PingTime, o.PingStall, o.RoundTrip = pr.pingTime, pr.pingStall, pr.roundTrips.Estimate()
	o.ProbePeriod = pr.f.budgetedPeriod(pr.plan)
	o.Info, o.InfoAt, o.RoleSince, o.Writes = pr.info, pr.infoAt, pr.roleSince, pr.writes
	o.FirstReading, o.Start, o.FullResync, o.LastMasterInfo = pr.began, pr.start, pr.fullResync, pr.lastMasterInfo
	o.Symptoms, o.PortlessClients, o.Profile = pr.symptoms, pr.portless, pr.profiler.last
	o.Stalls, o.KeyLosses, o.ConnCheck = pr.stalls, pr.keyLosses, pr.connCheck
	o.TLSError, o.Fault, o.InfoFailed = pr.tlsError, pr.fault, pr.infoFailed
	if o.Connected && o.LatestCause == raftfsm.CauseTimeout {
		o.Fault = "" // The instance hangs now, so an earlier error is out of date.
	}
	var known inspection
	if pr.inspection != nil {
		known = *pr.inspection
	}
	o.Denied, o.FormerLogin, o.SavesNothing = known.denied, known.formerLogin, known.savesNothing
	o.MemoryLimit, o.Modules, o.SettingsPending = known.memoryLimit, known.modules, pr.inspection == nil
}

// logDownState logs that the instance has become SDOWN or has recovered. The caller holds mu.
func (pr *prober) logDownState(o *detector.Observation) {
	if !o.Down {
		pr.f.opts.Log.Info("instance is no longer subjectively down", "master", pr.plan.group.Name, "instance",
			pr.addr.String())
		return
	}
	pr.f.opts.Log.Info("instance is subjectively down", "master", pr.plan.group.Name, "instance", pr.addr.String(),
		"cause", o.DownReason(), "silent_ms", time.Since(o.DownSince).Milliseconds())
}
