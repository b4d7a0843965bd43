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
//   - [watch.lend] lends the connection to a caller that cannot open its own.
//
// Along the way, [watch.judge] marks the instance down once it has been unresponsive for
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
	snapshot atomic.Pointer[snapshot]
	woken    chan struct{} // woken interrupts [watch.sleep].
	loans    chan *loan    // loans holds at most one request that [watch.lend] has not yet served.
	loop     watchdog.Loop // loop rests during waits for a timer or the network.
	tried    atomic.Bool   // tried is set once a connection attempt has finished.
	redial   atomic.Bool   // redial is set while a refresh is waiting for a connection.

	mu       sync.Mutex
	plan     *plan
	track    detector.Track
	pingTime time.Duration
	info     *detector.Info
	infoAt   time.Time // When info was requested.
	infoPlan *plan     // The plan at that time.
	writes   detector.Writes
	symptoms *detector.Symptoms
	roleAt   time.Time // When the current role was first reported.
	turnedAt time.Time // When the role was last seen to change.
	began    detector.Beginning
	start    *detector.Start
	// synced is the replication ID under which the instance was seen in sync, if it has reported
	// that ID ever since.
	synced  string
	infoDue time.Time // When the next INFO is due.
	urgent  bool      // An immediate INFO was requested.
	pinged  bool      // The last probe was a PING that took priority over INFO.
	awaited bool      // A caller is waiting for the last requested INFO.
	// abort cancels the current connection or connection attempt. wake only interrupts
	// [watch.idle].
	abort, wake context.CancelFunc
	failures    int    // Connection attempts since the last acceptable reply.
	gone        bool   // The last failed attempt was refused or reset.
	handshake   string // See [detector.Observation.Handshake].
	fault       string // See [detector.Observation.Fault].
	// spare is a second connection that got a reply. seconding is true while one is being tried,
	// and seconded is when the last attempt began.
	spare     *redisconn.Conn
	seconding bool
	seconded  time.Time
	lost      bool    // The instance is counted in [Fleet.lost].
	rights    *rights // Nil if an inspection is needed.
}

// snapshot is what a watch publishes. It is immutable.
type snapshot struct {
	obs detector.Observation
	// plan is the plan under which the down state was computed. infoPlan is the plan under which
	// the INFO was requested, or nil if there is no INFO.
	plan, infoPlan *plan
	rights         *rights
	synced         string
}

var hashSeed = maphash.MakeSeed()

func newWatch(ctx context.Context, f *Fleet, p *plan) *watch {
	w := &watch{
		f: f, addr: p.target.Addr, seed: maphash.Comparable(hashSeed, p.target.Addr),
		woken: make(chan struct{}, 1), loans: make(chan *loan, 1), plan: p, abort: func() {}, wake: func() {},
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
		if conn := w.open(ctx); conn != nil {
			for w.probe(ctx, conn) && w.idle(ctx, conn) && w.lend(ctx, conn) {
				continue
			}
			_ = conn.Close()
		}
		cancel()
	}
	w.leave()
}

// leave closes the spare connection and removes the stopped watch from the fleet's counts.
func (w *watch) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.countLost(false)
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
		next, wanted := due(w.f.grid(), now, w.period(), w.seed), w.urgent || len(w.loans) > 0
		until := w.sooner(next)
		w.wake = cancel
		w.mu.Unlock()
		if wanted {
			cancel()
			return true
		}
		w.loop.Rest()
		err := conn.Idle(bounded{listen, until})
		w.loop.Step()
		cancel()
		now = time.Now()
		w.mu.Lock()
		switch {
		case ctx.Err() != nil:
			w.track.Dropped()
			w.publish()
		case timedOut(err):
			w.judge(now, until)
		case !errors.Is(err, context.Canceled):
			w.broken(now, err)
			w.publish()
		}
		w.mu.Unlock()
		switch {
		case ctx.Err() != nil, !timedOut(err) && !errors.Is(err, context.Canceled):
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
	asked, kind := w.plan, w.kind(sent)
	w.track.Sent(sent)
	w.publish()
	until := w.bound(sent)
	w.mu.Unlock()
	r := w.ask(bounded{ctx, until}, conn, kind, false)
	for timedOut(r.err) && ctx.Err() == nil {
		// The reply may have arrived while this process was paused, so check the socket once more
		// before treating it as overdue.
		if r = w.ask(bounded{ctx, time.Now().Add(lastLook)}, conn, kind, true); !timedOut(r.err) {
			break
		}
		now := time.Now()
		w.mu.Lock()
		w.judge(now, until.Add(lastLook))
		w.publish()
		w.second(ctx)
		until = w.bound(now)
		w.mu.Unlock()
		r = w.ask(bounded{ctx, until}, conn, kind, true)
	}
	return w.heard(ctx, conn, asked, sent, r)
}

// reply is the result of a probe.
type reply struct {
	kind  detector.ProbeKind
	class detector.ReplyClass
	info  *detector.Info
	err   error // Set if the connection failed or timed out.
}

// ask sends a probe and reads the reply. If late is true, it sends nothing and continues to wait
// for the reply to the previous probe.
func (w *watch) ask(ctx context.Context, conn *redisconn.Conn, kind detector.ProbeKind, late bool) reply {
	w.loop.Rest()
	defer w.loop.Step()
	ping, info := conn.Ping, conn.Info
	if late {
		ping, info = conn.PingLate, conn.InfoLate
	}
	r := reply{kind: kind}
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

// bounded is a context that reports a deadline without starting a timer, because a connection
// applies the deadline to its socket. Done does not fire at the deadline, so this type must not be
// used for dialing.
type bounded struct {
	context.Context
	until time.Time
}

// Deadline implements [context.Context].
func (b bounded) Deadline() (time.Time, bool) { return b.until, true }

// lastLook is the timeout for reading a reply that may already be in the socket.
const lastLook = time.Millisecond

// bound returns how long to wait for a reply before acting. The first wait ends at half of
// down-after, when a second connection is tried, and the next at the SDOWN deadline. After that,
// each wait lasts one dial timeout. The caller holds mu.
func (w *watch) bound(now time.Time) time.Time {
	later := now.Add(w.plan.dialTimeout())
	since, silent := w.track.Silence()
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

// heard records and publishes the result of a probe, which was sent at the given time under the
// plan asked. It returns false if the connection is no longer usable.
func (w *watch) heard(ctx context.Context, conn *redisconn.Conn, asked *plan, sent time.Time, r reply) bool {
	now := time.Now()
	w.mu.Lock()
	switch {
	case r.err == nil:
		w.pingTime = conn.RTT()
		w.read(now, asked, sent, r)
		w.answered(now, r.kind, r.class)
	case w.spare != nil, ctx.Err() != nil:
		w.track.Dropped()
	case redisconn.OwnFault(r.err):
		w.track.Unseen(now, r.err.Error())
	default:
		w.broken(now, r.err)
	}
	w.judge(now, now)
	w.publish()
	p := w.plan
	w.mu.Unlock()
	w.askMaster(r.info, p)
	if r.class == detector.ReplyLoading {
		w.askLinks()
	}
	return r.err == nil && ctx.Err() == nil
}

// broken records that the connection broke or could not be established. The caller holds mu.
func (w *watch) broken(now time.Time, err error) {
	w.track.Broken(now, redisconn.CauseOf(err))
	w.fault = redisconn.Words(err)
}

// answered records a reply on either connection and updates the down state. The caller holds mu.
func (w *watch) answered(now time.Time, kind detector.ProbeKind, class detector.ReplyClass) {
	w.track.Answered(now, kind, class)
	// Keep the fault if INFO succeeds while PING gets MISCONF.
	if !w.track.Refused() || !class.Acceptable() {
		w.fault = class.Fault()
	}
	if class.Acceptable() {
		w.failures = 0
	}
	w.track.Judge(now, w.limits())
}

// judge updates the down state after a wait that should have ended at planned, and publishes any
// change. If this process was paused meanwhile, it restarts the timers first. The caller holds mu.
func (w *watch) judge(now, planned time.Time) {
	downAfter := w.plan.limits.DownAfter
	if detector.Doubts(now.Sub(planned), downAfter) || detector.Doubts(w.f.Overdue(now), downAfter) {
		w.track.Doubt(now)
	}
	if w.track.Judge(now, w.limits()) {
		w.publish()
	}
}

// paused restarts the timers if a pause of this process was long enough to affect them.
func (w *watch) paused(pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if detector.Doubts(pause, w.plan.limits.DownAfter) {
		w.track.Doubt(time.Now())
	}
}

// publish stores a new snapshot, and wakes the reporters and the callers of [Fleet.Changed] if the
// change concerns them. The caller holds mu.
func (w *watch) publish() {
	was := w.snapshot.Load()
	next := &snapshot{obs: w.track.Observation(w.addr), plan: w.plan, infoPlan: w.infoPlan, rights: w.rights, synced: w.synced}
	next.obs.PingTime, next.obs.Info, next.obs.InfoAt, next.obs.RoleSince, next.obs.Writes = w.pingTime, w.info, w.infoAt, w.roleAt, w.writes
	next.obs.Began, next.obs.Start, next.obs.Handshake, next.obs.Fault = w.began, w.start, w.handshake, w.fault
	next.obs.Symptoms = w.symptoms
	if next.obs.Connected && next.obs.LatestCause == raftfsm.CauseTimeout {
		next.obs.Fault = "" // The instance hangs now, so an earlier error is out of date.
	}
	if w.rights != nil {
		next.obs.Denied, next.obs.FormerLogin, next.obs.SavesNothing = w.rights.denied, w.rights.former, w.rights.savesNothing
		next.obs.Modules = w.rights.modules
	}
	w.snapshot.Store(next)
	_, silent := w.track.Silence()
	if w.ctx.Err() != nil { // The watch has been stopped.
		w.countLost(false)
		return
	}
	w.countLost(next.obs.Down || silent && w.failures > 1 || w.loadsAsMaster())
	verdict := stanceOf(next.obs) != stanceOf(was.obs)
	if verdict {
		w.f.reporter.mark(w.plan.group.Name)
		w.f.reporter.wake()
	}
	if next.obs.Info != was.obs.Info && (next.facts() != *w.plan.known || w.plan.primary && (next.listsOthers() || next.branch() != nil)) {
		w.f.factReporter.mark(w.plan.group.Name)
		w.f.factReporter.wake()
	}
	// With the fence option, the master may have lost its connection to this instance too.
	cut := w.plan.group.Options.Fence && next.obs.Connected != was.obs.Connected
	if verdict || cut || next.obs.Info != was.obs.Info && (w.awaited || next.obs.Info.Differs(was.obs.Info)) {
		w.f.addNews(w.plan.group.Name)
	}
	if verdict && next.obs.Down != was.obs.Down {
		w.logVerdict(next.obs)
	}
}

func (w *watch) logVerdict(o detector.Observation) {
	if !o.Down {
		w.f.o.Log.Info("instance is no longer subjectively down", "master", w.plan.group.Name, "instance", w.addr.String())
		return
	}
	w.f.o.Log.Info("instance is subjectively down", "master", w.plan.group.Name, "instance", w.addr.String(),
		"cause", o.Why(), "silent_ms", time.Since(o.DownSince).Milliseconds())
}

// slot waits for a free dial slot and takes it. Like [watch.backOff], it keeps the down state
// current while it waits. If ctx is canceled, it returns false without a slot.
func (w *watch) slot(ctx context.Context) bool {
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
	until = w.sooner(until)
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
		w.judge(time.Now(), until)
	}
	return taken
}

// sooner returns at or the SDOWN deadline, whichever is earlier. The caller holds mu.
func (w *watch) sooner(at time.Time) time.Time {
	if d, ok := w.track.Deadline(w.limits()); ok && d.Before(at) {
		return d
	}
	return at
}

// wakeUp interrupts the current [watch.idle] or [watch.sleep]. The caller holds mu.
func (w *watch) wakeUp() {
	w.wake()
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

// replan switches the watch to a new plan. It aborts the connection only if the connection settings
// changed, or if the limits changed during a silence. A silence is never reset, and new limits are
// applied to it immediately.
func (w *watch) replan(p *plan) {
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.plan
	w.plan = p
	_, silent := w.track.Silence()
	if !p.sameWay(was) || silent && p.limits != was.limits {
		w.abort()
		w.failures = 0
	}
	if !p.sameWay(was) {
		w.rights = nil
	}
	if p.limits != was.limits {
		w.track.Judge(time.Now(), w.limits())
	}
	news := !p.sameFacts(was)
	if news {
		w.infoDue = time.Time{}
	}
	if news && p.primary || p.hot && !was.hot && w.f.o.Cluster.Leading() {
		w.urgent = true
	}
	w.publish()
	if w.urgent || !p.sameWay(was) || p.limits != was.limits {
		w.wakeUp()
	}
}

// countLost sets whether this watch is counted in [Fleet.lost]. The caller holds mu.
func (w *watch) countLost(lost bool) {
	switch {
	case lost && !w.lost:
		w.f.lost.Add(1)
	case !lost && w.lost:
		w.f.lost.Add(-1)
	}
	w.lost = lost
}

func timedOut(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}
