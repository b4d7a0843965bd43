package probe

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// clientName is the name of probe connections in CLIENT LIST.
const clientName = "sentineld-probe"

const (
	// maxConcurrentDials limits concurrent dials when many connections are needed at once, such as
	// at startup or after a network switch fails.
	maxConcurrentDials = 64
	// maxDialSlotTime is the longest time for which a dial occupies a slot, so that dials to hosts
	// that drop packets do not delay dials to healthy hosts.
	maxDialSlotTime = 100 * time.Millisecond
)

// openConn returns the spare connection if there is one, and otherwise dials until it succeeds. It
// returns nil if ctx is canceled first.
func (w *watch) openConn(ctx context.Context) *redisconn.Conn {
	w.mu.Lock()
	conn := w.spare
	w.spare = nil
	w.mu.Unlock()
	if conn == nil {
		// Dialing needs twice the stack that probing does, and a goroutine rarely gives stack back.
		var dialing sync.WaitGroup
		dialing.Go(func() { conn = w.connect(ctx) })
		dialing.Wait()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if conn == nil {
		w.track.RecordClosed()
		w.publish()
		return nil
	}
	w.conn = conn
	w.track.RecordConnected()
	w.tlsError = ""
	w.infoDue = time.Time{} // The instance may have restarted, so read INFO first.
	return conn
}

// connect dials the instance, with a back-off between attempts, until it has a connection. If the
// instance is a crashed master, a failed attempt may also request INFO from its replicas. It
// returns nil if ctx is canceled first.
func (w *watch) connect(ctx context.Context) *redisconn.Conn {
	var lastDial time.Duration
	for ctx.Err() == nil {
		w.backOff(ctx, lastDial)
		if !w.acquireDialSlot(ctx) {
			break
		}
		began := time.Now()
		if conn := w.dialOnce(ctx); conn != nil {
			return conn
		}
		lastDial = time.Since(began)
		w.refreshReplicasAfterCrash()
	}
	return nil
}

// backOff waits until the next connection attempt is due, and updates the down state if a deadline
// passes meanwhile. A refresh shortens the wait as far as the redial rate limit allows, because a
// restarted instance may be back and a command is waiting for its INFO.
func (w *watch) backOff(ctx context.Context, lastDial time.Duration) {
	began, delay := time.Now(), w.retryDelay(lastDial)
	for ctx.Err() == nil {
		if w.redialRequested.Load() {
			delay = min(delay, redialPeriod(crashRedialPeriod, w.f.unreachable.Load()))
		}
		if time.Since(began) >= delay {
			break
		}
		w.sleep(ctx, began.Add(delay), nil)
	}
	w.redialRequested.Store(false)
}

// retryDelay returns how long to wait before the next connection attempt. The first attempt after a
// break is immediate. Later attempts are one probe period apart, or further if many instances are
// unreachable, with jitter because many connections may have broken at once. One extra attempt
// comes just before the SDOWN deadline, to find a process that is back within down-after.
//
// During a silence, the period is at most [silentRedialPeriod], which includes lastDial, the duration of
// the previous attempt.
//
// A master whose process has exited is redialed much more often in two cases. With the restart
// guard, the leader does so because it has little time to react if the master returns without its
// data. With crash-after, every node does so, and also dials at the moment when crash-after
// expires, regardless of the rate limit, because a crash counts only if the port still refuses
// connections.
func (w *watch) retryDelay(lastDial time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dialAttempts == 0 {
		return 0
	}
	period, crashAfter := w.plan.period(), w.plan.limits.Crash
	if w.replacedDuringCrash() {
		crashAfter = w.plan.group.Options.CrashAfter
	}
	pause := period
	if _, silent := w.track.SilenceSince(); silent {
		pause = min(period, max(silentRedialPeriod-lastDial, gridStep))
	}
	if w.processGone && (crashAfter > 0 || w.plan.restartGuarded && w.f.opts.Cluster.Leading()) {
		pause = crashRedialPeriod
	}
	pause = redialPeriod(pause, w.f.unreachable.Load())
	delay := pause*3/4 + rand.N(pause/2)
	if since, gone := w.track.RefusingSince(); gone && crashAfter > 0 {
		if left := time.Until(since.Add(crashAfter)); left > 0 {
			delay = min(delay, left)
		}
	}
	at, pending := w.track.Deadline(w.limits())
	if left := time.Until(at); pending && left > period*3/8 {
		return min(delay, left-period/8-rand.N(period/4))
	}
	return delay
}

// dialOnce dials once and records the result. It returns nil on failure. The caller must hold a
// dial slot, which this method releases.
func (w *watch) dialOnce(ctx context.Context) *redisconn.Conn {
	w.mu.Lock()
	p := w.plan
	now := time.Now()
	w.track.RecordSent(now)
	w.dialAttempts++
	w.publish()
	until, cutAtDownDeadline := now.Add(p.dialTimeout()), false
	if d, ok := w.track.Deadline(w.limits()); ok && d.Before(until) {
		until, cutAtDownDeadline = d, true
	}
	w.mu.Unlock()
	within, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	w.loop.Rest()
	conn, err := w.dial(within, p)
	w.loop.Step()
	w.tried.Store(true)
	if err == nil {
		return conn
	}
	done := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	cause := redisconn.CauseOf(err)
	// A dying process may still accept connections and then reset them.
	w.processGone = cause == raftfsm.CauseRefused || cause == raftfsm.CauseReset
	class, refused := redisconn.Refusal(err)
	switch {
	case ctx.Err() != nil:
		w.track.RecordClosed()
	case refused:
		w.track.RecordClosed()
		w.tlsError = redisconn.DescribeTLSError(err)
		w.recordReply(done, detector.ProbeLogin, class)
		w.fault = redisconn.DescribeError(err)
	case redisconn.IsLocalError(err):
		w.track.RecordLocalError(done, err.Error())
	case isTimeout(err) && cutAtDownDeadline:
		w.track.RecordClosed() // The SDOWN deadline cut the dial short, so keep the earlier cause.
	default:
		w.recordBreak(done, err)
	}
	w.publish()
	switch {
	case isTimeout(err):
		w.updateDownState(done, until)
	case w.processGone:
		w.updateDownState(done, done)
	}
	return nil
}

// dial connects to the instance. The caller must hold a dial slot, which is released when the dial
// finishes or after [maxDialSlotTime], whichever is earlier.
func (w *watch) dial(ctx context.Context, p *plan) (*redisconn.Conn, error) {
	free := sync.OnceFunc(func() { <-w.f.dials })
	defer free()
	defer time.AfterFunc(maxDialSlotTime, free).Stop()
	return w.f.opts.Dialer.Dial(ctx, p.target, clientName)
}

// secondConnDue reports whether to try a second connection now, for an overdue probe that was sent at the given
// time. The attempt at half of down-after is exempt from the rate limit, because it can prevent a false SDOWN.
// The caller holds mu.
func (w *watch) secondConnDue(now, sent time.Time) bool {
	if w.secondConnPending || w.spare != nil {
		return false
	}
	if half := w.halfwayToDown(); w.secondConnAt.Before(half) && !now.Before(half) {
		return true
	}
	period := w.f.secondConnPeriod(min(w.plan.dialTimeout(), silentRedialPeriod))
	return min(now.Sub(sent), now.Sub(w.secondConnAt)) >= period
}

// startSecondConn tries a PING over a second connection in the background while the first is
// unresponsive, because a firewall may have dropped the established flow, or the host may have been
// reset. A reply on either connection counts. The second connection replaces the first only after an
// acceptable reply, because at maxclients no other can be opened. The caller holds mu.
func (w *watch) startSecondConn(ctx context.Context) {
	now := time.Now()
	w.secondConnPending, w.secondConnAt = true, now
	w.track.RecordSent(now)
	p, until := w.plan, now.Add(w.plan.dialTimeout())
	w.f.watchGoroutines.Go(func() {
		within, cancel := context.WithDeadline(ctx, until)
		defer cancel()
		conn, class, err := w.dialAndPing(within, p)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.secondConnPending = false
		refusal, refused := redisconn.Refusal(err)
		switch {
		case err == nil:
			w.recordReply(time.Now(), detector.ProbePing, class)
		case refused:
			w.tlsError = redisconn.DescribeTLSError(err)
			w.recordReply(time.Now(), detector.ProbeLogin, refusal)
		default:
			return // The failure proves nothing while the first connection is open.
		}
		w.publish()
		if conn == nil {
			return
		}
		if !class.Acceptable() || ctx.Err() != nil {
			_ = conn.Close()
			return
		}
		w.spare = conn
		w.abort()
	})
}

// dialAndPing waits for a dial slot, opens a new connection and sends PING. On success, the caller
// owns the connection.
func (w *watch) dialAndPing(ctx context.Context, p *plan) (*redisconn.Conn, detector.ReplyClass, error) {
	select {
	case <-ctx.Done():
		return nil, detector.ReplyNone, ctx.Err()
	case w.f.dials <- struct{}{}:
	}
	conn, err := w.dial(ctx, p)
	if err != nil {
		return nil, detector.ReplyNone, err
	}
	class, err := conn.Ping(ctx)
	if err != nil {
		_ = conn.Close()
		return nil, class, err
	}
	return conn, class, nil
}
