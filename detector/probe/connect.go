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
func (pr *prober) openConn(ctx context.Context) *redisconn.Conn {
	pr.mu.Lock()
	conn := pr.spare
	pr.spare = nil
	pr.mu.Unlock()
	if conn == nil {
		// Dialing needs twice the stack that probing does, and a goroutine rarely gives stack back.
		var dialing sync.WaitGroup
		dialing.Go(func() { conn = pr.connect(ctx) })
		dialing.Wait()
	}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if conn == nil {
		pr.track.RecordClosed()
		pr.publish()
		return nil
	}
	pr.conn = conn
	pr.track.RecordConnected()
	pr.tlsError = ""
	pr.infoDue = time.Time{} // The instance may have restarted, so read INFO first.
	return conn
}

// connect dials the instance, with a back-off between attempts, until it has a connection. If the
// instance is a crashed master, a failed attempt may also request INFO from its replicas. It
// returns nil if ctx is canceled first.
func (pr *prober) connect(ctx context.Context) *redisconn.Conn {
	var lastDial time.Duration
	for ctx.Err() == nil {
		pr.backOff(ctx, lastDial)
		if !pr.acquireDialSlot(ctx) {
			break
		}
		began := time.Now()
		if conn := pr.dialOnce(ctx); conn != nil {
			return conn
		}
		lastDial = time.Since(began)
		pr.refreshReplicasAfterCrash()
		pr.checkReplicasAfterBadTLS()
	}
	return nil
}

// backOff waits until the next connection attempt is due, and updates the down state if a deadline
// passes meanwhile. A refresh shortens the wait as far as the redial rate limit allows, because a
// restarted instance may be back and a command is waiting for its INFO.
func (pr *prober) backOff(ctx context.Context, lastDial time.Duration) {
	began, delay := time.Now(), pr.retryDelay(lastDial)
	for ctx.Err() == nil {
		if pr.redialRequested.Load() {
			delay = min(delay, redialPeriod(crashRedialPeriod, pr.f.unreachable.Load()))
		}
		if time.Since(began) >= delay {
			break
		}
		pr.sleep(ctx, began.Add(delay), nil)
	}
	pr.redialRequested.Store(false)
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
func (pr *prober) retryDelay(lastDial time.Duration) time.Duration {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if pr.dialAttempts == 0 {
		return 0
	}
	period, crashAfter := pr.plan.period(), pr.plan.limits.Crash
	if pr.replacedDuringCrash() {
		crashAfter = pr.plan.group.Options.CrashAfter
	}
	pause := period
	if _, silent := pr.track.SilenceSince(); silent {
		pause = min(period, max(silentRedialPeriod-lastDial, gridStep))
	}
	if pr.processGone && (crashAfter > 0 || pr.plan.restartGuarded && pr.f.opts.Cluster.Leading()) {
		pause = crashRedialPeriod
	}
	pause = redialPeriod(pause, pr.f.unreachable.Load())
	delay := pause*3/4 + rand.N(pause/2)
	if since, gone := pr.track.RefusingSince(); gone && crashAfter > 0 {
		if left := time.Until(since.Add(crashAfter)); left > 0 {
			delay = min(delay, left)
		}
	}
	at, pending := pr.track.Deadline(pr.limits())
	if left := time.Until(at); pending && left > period*3/8 {
		return min(delay, left-period/8-rand.N(period/4))
	}
	return delay
}

// dialOnce dials once and records the result. It returns nil on failure. The caller must hold a
// dial slot, which this method releases.
func (pr *prober) dialOnce(ctx context.Context) *redisconn.Conn {
	pr.mu.Lock()
	p := pr.plan
	now := time.Now()
	pr.track.RecordSent(now)
	pr.dialAttempts++
	pr.publish()
	downAt, mayBecomeDown := pr.track.Deadline(pr.limits())
	pr.mu.Unlock()
	within := ctx
	if mayBecomeDown {
		var cancel context.CancelFunc
		within, cancel = context.WithDeadline(ctx, downAt)
		defer cancel()
	}
	pr.loop.Rest()
	conn, err := pr.dial(within, p)
	pr.loop.Step()
	pr.tried.Store(true)
	if err == nil {
		return conn
	}
	done := time.Now()
	pr.mu.Lock()
	defer pr.mu.Unlock()
	cutAtDownDeadline := isTimeout(err) && mayBecomeDown && !done.Before(downAt)
	cause := redisconn.CauseOf(err)
	// A dying process may still accept connections and then reset them.
	pr.processGone = cause == raftfsm.CauseRefused || cause == raftfsm.CauseReset
	class, refused := redisconn.Refusal(err)
	switch {
	case ctx.Err() != nil:
		pr.track.RecordClosed()
	case refused:
		pr.track.RecordClosed()
		pr.recordRefusal(done, class, err)
	case redisconn.IsLocalError(err):
		pr.track.RecordLocalError(done, err.Error())
	case cutAtDownDeadline:
		pr.track.RecordClosed() // The SDOWN deadline cut the dial short, so keep the earlier cause.
	default:
		pr.recordBreak(done, err)
	}
	pr.publish()
	switch {
	case cutAtDownDeadline:
		pr.updateDownState(done, downAt)
	case isTimeout(err), pr.processGone:
		pr.updateDownState(done, done)
	}
	return nil
}

// recordRefusal records that the instance has rejected a new connection with err. The caller holds mu.
func (pr *prober) recordRefusal(now time.Time, class detector.ReplyClass, err error) {
	if pr.tlsError = redisconn.DescribeTLSError(err); pr.tlsError == "" {
		pr.recordReply(now, detector.ProbeLogin, class)
	} else {
		pr.track.RecordTLSFailure(now)
		pr.track.UpdateDownState(now, pr.limits())
	}
	pr.fault = redisconn.DescribeError(err)
}

// dial connects to the instance. The caller must hold a dial slot, which is released when the dial
// finishes or after [maxDialSlotTime], whichever is earlier.
func (pr *prober) dial(ctx context.Context, p *plan) (*redisconn.Conn, error) {
	free := sync.OnceFunc(func() { <-pr.f.dials })
	defer free()
	defer time.AfterFunc(maxDialSlotTime, free).Stop()
	conn, err := pr.f.opts.Dialer.Dial(ctx, p.targetWithin(p.dialTimeout()), clientName)
	if err == nil {
		conn.SetExchangeTimeout(0) // Probes and borrowers have their own deadlines.
	}
	return conn, err
}

// secondConnDue reports whether to try a second connection now, for an overdue probe that was sent at the given
// time. The attempt at half of down-after is exempt from the rate limit, because it can prevent a false SDOWN.
// The caller holds mu.
func (pr *prober) secondConnDue(now, sent time.Time) bool {
	if pr.secondConnPending || pr.spare != nil {
		return false
	}
	if half := pr.halfwayToDown(); pr.secondConnAt.Before(half) && !now.Before(half) {
		return true
	}
	period := pr.f.secondConnPeriod(min(pr.plan.dialTimeout(), silentRedialPeriod))
	return min(now.Sub(sent), now.Sub(pr.secondConnAt)) >= period
}

// startSecondConn tries a PING over a second connection in the background while the first is
// unresponsive, because a firewall may have dropped the established flow, or the host may have been
// reset. A reply on either connection counts. The second connection replaces the first only after an
// acceptable reply, because at maxclients no other can be opened. The caller holds mu.
func (pr *prober) startSecondConn(ctx context.Context) {
	now := time.Now()
	pr.secondConnPending, pr.secondConnAt = true, now
	pr.track.RecordSent(now)
	p, until := pr.plan, now.Add(pr.published.obs.Timeout(pr.plan.dialTimeout()))
	pr.f.proberGoroutines.Go(func() {
		within, cancel := context.WithDeadline(ctx, until)
		defer cancel()
		conn, class, err := pr.dialAndPing(within, p)
		defer pr.checkReplicasAfterBadTLS()
		pr.mu.Lock()
		defer pr.mu.Unlock()
		pr.secondConnPending = false
		refusal, refused := redisconn.Refusal(err)
		switch {
		case err == nil:
			pr.recordReply(time.Now(), detector.ProbePing, class)
		case refused:
			pr.recordRefusal(time.Now(), refusal, err)
		default:
			return // The failure proves nothing while the first connection is open.
		}
		pr.publish()
		if conn == nil {
			return
		}
		if !class.Acceptable() || ctx.Err() != nil {
			_ = conn.Close()
			return
		}
		pr.spare = conn
		pr.abort()
	})
}

// waitAndDial waits for a dial slot, and opens a new connection.
func (pr *prober) waitAndDial(ctx context.Context, p *plan) (*redisconn.Conn, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case pr.f.dials <- struct{}{}:
		return pr.dial(ctx, p)
	}
}

// dialAndPing opens a new connection and sends PING. On success, the caller owns the connection.
func (pr *prober) dialAndPing(ctx context.Context, p *plan) (*redisconn.Conn, detector.ReplyClass, error) {
	conn, err := pr.waitAndDial(ctx, p)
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
