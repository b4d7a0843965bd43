package proxy

import (
	"context"
	"errors"
	"time"
)

const (
	// superviseInterval is how often held replies and the barrier connection are checked for timeouts.
	superviseInterval = 250 * time.Millisecond
	// minUnresponsive is how long a master may be unresponsive before its barrier connection counts
	// as broken. A longer Settings.Wait takes precedence.
	minUnresponsive = 10 * time.Second
)

var errUnresponsive = errors.New("the master does not respond on the barrier connection")

// run runs one barrier after another, until the master leaves synchronous mode or ctx is done.
func (g *gate) run(ctx context.Context) {
	defer g.wakeClients()
	var lastWarned time.Time
	delays := reconnectBackoff.Start()
	for ctx.Err() == nil {
		b, group := g.nextBarrier()
		if b == nil {
			return
		}
		err := g.supervise(ctx, b)
		g.endBarrier(b, err)
		if b.snapshot().passedVersion != 0 {
			delays.Reset()
			lastWarned = time.Time{}
		}
		ordinary := errors.Is(err, errSyncOff) || errors.Is(err, errLeaving) || errors.Is(err, errMasterChanged)
		if !ordinary && ctx.Err() == nil && time.Since(lastWarned) >= warnInterval {
			lastWarned = time.Now()
			g.log.Warn("proxy cannot serve a master in synchronous mode; its clients were disconnected", "error", err)
		}
		g.awaitRetry(ctx, b, group.Revision, delays.Next())
	}
}

// nextBarrier binds the links to a new barrier, which holds their replies from now on. If the group
// is not in synchronous mode, it returns nil and run must return. It queries the source under the
// lock, so that it cannot miss a change that observe has ignored.
func (g *gate) nextBarrier() (*barrier, Group) {
	g.mu.Lock()
	defer g.mu.Unlock()
	group := g.proxy.options.Source.Group(g.name)
	if group.Sync == nil {
		g.stop, g.lastErr = nil, nil
		return nil, group
	}
	g.bind(newBarrier(g, group))
	return g.barrier, group
}

// endBarrier releases the held replies if synchronous mode was turned off. In any other case, it
// drops them and disconnects the clients, because another connection could lead to a process that
// has lost their writes.
func (g *gate) endBarrier(b *barrier, why error) {
	turnedOff := errors.Is(why, errSyncOff)
	b.queue.end(turnedOff)
	g.mu.Lock()
	g.barrier, g.drained, g.lastErr = nil, nil, why
	if turnedOff {
		g.bind(nil)
	}
	g.mu.Unlock()
	if !turnedOff {
		g.dropLinks(everyLink) // A barrier connection is never redialed for the same clients.
	}
}

// supervise runs a barrier, passes the changes of the source to it, and enforces its time limits. It
// returns the reason why the barrier ended, after the connection has been closed.
func (g *gate) supervise(ctx context.Context, b *barrier) error {
	ctx, stop := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		stop(b.run(ctx))
	}()
	tick := time.NewTicker(superviseInterval)
	defer tick.Stop()
	var drained <-chan struct{}
	var drainExpired <-chan time.Time
	stalled := false
	changed, group := g.proxy.options.Source.Changed(), g.proxy.options.Source.Group(g.name)
	for ctx.Err() == nil {
		if err := b.offer(group); err != nil {
			stop(err)
			break
		}
		if group.Leaving && drained == nil {
			drained, drainExpired = g.drain(b.master), time.After(syncFailoverDrain.limit)
		}
		select {
		case <-ctx.Done():
		case <-changed:
			changed, group = g.proxy.options.Source.Changed(), g.proxy.options.Source.Group(g.name)
		case <-drained:
			stop(errLeaving)
		case <-drainExpired:
			g.log.Warn("proxy could not release all replies before the failover", "connections", b.queue.length())
			stop(errLeaving)
		case <-tick.C:
			b.queue.wakeAll()
			state := b.snapshot()
			stalled = g.logStall(state, stalled)
			if state.isReleasing() {
				g.resumeAdmission() // An idle check can end a stall without a round.
			}
			if time.Since(state.lastReply) > max(minUnresponsive, g.proxy.settings.Load().Wait) {
				stop(errUnresponsive)
			}
		}
	}
	<-ended
	return context.Cause(ctx)
}

// logStall counts and logs the start of a stall, and logs its end. It returns whether the barrier is
// stalled now.
func (g *gate) logStall(state barrierState, was bool) bool {
	why := state.whyHeld()
	stalled := why != nil && !errors.Is(why, errNotOpenYet) && !errors.Is(why, errNoRunID)
	switch {
	case stalled && !was:
		g.stalls.Add(1)
		g.log.Warn("proxy cannot release the master's replies", "reason", why)
	case was && !stalled:
		g.log.Info("proxy releases the master's replies again")
	}
	return stalled
}

// awaitRetry returns after the delay, or earlier if the group no longer has the revision with which
// the last barrier was created. It does not return during a failover, because the leader waits for
// the barrier connections to close. If synchronous mode is off, it returns immediately, unless the
// last barrier knew a newer state.
func (g *gate) awaitRetry(ctx context.Context, last *barrier, tried uint64, delay time.Duration) {
	expired := time.After(delay)
	for due := false; ctx.Err() == nil; {
		changed, group := g.proxy.options.Source.Changed(), g.proxy.options.Source.Group(g.name)
		if group.Sync == nil && !last.knowsNewerThan(group) {
			return
		}
		if group.Sync != nil && !group.Leaving && (due || group.Revision != tried) {
			return
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-expired:
			due = true
		}
	}
}
