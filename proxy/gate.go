package proxy

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// gate tracks the links to one master from all ports of a proxy. In synchronous mode, it binds them
// to a barrier. Otherwise it has no goroutine and no connection, and replies pass through.
//
// mu may be locked while a registry's lock is held, but not the other way round.
type gate struct {
	proxy *Proxy
	name  string
	log   *slog.Logger
	// rounds counts the rounds that passed, and stalls those that took longer than stallAfter.
	rounds, stalls atomic.Int64
	// awaitingRelease is set if a new client waits until replies can be released.
	awaitingRelease atomic.Bool
	running         sync.WaitGroup

	mu sync.Mutex
	// registries belong to the services that use the gate.
	registries []*registry
	links      map[*link]struct{}
	// stop ends the goroutine of run. It is nil unless the master is in synchronous mode.
	stop context.CancelFunc
	// barrier is nil outside synchronous mode, and between two barriers.
	barrier *barrier
	// drained is not nil during a drain, and is closed when the last link has left.
	drained chan struct{}
	// lastErr is why the previous barrier ended.
	lastErr error
}

// acquireGate returns the gate of a master for a service's registry. The caller must hold p.mu.
func (p *Proxy) acquireGate(name string, r *registry) *gate {
	g := p.gates[name]
	if g == nil {
		g = &gate{proxy: p, name: name, log: p.options.Log.With("master", name), links: map[*link]struct{}{}}
		p.gates[name] = g
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.registries = append(g.registries, r)
	return g
}

// releaseGate undoes acquireGate after a service's last client has left. If no other service uses
// the gate, it closes the barrier connection.
func (p *Proxy) releaseGate(g *gate, r *registry) {
	p.mu.Lock()
	g.mu.Lock()
	g.registries = slices.DeleteFunc(g.registries, func(other *registry) bool { return other == r })
	unused := len(g.registries) == 0
	if unused {
		delete(p.gates, g.name)
		if g.stop != nil {
			g.stop()
		}
	}
	g.mu.Unlock()
	p.mu.Unlock()
	if unused {
		g.running.Wait()
	}
}

// observe starts to hold replies if the group is in synchronous mode.
func (g *gate) observe(group Group) {
	if group.Sync == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stop == nil {
		ctx, stop := context.WithCancel(context.Background())
		g.stop = stop
		g.running.Go(func() {
			defer stop()
			g.run(ctx)
		})
	}
}

// admit reports whether a new client may be connected to the master of the group. In synchronous
// mode, it also returns the barrier for that client, which is open before the client is dialed. A
// client waits while replies cannot be released, because a pop whose reply is dropped destroys a job.
func (g *gate) admit(group Group) (*barrier, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if group.Sync == nil {
		return nil, g.stop == nil
	}
	b := g.barrier
	if b == nil || g.drained != nil || b.master.Addr != group.Master.Addr {
		return nil, false
	}
	if !b.snapshot().isReleasing() {
		g.awaitingRelease.Store(true)
	}
	return b, b.snapshot().isReleasing() // A round may have passed before the flag was set.
}

// resumeAdmission wakes the clients that wait because replies could not be released.
func (g *gate) resumeAdmission() {
	if g.awaitingRelease.Load() && g.awaitingRelease.Swap(false) {
		g.wakeClients()
	}
}

// join adds a connected link. It returns false if the barrier has changed since admit.
func (g *gate) join(l *link) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if b := l.barrier.Load(); b != g.barrier || b == nil && g.stop != nil || g.drained != nil {
		return false
	}
	g.links[l] = struct{}{}
	return true
}

// leave removes a link that has no more replies to forward.
func (g *gate) leave(l *link) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.remove(l)
}

// remove removes a link, if it is present. The caller must hold mu.
func (g *gate) remove(l *link) {
	if _, present := g.links[l]; !present {
		return
	}
	delete(g.links, l)
	if g.drained != nil && len(g.links) == 0 {
		close(g.drained)
	}
}

// drain drains the links because a failover has started. The returned channel is closed when their
// replies have been forwarded. No link can join until the barrier has ended.
func (g *gate) drain(master Backend) <-chan struct{} {
	drained := make(chan struct{})
	g.mu.Lock()
	g.drained = drained
	links := slices.Collect(maps.Keys(g.links))
	if len(links) == 0 {
		close(drained)
	}
	g.mu.Unlock()
	g.running.Go(g.proxy.beginDrain(g.name, target{master, true}, links, syncFailoverDrain).run)
	return drained
}

// dropLinks closes and removes the selected links. They stay bound to their barrier, so no later
// barrier can release the bytes that they have read.
func (g *gate) dropLinks(which func(*link) bool) {
	var dropped []*link
	g.mu.Lock()
	for l := range g.links {
		if which(l) {
			dropped = append(dropped, l)
			g.remove(l)
		}
	}
	g.mu.Unlock()
	closeLinks(dropped)
}

func everyLink(*link) bool { return true }

// bind makes b the barrier of the gate and of all its links. The caller must hold mu.
func (g *gate) bind(b *barrier) {
	g.barrier, g.drained = b, nil
	for l := range g.links {
		l.barrier.Store(b)
	}
}

// wakeClients makes the waiting clients of all ports call admit again.
func (g *gate) wakeClients() {
	g.mu.Lock()
	registries := slices.Clone(g.registries)
	g.mu.Unlock()
	for _, r := range registries {
		r.wake()
	}
}

// whyHeld returns the reason why the replies of a master in synchronous mode cannot be released now,
// or nil if they can. The caller must hold mu.
func (g *gate) whyHeld() error {
	if g.barrier == nil {
		return cmp.Or(g.lastErr, errNotOpenYet)
	}
	state := g.barrier.snapshot()
	err := state.whyHeld()
	if state.passedVersion == 0 && (err == nil || errors.Is(err, errNotOpenYet)) {
		return cmp.Or(g.lastErr, err) // The new barrier may fail in the same way.
	}
	return err
}

// report fills in the fields of a status that concern synchronous mode.
func (g *gate) report(group Group, st *Status) {
	st.Barriers, st.Stalls = g.rounds.Load(), g.stalls.Load()
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.barrier
	if g.stop == nil && group.Sync == nil {
		return
	}
	if err := g.whyHeld(); err != nil {
		st.SyncError = err.Error()
	}
	if b != nil {
		st.SyncVersion, st.HeldReplies = b.snapshot().passedVersion, b.queue.length()
	}
}
