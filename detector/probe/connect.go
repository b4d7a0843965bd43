package probe

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// clientName is what the instance's CLIENT LIST shows for a probe's connection.
const clientName = "sentineld-probe"

const (
	// dialsInFlight bounds the burst when many connections are to be made at once: at a start, or when a switch takes many instances away.
	dialsInFlight = 64
	// slotTime is how long a dial counts as one of them at most: dials to hosts that swallow packets must not keep the living waiting.
	slotTime = 100 * time.Millisecond
)

// open gets a new connection, or takes the one that answered beside the last; nil where the attempt was aborted.
func (w *watch) open(ctx context.Context) *redisconn.Conn {
	w.mu.Lock()
	conn := w.spare
	w.spare = nil
	w.mu.Unlock()
	if conn == nil {
		conn = w.connect(ctx)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if conn == nil {
		w.track.Dropped()
		w.publish()
		return nil
	}
	w.track.Connected()
	w.handshake = ""
	w.infoDue = time.Time{} // another process may answer now
	return conn
}

// connect tries until a connection stands, or the context ends.
func (w *watch) connect(ctx context.Context) *redisconn.Conn {
	for ctx.Err() == nil {
		w.backOff(ctx)
		if !w.slot(ctx) {
			break
		}
		if conn := w.attempt(ctx); conn != nil {
			return conn
		}
		w.askLinks()
	}
	return nil
}

// backOff waits until the next attempt to connect is due, and judges the instance whenever a deadline passes meanwhile.
// A refresh shortens the wait as far as the rate limit on redials allows: a restarted instance may be back, and a command is waiting for its INFO.
func (w *watch) backOff(ctx context.Context) {
	began, delay := time.Now(), w.retryDelay()
	for ctx.Err() == nil {
		if w.redial.Load() {
			delay = min(delay, redialPeriod(guardPeriod, w.f.lost.Load()))
		}
		if time.Since(began) >= delay {
			break
		}
		w.sleep(ctx, began.Add(delay), nil)
	}
	w.redial.Store(false)
}

// retryDelay is nothing before the first attempt after a break, then the period of probes, or more where many are lost, with one
// attempt more just before the verdict, so that a process that comes back within down-after is found. It is jittered: many may
// have broken at once. A master whose process is gone is tried far more often by the leader, which may have little time
// once it is back without its data, and by every node where a crash counts as down after a time of its own: then at the end of that time too,
// however many are lost, since the crash counts only if the port still refuses.
func (w *watch) retryDelay() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failures == 0 {
		return 0
	}
	period := w.plan.period()
	pause := redialPeriod(period, w.f.lost.Load())
	if w.gone && (w.plan.limits.Crash > 0 || w.plan.guarded && w.f.o.Cluster.Leading()) {
		pause = redialPeriod(guardPeriod, w.f.lost.Load())
	}
	delay := pause*3/4 + rand.N(pause/2)
	if since, gone := w.track.Gone(); gone && w.plan.limits.Crash > 0 {
		if left := time.Until(since.Add(w.plan.limits.Crash)); left > 0 {
			delay = min(delay, left)
		}
	}
	at, pending := w.track.Deadline(w.limits())
	if left := time.Until(at); pending && left > period*3/8 {
		return min(delay, left-period/8-rand.N(period/4))
	}
	return delay
}

// attempt dials once; nil where that fails. The caller holds a slot, which is given back.
func (w *watch) attempt(ctx context.Context) *redisconn.Conn {
	w.mu.Lock()
	p := w.plan
	now := time.Now()
	w.track.Sent(now)
	w.failures++
	w.publish()
	until, verdict := now.Add(p.dialTimeout()), false
	if d, ok := w.track.Deadline(w.limits()); ok && d.Before(until) {
		until, verdict = d, true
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
	w.gone = cause == raftfsm.CauseRefused || cause == raftfsm.CauseReset // as it dies, it takes connections that it never answers
	class, refused := redisconn.Refusal(err)
	switch {
	case ctx.Err() != nil:
		w.track.Dropped()
	case refused:
		w.track.Dropped()
		w.handshake = redisconn.Handshake(err)
		w.answered(done, detector.ProbeLogin, class)
		w.fault = redisconn.Words(err)
	case redisconn.OwnFault(err):
		w.track.Unseen(done, err.Error())
	case timedOut(err) && verdict:
		w.track.Dropped() // cut short by the verdict, which stands on what was seen before
	default:
		w.broken(done, err)
	}
	w.publish()
	switch {
	case timedOut(err):
		w.judge(done, until)
	case w.gone:
		w.judge(done, done)
	}
	return nil
}

// dial connects. The caller holds a slot, which is given back.
func (w *watch) dial(ctx context.Context, p *plan) (*redisconn.Conn, error) {
	free := sync.OnceFunc(func() { <-w.f.dials })
	defer free()
	defer time.AfterFunc(slotTime, free).Stop()
	return w.f.o.Dialer.Dial(ctx, p.target, clientName)
}

// second tries another connection while the first is silent: a firewall may have dropped the established flow. An answer
// on either counts, and the first is kept until there is one: at maxclients it is the only one there is. The caller holds mu.
func (w *watch) second(ctx context.Context) {
	now := time.Now()
	if w.seconding || w.spare != nil || now.Before(w.seconded.Add(redialPeriod(0, w.f.lost.Load()))) {
		return
	}
	w.seconding, w.seconded = true, now
	w.track.Sent(now)
	p, until := w.plan, now.Add(w.plan.dialTimeout())
	w.f.members.Go(func() {
		within, cancel := context.WithDeadline(ctx, until)
		defer cancel()
		conn, class, err := w.tryAnother(within, p)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.seconding = false
		said, refused := redisconn.Refusal(err)
		switch {
		case err == nil:
			w.answered(time.Now(), detector.ProbePing, class)
		case refused:
			w.handshake = redisconn.Handshake(err)
			w.answered(time.Now(), detector.ProbeLogin, said)
		default:
			return // no evidence: the first connection stands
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

func (w *watch) tryAnother(ctx context.Context, p *plan) (*redisconn.Conn, detector.ReplyClass, error) {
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
