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

// watch probes one instance. This file is the way of a probe from its timer to the verdict: [watch.run] connects, [watch.idle] waits until the
// next probe is due, [watch.probe] sends it and waits for the reply, [watch.judge] holds the instance down once it was silent for down-after, and
// [watch.publish] makes that known. Between two probes, [watch.lend] lets an order go over the connection where no other can be made.
//
// One goroutine does all of it; only in the midst of a silence is there a second one, which tries another connection. Every wait, for the network
// too, ends at the latest when the verdict is due, so that it falls then and not at the next probe.
type watch struct {
	f    *Fleet
	addr raftfsm.Addr
	seed uint64          // where on the grid its probes lie
	ctx  context.Context // ends with the watch
	stop context.CancelFunc
	// snapshot is what others see of it.
	snapshot atomic.Pointer[snapshot]
	woken    chan struct{} // ends a wait for time or for a dial slot
	loans    chan *loan    // at most one, that [watch.lend] has not looked at yet
	loop     watchdog.Loop // rests while it waits for time or the network
	tried    atomic.Bool   // an attempt to connect has ended
	redial   atomic.Bool   // a refresh is waiting for a connection

	mu       sync.Mutex
	plan     *plan
	track    detector.Track
	pingTime time.Duration
	info     *detector.Info
	infoAt   time.Time // when info was asked for
	infoPlan *plan     // the plan under which it was
	writes   detector.Writes
	symptoms *detector.Symptoms
	roleAt   time.Time // since when it says the role that info says
	turnedAt time.Time // when it was seen to change its role last
	began    detector.Beginning
	start    *detector.Start
	synced   string    // the replication id under which it was read in sync, and that it has shown since
	infoDue  time.Time // when the next INFO is due
	urgent   bool      // an INFO is wanted now
	pinged   bool      // the last probe was a PING that could not wait for an INFO
	awaited  bool      // somebody waits for the INFO that was asked for last
	// abort ends what the goroutine does on its present connection, or its attempt to get one; wake ends only its listening between two probes.
	abort, wake context.CancelFunc
	failures    int    // attempts to connect since the last reply
	gone        bool   // the last one was refused or reset: there is no process
	handshake   string // why TLS failed the last time, though the instance answered
	fault       string // why it could not be asked the last time, or what was wrong with its answer
	// spare is a second connection that answered; seconding: one is being tried, seconded: when one was tried last.
	spare     *redisconn.Conn
	seconding bool
	seconded  time.Time
	lost      bool    // the fleet counts it among those that do not answer
	rights    *rights // nil: to be asked for
}

// snapshot is what a watch publishes. It is immutable.
type snapshot struct {
	obs detector.Observation
	// plan under which the verdict holds, and the one under which the INFO was asked for; nil without one.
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

// run probes over one connection after the other until the watch is stopped.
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

// leave undoes at its end what the watch has beside it.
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

// idle listens on the connection until the next probe is due, or wanted at once, or somebody wants to use the connection: a break is known the
// moment it happens. It returns false when the connection is of no more use.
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

// probe sends a PING, or an INFO in its place, and waits for the reply, however long: meanwhile it judges, and has another connection tried. It
// returns false when the connection is of no more use.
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
		// The reply may have arrived while this process was not there: only what is not there now is late.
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

// reply is what came of a probe.
type reply struct {
	kind  detector.ProbeKind
	class detector.ReplyClass
	info  *detector.Info
	err   error // the connection failed
}

// ask sends a probe, or reads on for the reply to the last one.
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

// bounded is a context with a deadline that costs no timer: a connection takes the deadline for its own. It is not for
// dialling, which waits for Done.
type bounded struct {
	context.Context
	until time.Time
}

// Deadline is the bound.
func (b bounded) Deadline() (time.Time, bool) { return b.until, true }

// lastLook is for what has arrived and was not seen yet.
const lastLook = time.Millisecond

// bound is how long to wait for a reply before something is to be done: at half of down-after another connection is tried,
// then the verdict falls, then one is tried again and again. The caller holds mu.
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

// heard takes what came of a probe that was sent at a moment under a plan.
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

// broken records that the connection broke or could not be made. The caller holds mu.
func (w *watch) broken(now time.Time, err error) {
	w.track.Broken(now, redisconn.CauseOf(err))
	w.fault = redisconn.Words(err)
}

// answered records a reply, on whichever connection. The caller holds mu.
func (w *watch) answered(now time.Time, kind detector.ProbeKind, class detector.ReplyClass) {
	w.track.Answered(now, kind, class)
	if !w.track.Refused() || !class.Acceptable() { // INFO succeeds although PING gets MISCONF
		w.fault = class.Fault()
	}
	if class.Acceptable() {
		w.failures = 0
	}
	w.track.Judge(now, w.limits())
}

// judge brings the verdict up to date at a moment that had been planned. Where the process was not there in between, it
// counts afresh instead. The caller holds mu.
func (w *watch) judge(now, planned time.Time) {
	downAfter := w.plan.limits.DownAfter
	if detector.Doubts(now.Sub(planned), downAfter) || detector.Doubts(w.f.Overdue(now), downAfter) {
		w.track.Doubt(now)
	}
	if w.track.Judge(now, w.limits()) {
		w.publish()
	}
}

// paused counts afresh after a pause of the process.
func (w *watch) paused(pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if detector.Doubts(pause, w.plan.limits.DownAfter) {
		w.track.Doubt(time.Now())
	}
}

// publish makes what is known visible, and wakes those to whom it matters. The caller holds mu.
func (w *watch) publish() {
	was := w.snapshot.Load()
	next := &snapshot{obs: w.track.Observation(w.addr), plan: w.plan, infoPlan: w.infoPlan, rights: w.rights, synced: w.synced}
	next.obs.PingTime, next.obs.Info, next.obs.InfoAt, next.obs.RoleSince, next.obs.Writes = w.pingTime, w.info, w.infoAt, w.roleAt, w.writes
	next.obs.Began, next.obs.Start, next.obs.Handshake, next.obs.Fault = w.began, w.start, w.handshake, w.fault
	next.obs.Symptoms = w.symptoms
	if next.obs.Connected && next.obs.LatestCause == raftfsm.CauseTimeout {
		next.obs.Fault = "" // the instance hangs now, whatever was wrong before
	}
	if w.rights != nil {
		next.obs.Denied, next.obs.FormerLogin, next.obs.SavesNothing = w.rights.denied, w.rights.former, w.rights.savesNothing
		next.obs.Modules = w.rights.modules
	}
	w.snapshot.Store(next)
	_, silent := w.track.Silence()
	if w.ctx.Err() != nil { // the instance concerns nobody any more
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
	cut := w.plan.group.Options.Fence && next.obs.Connected != was.obs.Connected // the master may have lost it, too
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

// slot waits until a slot for a dial is free and takes it, and judges the instance as [watch.backOff] does. If the context is cancelled, it returns
// false without a slot.
func (w *watch) slot(ctx context.Context) bool {
	for ctx.Err() == nil {
		if !w.sleep(ctx, time.Now().Add(time.Hour), w.f.dials) {
			continue
		}
		if ctx.Err() == nil {
			return true
		}
		<-w.f.dials // the slot came together with the end
	}
	return false
}

// sleep returns when a slot is taken, with true, and else with false: at the moment, at the end of the context, when the watch is woken, or when a
// deadline has passed and the instance was judged.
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

// sooner is the moment at which the verdict is due where that comes before the given one. The caller holds mu.
func (w *watch) sooner(at time.Time) time.Time {
	if d, ok := w.track.Deadline(w.limits()); ok && d.Before(at) {
		return d
	}
	return at
}

// wakeUp ends the goroutine's present wait. The caller holds mu.
func (w *watch) wakeUp() {
	w.wake()
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

// replan goes on under another plan. Probes under way are disturbed only where the way to the instance changed, or where a
// silence is to be measured by another limit; the count of the silence goes on in any case, and what is at hand is judged
// anew at once.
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

// countLost has the fleet count the watch among those whose instance does not answer. The caller holds mu.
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
