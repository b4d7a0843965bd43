package proxy

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// target is an instance together with the role that it was chosen for.
type target struct {
	Backend
	isMaster bool
}

// acceptsNew reports whether the target may get a new connection: it must still have its role in g,
// and a master must not be leaving. Group.Unavailable is not checked.
func (a target) acceptsNew(g Group) bool {
	if a.isMaster {
		return a.Backend == g.Master && !g.Leaving
	}
	return slices.Contains(g.Replicas, a.Backend)
}

// isObsolete reports whether established connections to the target must be closed. That is the case
// for a master that has been or is being replaced, and for a replica that has been promoted. If the
// master is unknown, no target is obsolete, unless the source is untrusted. In synchronous mode, the
// gate drains a leaving master.
func (a target) isObsolete(g Group) bool {
	if g.Untrusted {
		return true
	}
	if a.isMaster {
		return a.isReplaced(g) || g.Master.Addr != "" && g.Leaving && g.Sync == nil
	}
	return g.Master.Addr == a.Addr
}

// isReplaced reports whether another instance than the target is known to be the master.
func (a target) isReplaced(g Group) bool { return g.Master.Addr != "" && g.Master.Addr != a.Addr }

// link is the connection of one client to an instance. It is registered before the dial starts.
type link struct {
	target target
	// cancel aborts the dial.
	cancel         context.CancelFunc
	client, server net.Conn // nil until attach
	// gate is nil for a link to a replica.
	gate *gate
	// barrier must release each reply. It is nil outside synchronous mode.
	barrier atomic.Pointer[barrier]
	// echo belongs to the goroutine that forwards the replies.
	echo    echoLimiter
	traffic traffic
	// drain is set when commands are no longer forwarded. It sets halfClosed when it sends the FIN,
	// and abandoned if the master has been replaced.
	drain                 atomic.Pointer[drain]
	halfClosed, abandoned atomic.Bool
	// finished is set after the last reply, and closed by close.
	finished, closed atomic.Bool
}

// close aborts the dial and closes both connections, even if data is in flight.
func (l *link) close() {
	l.cancel()
	l.closed.Store(true)
	if l.client != nil {
		_ = underlyingConn(l.client).Close()
		_ = underlyingConn(l.server).Close()
	}
}

// underlyingConn returns the connection beneath TLS, or c itself. Closing that connection skips the
// TLS close_notify, which could block on a peer that does not read.
func underlyingConn(c net.Conn) net.Conn {
	if over, ok := c.(interface{ NetConn() net.Conn }); ok {
		return over.NetConn()
	}
	return c
}

// registry tracks the links of a service by target.
//
// Every decision about a link queries the source while holding mu, and removeObsolete runs after
// every change of the source. So a link that races with a change is either refused, or found by the
// removeObsolete that follows.
type registry struct {
	group func() Group
	role  Role
	// gate is nil if the role never routes to the master.
	gate *gate

	mu      sync.Mutex
	links   map[target]map[*link]struct{}
	last    Group         // the group at the last change
	changed chan struct{} // closed and replaced when the group changes
}

func newRegistry(to Role, ask func() Group) *registry {
	return &registry{group: ask, role: to, links: map[target]map[*link]struct{}{}, changed: make(chan struct{})}
}

// refresh returns the current group from the source, and wakes the waiting clients if the group has
// changed. The caller must hold mu.
func (r *registry) refresh() Group {
	g := r.group()
	if l := r.last; g.Master != l.Master || g.Unavailable != l.Unavailable || g.Leaving != l.Leaving ||
		(g.Sync == nil) != (l.Sync == nil) || !slices.Equal(g.Replicas, l.Replicas) {
		r.last = g
		r.signal()
	}
	if r.gate != nil {
		r.gate.observe(g)
	}
	return g
}

// signal wakes the waiting clients. The caller must hold mu.
func (r *registry) signal() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// wake wakes the waiting clients after a change of the gate.
func (r *registry) wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.signal()
}

// reserve chooses a target for a new client and registers a link to it. It skips the addresses in
// failed until their retry times. The returned context is for the dial, and is canceled when the
// link is closed or released.
//
// If no target is available, the link is nil, and the channel is closed when that may have changed.
func (r *registry) reserve(
	ctx context.Context,
	failed map[string]time.Time,
) (l *link, dialCtx context.Context, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.refresh()
	due := func(b Backend) bool { return !time.Now().Before(failed[b.Addr]) }
	at, ok := r.choose(g, due)
	var admitted *barrier
	if ok && at.isMaster {
		if admitted, ok = r.gate.admit(g); !ok {
			// A reader need not wait for a barrier if a replica in another zone can serve it.
			at, ok = r.choose(g, func(b Backend) bool { return b != g.Master && due(b) })
		}
	}
	if !ok {
		return nil, nil, r.changed
	}
	ctx, cancel := context.WithCancel(ctx)
	l = &link{target: at, cancel: cancel}
	if at.isMaster {
		l.gate = r.gate
		l.barrier.Store(admitted)
	}
	if r.links[at] == nil {
		r.links[at] = map[*link]struct{}{}
	}
	r.links[at][l] = struct{}{}
	return l, ctx, nil
}

// choose picks a target in the proxy's own zone, or else in any zone. The caller must hold mu.
func (r *registry) choose(g Group, may func(Backend) bool) (target, bool) {
	if at, ok := r.chooseByRole(g, func(b Backend) bool { return slices.Contains(g.SameZone, b.Addr) && may(b) }); ok {
		return at, true
	}
	return r.chooseByRole(g, may)
}

// chooseByRole picks the master or the replica with the fewest links, as the registry's role requires.
// [ReplicasOrMaster] falls back to the master if no replica qualifies. It skips a master that
// is unavailable or leaving, and every backend for which may returns false. It returns false if no
// target remains. The caller must hold mu.
func (r *registry) chooseByRole(g Group, may func(Backend) bool) (target, bool) {
	if r.role != Master {
		var best target
		for _, b := range g.Replicas {
			if at := (target{Backend: b}); may(b) && (best.Addr == "" || len(r.links[at]) < len(r.links[best])) {
				best = at
			}
		}
		if best.Addr != "" || r.role == Replicas {
			return best, best.Addr != ""
		}
	}
	return target{g.Master, true}, g.Master.Addr != "" && !g.Unavailable && !g.Leaving && may(g.Master)
}

func anyBackend(Backend) bool { return true }

// hasTarget reports whether g has an instance for new clients.
func (r *registry) hasTarget(g Group) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.choose(g, anyBackend)
	return ok
}

// attach stores the two connections in a reserved link. It returns false if the link was closed,
// its target lost its role or its barrier ended during the dial.
func (r *registry) attach(l *link, client, server net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, here := r.links[l.target][l]; !here || !l.target.acceptsNew(r.group()) {
		return false
	}
	l.client, l.server = client, server
	if l.gate != nil && !l.gate.join(l) {
		l.client, l.server = nil, nil
		return false
	}
	return true
}

// release unregisters a link and cancels its dial. It does not close the connections.
func (r *registry) release(l *link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l.cancel()
	delete(r.links[l.target], l)
	if len(r.links[l.target]) == 0 {
		delete(r.links, l.target)
	}
}

// removeObsolete unregisters the links to obsolete targets. If another instance is available, it also
// unregisters the links to unresponsive replicas. It wakes the waiting clients if the group has
// changed. The result is that of removeLinks.
func (r *registry) removeObsolete() map[target][]*link {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.refresh()
	_, another := r.choose(g, anyBackend)
	return r.removeLinks(func(at target) bool {
		return at.isObsolete(g) || another && !at.isMaster && slices.Contains(g.Unresponsive, at.Addr)
	})
}

// removeAll is removeLinks for every target. The registry still accepts new links afterwards.
func (r *registry) removeAll() map[target][]*link {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.removeLinks(func(target) bool { return true })
}

// removeLinks unregisters the links of the selected targets. It aborts the dials in progress, and
// returns the attached links, which must be drained or closed. The caller must hold mu.
func (r *registry) removeLinks(which func(target) bool) map[target][]*link {
	var attached map[target][]*link
	for at, links := range r.links {
		if !which(at) {
			continue
		}
		if attached == nil {
			attached = map[target][]*link{}
		}
		for l := range links {
			if l.client == nil {
				l.cancel()
			} else {
				attached[at] = append(attached[at], l)
			}
		}
		delete(r.links, at)
	}
	return attached
}

// closeLinks closes the links, even if data is in flight.
func closeLinks(links []*link) {
	for _, l := range links {
		l.close()
	}
}
