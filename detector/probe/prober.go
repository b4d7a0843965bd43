package probe

import (
	"context"
	"errors"
	"hash/maphash"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/watchdog"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// prober probes one instance. [prober.run] connects and then loops over three steps:
//   - [prober.probe] sends a probe and waits for the reply.
//   - [prober.idle] waits until the next probe is due.
//   - [prober.serveLoan] lends the connection to a caller that cannot open its own.
//
// Along the way, [prober.updateDownState] marks the instance down once it has been unresponsive for
// down-after, and [prober.publish] makes the result visible to other goroutines.
//
// One goroutine does all of this. A second goroutine exists only to dial, or to try another connection
// during a silence. Every wait, including network I/O, ends by the SDOWN deadline, so the instance is
// marked down on time rather than at the next probe.
type prober struct {
	f      *Fleet
	addr   raftfsm.Addr
	seed   uint64          // seed selects the grid steps on which probes are sent.
	ctx    context.Context // ctx is canceled by [prober.stop].
	cancel context.CancelFunc
	// published is the state that other goroutines read.
	published       published
	woken           chan struct{} // woken interrupts [prober.sleep].
	loans           chan *loan    // loans holds at most one request that [prober.serveLoan] has not yet served.
	loop            watchdog.Loop // loop rests during waits for a timer or the network.
	tried           atomic.Bool   // tried is set once a connection attempt has finished.
	redialRequested atomic.Bool   // Set while a refresh is waiting for a connection.
	// isQueued lets the queues skip a busy prober without waiting for its lock.
	isQueued atomic.Bool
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
	stalls         detector.Stalls
	keyWatch       *detector.KeyWatch
	keyLosses      detector.KeyLosses
	portless       detector.PortlessClients
	roleSince      time.Time // When the current role was first reported.
	roleChangedAt  time.Time // When the role was last seen to change.
	replacedAt     time.Time // When the instance last stopped being the recorded master.
	began          detector.FirstReading
	start          *detector.Start
	// syncedReplID is the replication ID under which the instance was seen in sync, if it has
	// reported that ID ever since.
	syncedReplID  string
	infoDue       time.Time // When the next INFO is due.
	infoRequested bool      // An immediate INFO was requested.
	forcedPing    bool      // The last probe was a PING that took priority over INFO.
	infoFailed    bool      // See [detector.Observation.InfoFailed].
	infoAwaited   bool      // A caller is waiting for the last requested INFO.
	// startedSafely is true if this node saw the current process start as a replica of the unused address.
	startedSafely bool
	// cancelConn cancels the context of the current connection or connection attempt.
	cancelConn context.CancelFunc
	// conn is the current connection, or nil if there is none or it is lent. idling is true during
	// [prober.idle].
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
	countedUnreachable bool // The instance is counted in [Fleet.unreachable].
	countedDownMaster  bool // The instance is counted in [Fleet.downMasters].
	connCheckPending   bool
	inspection         *inspection // Nil if an inspection is needed.
	profiler           profiler
	connCheck          *detector.ConnCheck
	fullResync         detector.FullResync
	lastMasterInfo     *detector.Info
}

var hashSeed = maphash.MakeSeed()

// newProber returns a prober with an empty observation. Probing starts with [prober.run].
func newProber(f *Fleet, p *plan) *prober {
	pr := &prober{
		f: f, addr: p.target.Addr, seed: maphash.Comparable(hashSeed, p.target.Addr),
		woken: make(chan struct{}, 1), loans: make(chan *loan, 1), plan: p, cancelConn: func() {},
	}
	pr.ctx, pr.cancel = context.WithCancel(context.Background())
	pr.published.obs, pr.published.plan = detector.Observation{Addr: pr.addr, Checkpoint: f.checkpoints[pr.addr]}, p
	return pr
}

// run probes the instance, reconnecting as needed, until the prober is stopped.
func (pr *prober) run() {
	pr.loop.Step()
	for pr.ctx.Err() == nil {
		ctx, cancel := pr.newConnContext()
		if conn := pr.openConn(ctx); conn != nil {
			for pr.probe(ctx, conn) && pr.idle(ctx, conn) && pr.serveLoan(ctx, conn) {
				continue
			}
			pr.setConn(nil)
			_ = conn.Close()
		}
		cancel()
	}
	pr.cleanUp()
}

// newConnContext returns the context of the next connection, which [prober.abort] cancels. It is not
// derived from pr.ctx, because a parent keeps a map of its children, and there is one per instance.
func (pr *prober) newConnContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.cancelConn = cancel
	if pr.ctx.Err() != nil {
		cancel()
	}
	return ctx, cancel
}

// stop makes [prober.run] return. It does not wait for that.
func (pr *prober) stop() {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.cancel()
	pr.abort()
}

// setConn sets the connection that [prober.abort] interrupts.
func (pr *prober) setConn(conn *redisconn.Conn) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.conn = conn
}

// abort gives up the current connection or connection attempt. A borrower is not interrupted. The
// caller holds mu.
func (pr *prober) abort() {
	pr.cancelConn()
	if pr.conn != nil {
		pr.conn.Interrupt()
	}
}

// cleanUp closes the spare connection and removes the stopped prober from the fleet's counts.
func (pr *prober) cleanUp() {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.setUnreachable(false)
	pr.setDownMaster(false)
	if pr.spare != nil {
		_ = pr.spare.Close()
		pr.spare = nil
	}
	pr.loop.Rest()
}

// idle waits until the next probe is due, a refresh is requested, or a borrower wants the
// connection. It reads from the connection meanwhile, so a break is noticed immediately. It returns
// false if the connection is no longer usable.
func (pr *prober) idle(ctx context.Context, conn *redisconn.Conn) bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	now := time.Now()
	next := nextProbeTime(pr.f.gridOrigin(), now, pr.period(), pr.seed)
	for ctx.Err() == nil {
		if pr.infoRequested || len(pr.loans) > 0 {
			return true
		}
		until := pr.capAtDownDeadline(pr.queueProbe(now, next))
		if err := pr.waitIdle(conn, until); err != nil && ctx.Err() == nil {
			pr.recordBreak(time.Now(), err)
			pr.publish()
			return false
		}
		now = time.Now()
		pr.updateDownState(now, until)
		switch {
		case now.Before(next): // The plan may have changed.
			if earlier := nextProbeTime(pr.f.gridOrigin(), now, pr.period(), pr.seed); earlier.Before(next) {
				next = earlier
			}
		case ctx.Err() == nil:
			return true
		}
	}
	pr.track.RecordClosed()
	pr.publish()
	return false
}

// waitIdle reads from the idle connection until the given time, a wake-up or an abort. It returns
// an error if the connection broke. The caller holds mu, which is released during the wait.
func (pr *prober) waitIdle(conn *redisconn.Conn, until time.Time) error {
	conn.SetIdleDeadline(until)
	pr.idling = true
	pr.mu.Unlock()
	pr.loop.Rest()
	err := conn.Idle()
	pr.loop.Step()
	pr.mu.Lock()
	pr.idling = false
	pr.leaveQueues()
	return err
}

// probe sends PING or INFO and waits for the reply for as long as the connection lasts. While the
// reply is overdue, it updates the down state and tries a second connection. It returns false if
// the connection is no longer usable.
func (pr *prober) probe(ctx context.Context, conn *redisconn.Conn) bool {
	pr.mu.Lock()
	sent := time.Now()
	asked, kind := pr.plan, pr.chooseProbe(sent)
	pr.startProfileReading()
	pr.stalledAtProbe = pr.f.Stalled()
	pr.track.RecordSent(sent)
	pr.publish()
	until := pr.replyDeadline(sent)
	pr.mu.Unlock()
	r := pr.exchange(deadlineContext{ctx, until}, conn, kind, false)
	if isTimeout(r.err) {
		pr.f.overdue.Add(1)
		defer pr.f.overdue.Add(-1)
	}
	for isTimeout(r.err) && ctx.Err() == nil {
		// The reply may have arrived while this process was paused, so check the socket once more
		// before treating it as overdue.
		if r = pr.exchange(deadlineContext{ctx, time.Now().Add(lateReadTimeout)}, conn, kind, true); !isTimeout(r.err) {
			break
		}
		now := time.Now()
		pr.mu.Lock()
		pr.updateDownState(now, until.Add(lateReadTimeout))
		pr.publish()
		if pr.secondConnDue(now, sent) {
			pr.startSecondConn(ctx)
		}
		until = pr.replyDeadline(now)
		pr.mu.Unlock()
		r = pr.exchange(deadlineContext{ctx, until}, conn, kind, true)
	}
	return pr.recordResult(ctx, conn, asked, sent, r)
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
func (pr *prober) exchange(ctx context.Context, conn *redisconn.Conn, kind detector.ProbeKind, late bool) probeResult {
	pr.loop.Rest()
	defer pr.loop.Step()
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
		conn.RequestMemoryInfo(pr.takeMemoryReading())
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
// deadline to its socket. It has no Done channel either, because [prober.abort] interrupts the socket.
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
// check [prober.secondConnDue]. That happens at regular intervals, at half of down-after, and at the SDOWN
// deadline. The caller holds mu.
func (pr *prober) replyDeadline(now time.Time) time.Time {
	until := now.Add(min(pr.plan.dialTimeout(), pr.f.secondConnPeriod(silentRedialPeriod/2)))
	if half := pr.halfwayToDown(); now.Before(half) && half.Before(until) {
		until = half
	}
	if deadline := pr.capAtDownDeadline(until); now.Before(deadline) {
		return deadline
	}
	return until
}

// halfwayToDown returns when the current silence has lasted for half of down-after, or zero if there is no
// silence. The caller holds mu.
func (pr *prober) halfwayToDown() time.Time {
	if since, silent := pr.track.SilenceSince(); silent {
		return since.Add(pr.plan.limits.DownAfter / 2)
	}
	return time.Time{}
}

// recordResult records and publishes the result of a probe. sent is when the probe was sent, and
// asked is the plan at that time. It may also request an INFO from other instances of the group. It
// returns false if the connection is no longer usable.
func (pr *prober) recordResult(
	ctx context.Context,
	conn *redisconn.Conn,
	asked *plan,
	sent time.Time,
	r probeResult,
) bool {
	now := time.Now()
	pr.mu.Lock()
	if r.kind == detector.ProbeInfo {
		pr.infoFailed = r.info == nil
	}
	switch {
	case r.err == nil:
		pr.pingTime, pr.pingStall = conn.RTT(), pr.f.stallSince(pr.stalledAtProbe)
		pr.roundTrips.Record(pr.pingTime)
		pr.recordInfo(now, asked, sent, r)
		pr.recordReply(now, r.kind, r.class)
		pr.recordStall(now, r.class)
	case pr.spare != nil, ctx.Err() != nil:
		pr.track.RecordClosed()
	case redisconn.IsLocalError(r.err):
		pr.track.RecordLocalError(now, r.err.Error())
	default:
		pr.recordBreak(now, r.err)
	}
	pr.updateDownState(now, now)
	pr.publish()
	p := pr.plan
	pr.mu.Unlock()
	pr.refreshMasterIfStale(r.info, p)
	if r.class == detector.ReplyLoading {
		pr.refreshReplicasAfterCrash()
	}
	return r.err == nil && ctx.Err() == nil
}

// recordBreak records that the connection broke or could not be established. The caller holds mu.
func (pr *prober) recordBreak(now time.Time, err error) {
	pr.track.RecordBreak(now, redisconn.CauseOf(err))
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		pr.track.RecordEOF(now)
	}
	pr.fault = redisconn.DescribeError(err)
}

// recordReply records a reply on either connection and updates the down state, but does not publish
// it. The caller holds mu.
func (pr *prober) recordReply(now time.Time, kind detector.ProbeKind, class detector.ReplyClass) {
	pr.track.RecordReply(now, kind, class)
	// Keep the fault if INFO succeeds while PING gets MISCONF.
	if !pr.track.PingFailing() || !class.Acceptable() {
		pr.fault = class.Fault()
	}
	if class.Acceptable() {
		pr.dialAttempts = 0
	}
	pr.track.UpdateDownState(now, pr.limits())
}

// updateDownState updates the down state after a wait that should have ended at planned, and
// publishes any change. If this process was paused meanwhile, it restarts the timers first. The
// caller holds mu.
func (pr *prober) updateDownState(now, planned time.Time) {
	downAfter := pr.plan.limits.DownAfter
	if detector.IsSignificantPause(now.Sub(planned), downAfter) ||
		detector.IsSignificantPause(pr.f.Overdue(now), downAfter) {
		pr.track.RestartTimers(now)
	}
	if pr.track.UpdateDownState(now, pr.limits()) {
		pr.publish()
	}
}

// handleProcessPause restarts the instance's down timers if this sentineld process was paused for
// long enough to affect them, so that the pause does not count as the instance being unresponsive.
func (pr *prober) handleProcessPause(pause time.Duration) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if detector.IsSignificantPause(pause, pr.plan.limits.DownAfter) {
		pr.track.RestartTimers(time.Now())
	}
}

// acquireDialSlot waits for a free dial slot and takes it. Like [prober.backOff], it keeps the down
// state current while it waits. If ctx is canceled, it returns false without a slot.
func (pr *prober) acquireDialSlot(ctx context.Context) bool {
	for ctx.Err() == nil {
		if !pr.sleep(ctx, time.Now().Add(time.Hour), pr.f.dials) {
			continue
		}
		if ctx.Err() == nil {
			return true
		}
		<-pr.f.dials // The slot became free just as ctx was canceled.
	}
	return false
}

// sleep waits until the given time, the SDOWN deadline, a wake-up or the cancellation of ctx. If
// slots is not nil, it also returns as soon as it has taken a slot, and only then is the result
// true. If the timer fired, it updates the down state.
func (pr *prober) sleep(ctx context.Context, until time.Time, slots chan<- struct{}) bool {
	pr.mu.Lock()
	until = pr.capAtDownDeadline(until)
	pr.mu.Unlock()
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	taken, passed := false, false
	pr.loop.Rest()
	select {
	case <-ctx.Done():
	case <-pr.woken:
	case slots <- struct{}{}:
		taken = true
	case <-timer.C:
		passed = true
	}
	pr.loop.Step()
	if passed {
		pr.mu.Lock()
		defer pr.mu.Unlock()
		pr.updateDownState(time.Now(), until)
	}
	return taken
}

// capAtDownDeadline returns at or the SDOWN deadline, whichever is earlier. The caller holds mu.
func (pr *prober) capAtDownDeadline(at time.Time) time.Time {
	if d, ok := pr.track.Deadline(pr.limits()); ok && d.Before(at) {
		return d
	}
	return at
}

// wakeUp interrupts the current [prober.idle] or [prober.sleep]. The caller holds mu.
func (pr *prober) wakeUp() {
	if pr.idling {
		pr.conn.Interrupt()
	}
	select {
	case pr.woken <- struct{}{}:
	default:
	}
}

// replan switches the prober to a new plan and publishes it. It aborts the connection only if the
// connection settings changed, or if the limits changed during a silence. A silence is never reset,
// and new limits apply to it immediately.
func (pr *prober) replan(p *plan) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	was := pr.plan
	pr.plan = p
	if was.isMaster && !p.isMaster {
		pr.replacedAt = time.Now()
	}
	pr.replanKeyLoss(was)
	_, silent := pr.track.SilenceSince()
	if !p.sameConnSettings(was) || silent && p.limits != was.limits {
		pr.abort()
		pr.dialAttempts = 0
	}
	if !p.sameConnSettings(was) {
		pr.inspection = nil
	}
	if p.limits != was.limits {
		pr.track.UpdateDownState(time.Now(), pr.limits())
	}
	factsChanged := !p.sameRecordedFacts(was)
	if factsChanged {
		pr.infoDue = time.Time{}
	}
	becameLikely := p.failoverLikely && !was.failoverLikely
	if factsChanged && p.isMaster || becameLikely && pr.f.opts.Cluster.Leading() {
		pr.infoRequested = true
	}
	pr.publish()
	if pr.infoRequested || becameLikely || !p.sameConnSettings(was) || p.limits != was.limits {
		pr.wakeUp()
	}
}

// setUnreachable sets whether this prober is counted in [Fleet.unreachable]. The caller holds mu.
func (pr *prober) setUnreachable(lost bool) {
	switch {
	case lost && !pr.countedUnreachable:
		pr.f.unreachable.Add(1)
	case !lost && pr.countedUnreachable:
		pr.f.unreachable.Add(-1)
	}
	pr.countedUnreachable = lost
}

func isTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}
