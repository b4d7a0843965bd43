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
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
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
// One goroutine does all of this. A second goroutine exists only to dial, or to try another connection
// during a silence. Every wait, including network I/O, ends by the SDOWN deadline, so the instance is
// marked down on time rather than at the next probe.
type watch struct {
	f      *Fleet
	addr   raftfsm.Addr
	seed   uint64          // seed selects the grid steps on which probes are sent.
	ctx    context.Context // ctx is canceled by [watch.stop].
	cancel context.CancelFunc
	// published is the state that other goroutines read.
	published       published
	woken           chan struct{} // woken interrupts [watch.sleep].
	loans           chan *loan    // loans holds at most one request that [watch.serveLoan] has not yet served.
	loop            watchdog.Loop // loop rests during waits for a timer or the network.
	tried           atomic.Bool   // tried is set once a connection attempt has finished.
	redialRequested atomic.Bool   // Set while a refresh is waiting for a connection.
	// memoryReadingsLeft counts the coming INFO readings that include the memory: see [Fleet.ReadMemory].
	memoryReadingsLeft atomic.Int32

	mu             sync.Mutex
	plan           *plan
	track          detector.Track
	pingTime       time.Duration
	pingStall      time.Duration // See [detector.Observation.PingStall].
	stalledAtProbe time.Duration // The value of [Fleet.Stalled] when the last probe was sent.
	roundTrips     detector.RoundTripWindow
	info           *detector.Info
	infoAt         time.Time // When info was requested.
	infoPlan       *plan     // The plan at that time.
	writes         detector.Writes
	symptoms       *detector.Symptoms
	portless       detector.PortlessClients
	roleSince      time.Time // When the current role was first reported.
	roleChangedAt  time.Time // When the role was last seen to change.
	replacedAt     time.Time // When the instance last stopped being the recorded master.
	began          detector.FirstReading
	start          *detector.Start
	// startedSafely is true if this node saw the current process start as a replica of the unused address.
	startedSafely bool
	// syncedReplID is the replication ID under which the instance was seen in sync, if it has
	// reported that ID ever since.
	syncedReplID  string
	infoDue       time.Time // When the next INFO is due.
	infoRequested bool      // An immediate INFO was requested.
	forcedPing    bool      // The last probe was a PING that took priority over INFO.
	infoFailed    bool      // See [detector.Observation.InfoFailed].
	infoAwaited   bool      // A caller is waiting for the last requested INFO.
	// cancelConn cancels the context of the current connection or connection attempt.
	cancelConn context.CancelFunc
	// conn is the current connection, or nil if there is none or it is lent. idling is true during
	// [watch.idle].
	conn         *redisconn.Conn
	idling       bool
	queued       queuedProbe
	dialAttempts int    // Connection attempts since the last acceptable reply.
	processGone  bool   // The last failed attempt was refused or reset.
	tlsError     string // See [detector.Observation.TLSError].
	fault        string // See [detector.Observation.Fault].
	// spare is a second connection that got a reply. secondConnPending is true while one is being
	// tried, and secondConnAt is when the last attempt began.
	spare              *redisconn.Conn
	secondConnPending  bool
	secondConnAt       time.Time
	countedUnreachable bool        // The instance is counted in [Fleet.unreachable].
	countedDownMaster  bool        // The instance is counted in [Fleet.downMasters].
	inspection         *inspection // Nil if an inspection is needed.
	profiler           profiler
	fullResync         detector.FullResync
	lastMasterInfo     *detector.Info
}

var hashSeed = maphash.MakeSeed()

// newWatch returns a watch with an empty observation. Probing starts with [watch.run].
func newWatch(f *Fleet, p *plan) *watch {
	w := &watch{
		f: f, addr: p.target.Addr, seed: maphash.Comparable(hashSeed, p.target.Addr),
		woken: make(chan struct{}, 1), loans: make(chan *loan, 1), plan: p, cancelConn: func() {},
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.published.obs.Addr, w.published.plan = w.addr, p
	return w
}

// run probes the instance, reconnecting as needed, until the watch is stopped.
func (w *watch) run() {
	w.loop.Step()
	for w.ctx.Err() == nil {
		ctx, cancel := w.newConnContext()
		if conn := w.openConn(ctx); conn != nil {
			for w.probe(ctx, conn) && w.idle(ctx, conn) && w.serveLoan(ctx, conn) {
				continue
			}
			w.setConn(nil)
			_ = conn.Close()
		}
		cancel()
	}
	w.cleanUp()
}

// newConnContext returns the context of the next connection, which [watch.abort] cancels. It is not
// derived from w.ctx, because a parent keeps a map of its children, and there is one per instance.
func (w *watch) newConnContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancelConn = cancel
	if w.ctx.Err() != nil {
		cancel()
	}
	return ctx, cancel
}

// stop makes [watch.run] return. It does not wait for that.
func (w *watch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancel()
	w.abort()
}

// setConn sets the connection that [watch.abort] interrupts.
func (w *watch) setConn(conn *redisconn.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conn = conn
}

// abort gives up the current connection or connection attempt. A borrower is not interrupted. The
// caller holds mu.
func (w *watch) abort() {
	w.cancelConn()
	if w.conn != nil {
		w.conn.Interrupt()
	}
}

// cleanUp closes the spare connection and removes the stopped watch from the fleet's counts.
func (w *watch) cleanUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setUnreachable(false)
	w.setDownMaster(false)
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
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	next := nextProbeTime(w.f.gridOrigin(), now, w.period(), w.seed)
	for ctx.Err() == nil {
		if w.infoRequested || len(w.loans) > 0 {
			return true
		}
		until := w.capAtDownDeadline(w.queueProbe(now, next))
		if err := w.waitIdle(conn, until); err != nil && ctx.Err() == nil {
			w.recordBreak(time.Now(), err)
			w.publish()
			return false
		}
		now = time.Now()
		w.updateDownState(now, until)
		switch {
		case now.Before(next): // The plan may have changed.
			if earlier := nextProbeTime(w.f.gridOrigin(), now, w.period(), w.seed); earlier.Before(next) {
				next = earlier
			}
		case ctx.Err() == nil:
			return true
		}
	}
	w.track.RecordClosed()
	w.publish()
	return false
}

// waitIdle reads from the idle connection until the given time, a wake-up or an abort. It returns
// an error if the connection broke. The caller holds mu, which is released during the wait.
func (w *watch) waitIdle(conn *redisconn.Conn, until time.Time) error {
	conn.SetIdleDeadline(until)
	w.idling = true
	w.mu.Unlock()
	w.loop.Rest()
	err := conn.Idle()
	w.loop.Step()
	w.mu.Lock()
	w.idling = false
	return err
}

// probe sends PING or INFO and waits for the reply for as long as the connection lasts. While the
// reply is overdue, it updates the down state and tries a second connection. It returns false if
// the connection is no longer usable.
func (w *watch) probe(ctx context.Context, conn *redisconn.Conn) bool {
	w.mu.Lock()
	sent := time.Now()
	asked, kind := w.plan, w.chooseProbe(sent)
	w.startProfileReading()
	w.stalledAtProbe = w.f.Stalled()
	w.track.RecordSent(sent)
	w.publish()
	until := w.replyDeadline(sent)
	w.mu.Unlock()
	r := w.exchange(deadlineContext{ctx, until}, conn, kind, false)
	if isTimeout(r.err) {
		w.f.overdue.Add(1)
		defer w.f.overdue.Add(-1)
	}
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
		if w.secondConnDue(now, sent) {
			w.startSecondConn(ctx)
		}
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
	if !late {
		conn.RequestMemoryInfo(w.takeMemoryReading())
	}
	r.info, r.err = info(ctx)
	switch refusal, refused := errors.AsType[redisconn.ReplyError](r.err); {
	case refused:
		r.class, r.err = detector.ClassifyReply(refusal.Text), nil
	case r.err != nil:
	case r.info.Loading:
		r.class = detector.ReplyLoading
	default:
		r.class = detector.ReplyPong
	}
	return r
}

// deadlineContext is the context of one probe. It starts no timer, because a connection applies the
// deadline to its socket. It has no Done channel either, because [watch.abort] interrupts the socket.
// It must therefore not be used for dialing.
type deadlineContext struct {
	context.Context
	until time.Time
}

// Deadline implements [context.Context].
func (b deadlineContext) Deadline() (time.Time, bool) { return b.until, true }

// Done implements [context.Context].
func (deadlineContext) Done() <-chan struct{} { return nil }

// lateReadTimeout is the timeout for reading a reply that may already be in the socket.
const lateReadTimeout = time.Millisecond

// replyDeadline returns when the wait for a reply should be interrupted, to update the down state and to
// check [watch.secondConnDue]. That happens at regular intervals, at half of down-after, and at the SDOWN
// deadline. The caller holds mu.
func (w *watch) replyDeadline(now time.Time) time.Time {
	until := now.Add(min(w.plan.dialTimeout(), w.f.secondConnPeriod(silentRedialPeriod/2)))
	if half := w.halfwayToDown(); now.Before(half) && half.Before(until) {
		until = half
	}
	if deadline := w.capAtDownDeadline(until); now.Before(deadline) {
		return deadline
	}
	return until
}

// halfwayToDown returns when the current silence has lasted for half of down-after, or zero if there is no
// silence. The caller holds mu.
func (w *watch) halfwayToDown() time.Time {
	if since, silent := w.track.SilenceSince(); silent {
		return since.Add(w.plan.limits.DownAfter / 2)
	}
	return time.Time{}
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
	if r.kind == detector.ProbeInfo {
		w.infoFailed = r.info == nil
	}
	switch {
	case r.err == nil:
		w.pingTime, w.pingStall = conn.RTT(), w.f.stallSince(w.stalledAtProbe)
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
	if w.idling {
		w.conn.Interrupt()
	}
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
	if w.infoRequested || becameLikely || !p.sameConnSettings(was) || p.limits != was.limits {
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
