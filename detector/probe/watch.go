package probe

import (
	"context"
	"errors"
	"hash/maphash"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// watch probes one instance. [watch.run] connects and then loops over three steps:
//   - [watch.probe] sends a probe and waits for the reply.
//   - [watch.idle] waits until the next probe is due.
//   - [watch.serveLoan] lends the connection to a caller that cannot open its own.
//
// Along the way, [watch.updateDownState] marks the instance down once it has been unresponsive for
// down-after, and [watch.publish] makes the result visible to other goroutines.
//
// One goroutine does all of this. A second goroutine exists only during a silence, to try another
// connection. Every wait, including network I/O, ends by the SDOWN deadline, so the instance is
// marked down on time rather than at the next probe.
type watch struct {
	f    *Fleet
	addr raftfsm.Addr
	seed uint64          // seed selects the grid steps on which probes are sent.
	ctx  context.Context // ctx is canceled when the watch stops.
	stop context.CancelFunc
	// snapshot is the state that other goroutines read.
	snapshot        atomic.Pointer[snapshot]
	woken           chan struct{} // woken interrupts [watch.sleep].
	loans           chan *loan    // loans holds at most one request that [watch.serveLoan] has not yet served.
	loop            watchdog.Loop // loop rests during waits for a timer or the network.
	tried           atomic.Bool   // tried is set once a connection attempt has finished.
	redialRequested atomic.Bool   // Set while a refresh is waiting for a connection.

	mu            sync.Mutex
	plan          *plan
	track         detector.Track
	pingTime      time.Duration
	roundTrips    detector.RoundTripWindow
	info          *detector.Info
	infoAt        time.Time // When info was requested.
	infoPlan      *plan     // The plan at that time.
	writes        detector.Writes
	symptoms      *detector.Symptoms
	roleSince     time.Time // When the current role was first reported.
	roleChangedAt time.Time // When the role was last seen to change.
	replacedAt    time.Time // When the instance last stopped being the recorded master.
	began         detector.FirstReading
	start         *detector.Start
	// startedSafely is true if this node saw the current process start as a replica of the unused address.
	startedSafely bool
	// syncedReplID is the replication ID under which the instance was seen in sync, if it has
	// reported that ID ever since.
	syncedReplID  string
	infoDue       time.Time // When the next INFO is due.
	infoRequested bool      // An immediate INFO was requested.
	forcedPing    bool      // The last probe was a PING that took priority over INFO.
	infoAwaited   bool      // A caller is waiting for the last requested INFO.
	// abort cancels the current connection or connection attempt. cancelIdle only interrupts
	// [watch.idle].
	abort, cancelIdle context.CancelFunc
	dialAttempts      int    // Connection attempts since the last acceptable reply.
	processGone       bool   // The last failed attempt was refused or reset.
	tlsError          string // See [detector.Observation.TLSError].
	fault             string // See [detector.Observation.Fault].
	// spare is a second connection that got a reply. secondConnPending is true while one is being
	// tried, and secondConnAt is when the last attempt began.
	spare              *redisconn.Conn
	secondConnPending  bool
	secondConnAt       time.Time
	countedUnreachable bool        // The instance is counted in [Fleet.unreachable].
	inspection         *inspection // Nil if an inspection is needed.
	profiler           profiler
	fullResync         detector.FullResync
}

// snapshot is what a watch publishes. It is immutable.
type snapshot struct {
	obs detector.Observation
	// plan is the plan under which the down state was computed. infoPlan is the plan under which
	// the INFO was requested, or nil if there is no INFO.
	plan, infoPlan *plan
	inspection     *inspection
	syncedReplID   string
	startedSafely  bool
}

var hashSeed = maphash.MakeSeed()

// newWatch returns a watch with an empty observation. Probing starts with [watch.run].
func newWatch(ctx context.Context, f *Fleet, p *plan) *watch {
	w := &watch{
		f: f, addr: p.target.Addr, seed: maphash.Comparable(hashSeed, p.target.Addr),
		woken: make(chan struct{}, 1), loans: make(chan *loan, 1), plan: p, abort: func() {}, cancelIdle: func() {},
	}
	w.ctx, w.stop = context.WithCancel(ctx)
	w.snapshot.Store(&snapshot{obs: detector.Observation{Addr: w.addr}, plan: p})
	return w
}

// run probes the instance, reconnecting as needed, until the watch is stopped.
func (w *watch) run() {
	w.loop.Step()
	for w.ctx.Err() == nil {
		ctx, cancel := context.WithCancel(w.ctx)
		w.mu.Lock()
		w.abort = cancel
		w.mu.Unlock()
		if conn := w.openConn(ctx); conn != nil {
			for w.probe(ctx, conn) && w.idle(ctx, conn) && w.serveLoan(ctx, conn) {
				continue
			}
			_ = conn.Close()
		}
		cancel()
	}
	w.cleanUp()
}

// cleanUp closes the spare connection and removes the stopped watch from the fleet's counts.
func (w *watch) cleanUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setUnreachable(false)
	if w.spare != nil {
		_ = w.spare.Close()
		w.spare = nil
	}
	w.loop.Rest()
}

// idle waits until the next probe is due, a refresh is requested, or a borrower wants the
// connection. It reads from the connection meanwhile, so a break is noticed immediately. It returns
// false if the connection is no longer usable.
func (w *watch) idle(ctx context.Context, conn *redisconn.Conn) bool {
	for {
		listen, cancel := context.WithCancel(ctx)
		w.mu.Lock()
		now := time.Now()
		next, wanted := nextProbeTime(w.f.gridOrigin(), now, w.period(), w.seed), w.infoRequested || len(w.loans) > 0
		until := w.capAtDownDeadline(next)
		w.cancelIdle = cancel
		w.mu.Unlock()
		if wanted {
			cancel()
			return true
		}
		w.loop.Rest()
		err := conn.Idle(deadlineContext{listen, until})
		w.loop.Step()
		cancel()
		now = time.Now()
		w.mu.Lock()
		switch {
		case ctx.Err() != nil:
			w.track.RecordClosed()
			w.publish()
		case isTimeout(err):
			w.updateDownState(now, until)
		case !errors.Is(err, context.Canceled):
			w.recordBreak(now, err)
			w.publish()
		}
		w.mu.Unlock()
		switch {
		case ctx.Err() != nil, !isTimeout(err) && !errors.Is(err, context.Canceled):
			return false
		case !now.Before(next):
			return true
		}
	}
}

// probe sends PING or INFO and waits for the reply for as long as the connection lasts. While the
// reply is overdue, it updates the down state and tries a second connection. It returns false if
// the connection is no longer usable.
func (w *watch) probe(ctx context.Context, conn *redisconn.Conn) bool {
	w.mu.Lock()
	sent := time.Now()
	asked, kind := w.plan, w.chooseProbe(sent)
	w.startProfileReading()
	w.track.RecordSent(sent)
	w.publish()
	until := w.replyDeadline(sent)
	w.mu.Unlock()
	r := w.exchange(deadlineContext{ctx, until}, conn, kind, false)
	for isTimeout(r.err) && ctx.Err() == nil {
		// The reply may have arrived while this process was paused, so check the socket once more
		// before treating it as overdue.
		if r = w.exchange(deadlineContext{ctx, time.Now().Add(lateReadTimeout)}, conn, kind, true); !isTimeout(r.err) {
			break
		}
		now := time.Now()
		w.mu.Lock()
		w.updateDownState(now, until.Add(lateReadTimeout))
		w.publish()
		w.startSecondConn(ctx)
		until = w.replyDeadline(now)
		w.mu.Unlock()
		r = w.exchange(deadlineContext{ctx, until}, conn, kind, true)
	}
	return w.recordResult(ctx, conn, asked, sent, r)
}

// probeResult is the result of a probe.
type probeResult struct {
	kind  detector.ProbeKind
	class detector.ReplyClass
	info  *detector.Info
	err   error // Set if the connection failed or timed out.
}

// exchange sends a probe and reads the reply. If late is true, it sends nothing and continues to
// wait for the reply to the previous probe.
func (w *watch) exchange(ctx context.Context, conn *redisconn.Conn, kind detector.ProbeKind, late bool) probeResult {
	w.loop.Rest()
	defer w.loop.Step()
	ping, info := conn.Ping, conn.Info
	if late {
		ping, info = conn.PingLate, conn.InfoLate
	}
	r := probeResult{kind: kind}
	if kind == detector.ProbePing {
		r.class, r.err = ping(ctx)
		return r
	}
	r.info, r.err = info(ctx)
	var refusal redisconn.ReplyError
	switch {
	case errors.As(r.err, &refusal):
		r.class, r.err = detector.ClassifyReply(refusal.Text), nil
	case r.err != nil:
	case r.info.Loading:
		r.class = detector.ReplyLoading
	default:
		r.class = detector.ReplyPong
	}
	return r
}

// deadlineContext is a context that reports a deadline without starting a timer, because a
// connection applies the deadline to its socket. Done does not fire at the deadline, so this type
// must not be used for dialing.
type deadlineContext struct {
	context.Context
	until time.Time
}

// Deadline implements [context.Context].
func (b deadlineContext) Deadline() (time.Time, bool) { return b.until, true }

// lateReadTimeout is the timeout for reading a reply that may already be in the socket.
const lateReadTimeout = time.Millisecond

// replyDeadline returns when the wait for a reply should be interrupted. The first wait ends at
// half of down-after, when a second connection is tried, and the next at the SDOWN deadline. After
// that, each wait lasts one dial timeout. The caller holds mu.
func (w *watch) replyDeadline(now time.Time) time.Time {
	later := now.Add(w.plan.dialTimeout())
	since, silent := w.track.SilenceSince()
	deadline, ok := w.track.Deadline(w.limits())
	if !ok {
		return later
	}
	if half := since.Add(w.plan.limits.DownAfter / 2); silent && now.Before(half) && half.Before(deadline) {
		return half
	}
	if now.Before(deadline) {
		return deadline
	}
	return later
}

// recordResult records and publishes the result of a probe. sent is when the probe was sent, and
// asked is the plan at that time. It may also request an INFO from other instances of the group. It
// returns false if the connection is no longer usable.
func (w *watch) recordResult(
	ctx context.Context,
	conn *redisconn.Conn,
	asked *plan,
	sent time.Time,
	r probeResult,
) bool {
	now := time.Now()
	w.mu.Lock()
	switch {
	case r.err == nil:
		w.pingTime = conn.RTT()
		w.roundTrips.Record(w.pingTime)
		w.recordInfo(now, asked, sent, r)
		w.recordReply(now, r.kind, r.class)
	case w.spare != nil, ctx.Err() != nil:
		w.track.RecordClosed()
	case redisconn.IsLocalError(r.err):
		w.track.RecordLocalError(now, r.err.Error())
	default:
		w.recordBreak(now, r.err)
	}
	w.updateDownState(now, now)
	w.publish()
	p := w.plan
	w.mu.Unlock()
	w.refreshMasterIfStale(r.info, p)
	if r.class == detector.ReplyLoading {
		w.refreshReplicasAfterCrash()
	}
	return r.err == nil && ctx.Err() == nil
}

// recordBreak records that the connection broke or could not be established. The caller holds mu.
func (w *watch) recordBreak(now time.Time, err error) {
	w.track.RecordBreak(now, redisconn.CauseOf(err))
	w.fault = redisconn.DescribeError(err)
}

// recordReply records a reply on either connection and updates the down state, but does not publish
// it. The caller holds mu.
func (w *watch) recordReply(now time.Time, kind detector.ProbeKind, class detector.ReplyClass) {
	w.track.RecordReply(now, kind, class)
	// Keep the fault if INFO succeeds while PING gets MISCONF.
	if !w.track.PingFailing() || !class.Acceptable() {
		w.fault = class.Fault()
	}
	if class.Acceptable() {
		w.dialAttempts = 0
	}
	w.track.UpdateDownState(now, w.limits())
}

// updateDownState updates the down state after a wait that should have ended at planned, and
// publishes any change. If this process was paused meanwhile, it restarts the timers first. The
// caller holds mu.
func (w *watch) updateDownState(now, planned time.Time) {
	downAfter := w.plan.limits.DownAfter
	if detector.IsSignificantPause(now.Sub(planned), downAfter) ||
		detector.IsSignificantPause(w.f.Overdue(now), downAfter) {
		w.track.RestartTimers(now)
	}
	if w.track.UpdateDownState(now, w.limits()) {
		w.publish()
	}
}

// handleProcessPause restarts the instance's down timers if this sentineld process was paused for
// long enough to affect them, so that the pause does not count as the instance being unresponsive.
func (w *watch) handleProcessPause(pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if detector.IsSignificantPause(pause, w.plan.limits.DownAfter) {
		w.track.RestartTimers(time.Now())
	}
}

// publish stores a new snapshot, and wakes the reporters and the callers of [Fleet.Changed] if the
// change concerns them. It also logs a change of the down state. The caller holds mu.
func (w *watch) publish() {
	was := w.snapshot.Load()
	next := &snapshot{
		obs: w.track.Observation(w.addr), plan: w.plan, infoPlan: w.infoPlan, inspection: w.inspection,
		syncedReplID: w.syncedReplID, startedSafely: w.startedSafely,
	}
	next.obs.PingTime, next.obs.Info, next.obs.InfoAt, next.obs.RoleSince, next.obs.Writes = w.pingTime, w.info,
		w.infoAt, w.roleSince, w.writes
	next.obs.FirstReading, next.obs.Start, next.obs.TLSError, next.obs.Fault = w.began, w.start, w.tlsError, w.fault
	next.obs.Symptoms, next.obs.Profile, next.obs.FullResync = w.symptoms, w.profiler.last, w.fullResync
	next.obs.RoundTrip = w.roundTrips.Estimate()
	if next.obs.Connected && next.obs.LatestCause == raftfsm.CauseTimeout {
		next.obs.Fault = "" // The instance hangs now, so an earlier error is out of date.
	}
	if w.inspection != nil {
		next.obs.Denied, next.obs.FormerLogin, next.obs.SavesNothing = w.inspection.denied, w.inspection.formerLogin,
			w.inspection.savesNothing
		next.obs.MemoryLimit = w.inspection.memoryLimit
		next.obs.Modules = w.inspection.modules
	}
	w.snapshot.Store(next)
	_, silent := w.track.SilenceSince()
	if w.ctx.Err() != nil { // The watch has been stopped.
		w.setUnreachable(false)
		return
	}
	w.setUnreachable(next.obs.Down || silent && w.dialAttempts > 1 || w.isLoadingMaster())
	voteChanged := stanceOf(next.obs) != stanceOf(was.obs)
	causeChanged := next.obs.Down && next.obs.CurrentCause() != was.obs.CurrentCause()
	if voteChanged || causeChanged && w.plan.group.Options.Synchronous() {
		w.f.voteReporter.mark(w.plan.group.Name)
		w.f.voteReporter.wake()
	}
	newInfo := next.obs.Info != was.obs.Info
	if newInfo && next.mayDifferFromState() {
		w.f.factReporter.mark(w.plan.group.Name)
		w.f.factReporter.wake()
	}
	// If the master's writes depend on its replicas, it may have lost its connection to this one too.
	requiresReplicas := w.plan.group.Options.Fence || w.plan.group.Options.Synchronous()
	fenceAffected := requiresReplicas && next.obs.Connected != was.obs.Connected
	if voteChanged || fenceAffected || newInfo && (w.infoAwaited || next.obs.Info.Differs(was.obs.Info)) {
		w.f.notifyChange(w.plan.group.Name)
	}
	if voteChanged && next.obs.Down != was.obs.Down {
		w.logDownState(next.obs)
	}
}

// logDownState logs that the instance has become SDOWN or has recovered. The caller holds mu.
func (w *watch) logDownState(o detector.Observation) {
	if !o.Down {
		w.f.opts.Log.Info("instance is no longer subjectively down", "master", w.plan.group.Name, "instance",
			w.addr.String())
		return
	}
	w.f.opts.Log.Info("instance is subjectively down", "master", w.plan.group.Name, "instance", w.addr.String(),
		"cause", o.DownReason(), "silent_ms", time.Since(o.DownSince).Milliseconds())
}

// acquireDialSlot waits for a free dial slot and takes it. Like [watch.backOff], it keeps the down
// state current while it waits. If ctx is canceled, it returns false without a slot.
func (w *watch) acquireDialSlot(ctx context.Context) bool {
	for ctx.Err() == nil {
		if !w.sleep(ctx, time.Now().Add(time.Hour), w.f.dials) {
			continue
		}
		if ctx.Err() == nil {
			return true
		}
		<-w.f.dials // The slot became free just as ctx was canceled.
	}
	return false
}

// sleep waits until the given time, the SDOWN deadline, a wake-up or the cancellation of ctx. If
// slots is not nil, it also returns as soon as it has taken a slot, and only then is the result
// true. If the timer fired, it updates the down state.
func (w *watch) sleep(ctx context.Context, until time.Time, slots chan<- struct{}) bool {
	w.mu.Lock()
	until = w.capAtDownDeadline(until)
	w.mu.Unlock()
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	taken, passed := false, false
	w.loop.Rest()
	select {
	case <-ctx.Done():
	case <-w.woken:
	case slots <- struct{}{}:
		taken = true
	case <-timer.C:
		passed = true
	}
	w.loop.Step()
	if passed {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.updateDownState(time.Now(), until)
	}
	return taken
}

// capAtDownDeadline returns at or the SDOWN deadline, whichever is earlier. The caller holds mu.
func (w *watch) capAtDownDeadline(at time.Time) time.Time {
	if d, ok := w.track.Deadline(w.limits()); ok && d.Before(at) {
		return d
	}
	return at
}

// wakeUp interrupts the current [watch.idle] or [watch.sleep]. The caller holds mu.
func (w *watch) wakeUp() {
	w.cancelIdle()
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

// replan switches the watch to a new plan and publishes it. It aborts the connection only if the
// connection settings changed, or if the limits changed during a silence. A silence is never reset,
// and new limits apply to it immediately.
func (w *watch) replan(p *plan) {
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.plan
	w.plan = p
	if was.isMaster && !p.isMaster {
		w.replacedAt = time.Now()
	}
	_, silent := w.track.SilenceSince()
	if !p.sameConnSettings(was) || silent && p.limits != was.limits {
		w.abort()
		w.dialAttempts = 0
	}
	if !p.sameConnSettings(was) {
		w.inspection = nil
	}
	if p.limits != was.limits {
		w.track.UpdateDownState(time.Now(), w.limits())
	}
	factsChanged := !p.sameRecordedFacts(was)
	if factsChanged {
		w.infoDue = time.Time{}
	}
	becameLikely := p.failoverLikely && !was.failoverLikely
	if factsChanged && p.isMaster || becameLikely && w.f.opts.Cluster.Leading() {
		w.infoRequested = true
	}
	w.publish()
	if w.infoRequested || !p.sameConnSettings(was) || p.limits != was.limits {
		w.wakeUp()
	}
}

// setUnreachable sets whether this watch is counted in [Fleet.unreachable]. The caller holds mu.
func (w *watch) setUnreachable(lost bool) {
	switch {
	case lost && !w.countedUnreachable:
		w.f.unreachable.Add(1)
	case !lost && w.countedUnreachable:
		w.f.unreachable.Add(-1)
	}
	w.countedUnreachable = lost
}

func isTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}
