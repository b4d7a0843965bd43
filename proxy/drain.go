package proxy

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

const (
	// drainPollInterval is how often a drain checks its links if nothing has woken it.
	drainPollInterval = 2 * time.Millisecond
	// largeReplyGap is the longest expected pause between two parts of one reply.
	largeReplyGap = 250 * time.Millisecond
	// abandonedReadTimeout is how long a master that has been replaced may take to send more bytes.
	// It may be hung, and its clients should move to its successor.
	abandonedReadTimeout = 10 * time.Millisecond
)

// drainPlan has the time limits of one kind of drain, and selects the help that it gets.
type drainPlan struct {
	// patience is how long a link may wait for a reply that the proxy cannot bring about.
	patience time.Duration
	// limit is when the remaining links are closed, even if they have replies to forward.
	limit time.Duration
	// inspect is set if the master is asked about the links that seem to wait for a reply. With
	// inspectAll, it is asked about every link, which takes longer but relies on no estimate.
	inspect, inspectAll bool
	// switching is set if the links are drained because their master is being replaced.
	switching bool
	// leaderCloses is set if every link stays open, within the patience, until the leader closes it or
	// the failover ends.
	leaderCloses bool
}

var (
	// asyncFailoverDrain needs no inspection. The leader does not wait for it, and closes the clients
	// itself while writes are paused, when no pop can be served.
	asyncFailoverDrain = drainPlan{
		patience: 4 * time.Second, limit: 5 * time.Second, switching: true, leaderCloses: true,
	}
	// syncFailoverDrain must finish before writes are paused, because a pause blocks the barrier. The
	// leader waits for it.
	syncFailoverDrain = drainPlan{
		patience: 20 * time.Millisecond, limit: 500 * time.Millisecond, inspect: true, switching: true,
	}
	// stopDrain runs while other clients keep writing. Its patience outlasts the timeout of common
	// blocking pops, such as Sidekiq's 2 s.
	stopDrain = drainPlan{patience: 2500 * time.Millisecond, limit: 3 * time.Second, inspect: true, inspectAll: true}
	// replicaStopDrain is short, because a read can be repeated.
	replicaStopDrain = drainPlan{patience: 100 * time.Millisecond, limit: 250 * time.Millisecond}
)

// drain closes links to one instance without losing their replies. It stops forwarding commands
// immediately, but half-closes the server side of a link only when no reply is outstanding, because
// Redis discards its unsent output when it reads the FIN. The relay then forwards the remaining
// bytes, up to the server's EOF.
type drain struct {
	drainPlan
	proxy  *Proxy
	log    *slog.Logger
	name   string
	target target
	// links holds the links that have not forwarded their last reply yet.
	links []*link
	began time.Time
	// progress is signaled by the relays. Its capacity is 1.
	progress chan struct{}
	// inspection is the master's last report, and inspecting is set while more reports may follow.
	inspection *inspection
	inspecting bool
}

// beginDrain stops forwarding the commands of attached links to one target of the named group. It
// skips the links that are already being drained. The caller must call run.
func (p *Proxy) beginDrain(name string, at target, links []*link, plan drainPlan) *drain {
	d := &drain{
		drainPlan: plan, proxy: p, log: p.options.Log.With("master", name, "instance", at.Addr), name: name,
		target: at, began: time.Now(), progress: make(chan struct{}, 1),
	}
	for _, l := range links {
		if l.drain.CompareAndSwap(nil, d) {
			d.links = append(d.links, l)
		}
	}
	return d
}

// run returns when all links have forwarded their last reply, or have been closed at the limit.
func (d *drain) run() {
	ctx, cancel := context.WithTimeout(context.Background(), d.limit)
	defer cancel()
	d.inspecting = d.inspect && d.proxy.options.DialInspector != nil
	if d.advance(); len(d.links) == 0 {
		return
	}
	var inspections <-chan *inspection
	if d.inspecting && slices.ContainsFunc(d.links, func(l *link) bool { return !l.halfClosed.Load() }) {
		var stop func()
		inspections, stop = d.startInspector(ctx)
		defer stop()
	}
	tick := time.NewTicker(drainPollInterval)
	defer tick.Stop()
	for ; len(d.links) > 0; d.advance() {
		select {
		case <-ctx.Done():
			d.closeRemaining()
			return
		case <-tick.C:
		case <-d.progress:
		case d.inspection, d.inspecting = <-inspections:
			if !d.inspecting {
				inspections = nil
			}
		}
	}
}

// advance half-closes the links that wait for no reply, and forgets those that have finished.
func (d *drain) advance() {
	d.links = slices.DeleteFunc(d.links, func(l *link) bool { return l.finished.Load() })
	group := d.proxy.options.Source.Group(d.name)
	replaced := d.switching && d.target.isReplaced(group)
	if d.leaderCloses && group.Leaving && !replaced && d.isPatient() {
		return
	}
	for _, l := range d.links {
		if replaced && l.abandoned.CompareAndSwap(false, true) {
			l.limitRead()
		}
		if !l.halfClosed.Load() && (replaced || !d.awaitsReply(l)) {
			l.halfClosed.Store(true)
			// A TLS shutdown could block behind a command that is being written.
			_ = closeWrite(underlyingConn(l.server))
		}
	}
}

// awaitsReply reports whether a link should stay open for a reply. The master's report takes
// precedence over the estimate from the link's traffic.
func (d *drain) awaitsReply(l *link) bool {
	if l.traffic.sending.Load() {
		return true
	}
	if d.inspecting && d.inspection == nil {
		return d.inspectAll || l.traffic.unanswered.Load() || l.traffic.isInLargeReply(largeReplyGap)
	}
	if client, listed := d.inspection.find(l); listed {
		return client.HasOutput || client.Blocked && (d.inspection.unblocks || d.isPatient())
	}
	return l.traffic.unanswered.Load() && d.isPatient() || l.traffic.isInLargeReply(min(d.patience, largeReplyGap))
}

func (d *drain) isPatient() bool { return time.Since(d.began) < d.patience }

// closeRemaining closes the links that have not finished within the limit.
func (d *drain) closeRemaining() {
	d.log.Warn("proxy closed connections before their last reply; the instance or the clients were too slow",
		"connections", len(d.links), "limit", d.limit)
	for _, l := range d.links {
		l.close()
	}
}

// isDraining reports whether the link's commands are no longer forwarded.
func (l *link) isDraining() bool { return l.drain.Load() != nil }

// reportProgress makes the link's drain, if it has one, check its links again.
func (l *link) reportProgress() {
	if d := l.drain.Load(); d != nil {
		select {
		case d.progress <- struct{}{}:
		default:
		}
	}
}

// limitRead limits the time in which a replaced master must send its next bytes.
func (l *link) limitRead() {
	timeout := abandonedReadTimeout
	if l.traffic.isInLargeReply(largeReplyGap) {
		timeout = largeReplyGap
	}
	_ = l.server.SetReadDeadline(time.Now().Add(timeout))
}
