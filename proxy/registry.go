package proxy

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

// target is an instance and what it is for those who are connected to it. A connection ends when it is that no more.
type target struct {
	Backend
	isMaster bool
}

// acceptsNew reports whether a new connection may go there.
func (a target) acceptsNew(g Group) bool {
	if a.isMaster {
		return a.Backend == g.Master && !g.Leaving
	}
	return slices.Contains(g.Replicas, a.Backend)
}

// isObsolete reports whether a connection that stands must end: another one is the master or about to be it, or a replica has become it. What is not known ends
// nothing.
func (a target) isObsolete(g Group) bool {
	if a.isMaster {
		return g.Master.Addr != "" && (g.Master.Addr != a.Addr || g.Leaving)
	}
	return g.Master.Addr == a.Addr
}

// link is a client's connection to an instance, from before it is dialled.
type link struct {
	target target
	// cancel ends the dialling.
	cancel         context.CancelFunc
	client, server net.Conn // nil until the client is handed over
}

// close closes both sides at once, whatever is under way.
func (l *link) close() {
	l.cancel()
	if l.client != nil {
		_ = underlyingConn(l.client).Close()
		_ = underlyingConn(l.server).Close()
	}
}

// underlyingConn is the connection beneath TLS, which says no farewell to a peer that does not read.
func underlyingConn(c net.Conn) net.Conn {
	if over, ok := c.(interface{ NetConn() net.Conn }); ok {
		return over.NetConn()
	}
	return c
}

// registry has the links of a service by their places. Every question to the source that decides on a link is asked under its lock, and review asks
// after each change. So a link is either refused, or found by the review that follows the change.
type registry struct {
	group func() Group
	role  Role

	mu      sync.Mutex
	links   map[target]map[*link]struct{}
	last    Group         // the last answer
	changed chan struct{} // closed when an answer differs from the one before
}

func newRegistry(to Role, ask func() Group) *registry {
	return &registry{group: ask, role: to, links: map[target]map[*link]struct{}{}, changed: make(chan struct{})}
}

// refresh asks the source, and wakes those who wait where the answer is another one than before. The caller holds the lock.
func (r *registry) refresh() Group {
	g := r.group()
	if l := r.last; g.Master != l.Master || g.Away != l.Away || g.Leaving != l.Leaving || !slices.Equal(g.Replicas, l.Replicas) {
		r.last = g
		close(r.changed)
		r.changed = make(chan struct{})
	}
	return g
}

// reserve makes a link to where a new client belongs, passing over the addresses that failed it until their times. Where there is nobody, it is nil, and news is
// closed when that may have changed. The context is for dialling, and ends with the link.
func (r *registry) reserve(ctx context.Context, failed map[string]time.Time) (l *link, dialling context.Context, news <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, ok := r.choose(r.refresh(), func(b Backend) bool { return !time.Now().Before(failed[b.Addr]) })
	if !ok {
		return nil, nil, r.changed
	}
	ctx, cancel := context.WithCancel(ctx)
	l = &link{target: at, cancel: cancel}
	if r.links[at] == nil {
		r.links[at] = map[*link]struct{}{}
	}
	r.links[at][l] = struct{}{}
	return l, ctx, nil
}

// choose is the master, or the replica with the fewest links.
func (r *registry) choose(g Group, may func(Backend) bool) (target, bool) {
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
	return target{g.Master, true}, g.Master.Addr != "" && !g.Away && !g.Leaving && may(g.Master)
}

func anyBackend(Backend) bool { return true }

// hasTarget reports whether there is an instance for new clients.
func (r *registry) hasTarget() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.choose(r.group(), anyBackend)
	return ok
}

// attach gives the client over to the server that was dialled for it. It is false where the server is not what it was chosen for any more.
func (r *registry) attach(l *link, client, server net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, here := r.links[l.target][l]; !here || !l.target.acceptsNew(r.group()) {
		return false
	}
	l.client, l.server = client, server
	return true
}

// release forgets a link.
func (r *registry) release(l *link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l.cancel()
	delete(r.links[l.target], l)
	if len(r.links[l.target]) == 0 {
		delete(r.links, l.target)
	}
}

// closeObsolete cuts the links whose instance is not what it was for them any more, and counts the clients among them.
func (r *registry) closeObsolete() int {
	r.mu.Lock()
	g := r.refresh()
	_, another := r.choose(g, anyBackend)
	ended := r.removeLinks(func(at target) bool {
		return at.isObsolete(g) || another && !at.isMaster && slices.Contains(g.Silent, at.Addr)
	})
	r.mu.Unlock()
	return closeLinks(ended)
}

// closeAll ends all links.
func (r *registry) closeAll() {
	r.mu.Lock()
	all := r.removeLinks(func(target) bool { return true })
	r.mu.Unlock()
	closeLinks(all)
}

// removeLinks removes the links of some places. The caller holds the lock, and cuts them without it: that takes a while where they are many.
func (r *registry) removeLinks(which func(target) bool) []map[*link]struct{} {
	var out []map[*link]struct{}
	for at, links := range r.links {
		if which(at) {
			out = append(out, links)
			delete(r.links, at)
		}
	}
	return out
}

func closeLinks(ended []map[*link]struct{}) (clients int) {
	for _, links := range ended {
		for l := range links {
			if l.client != nil {
				clients++
			}
			l.close()
		}
	}
	return clients
}
