// Package access checks logins, with the same users on every port of a node.
package access

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

const (
	// After freeFailures failed logins from one address within span, the answer to further failed ones is delayed by penalty.
	freeFailures  = 10
	failureWindow = time.Minute
	failureDelay  = time.Second
	// usersTimeout is how long a login or a change waits for the users of the cluster.
	usersTimeout = 2 * time.Second
	// maxSources bounds how many addresses are counted; beyond it all others count as one.
	maxSources = 4096
)

// Gate holds the users that may log in on a node.
type Gate struct {
	log    *slog.Logger
	users  atomic.Pointer[acl.Users] // all of them
	failed atomic.Int64

	mu           sync.Mutex
	fileUsers    acl.Users // of the node's file
	clusterUsers acl.Users // of the cluster
	sources      map[string]*failureCount
	subscribers  []*subscriber
	known        chan struct{} // closed once the users of the cluster are known; nil where there are none to come
}

// subscriber is a port that serves clients.
type subscriber struct {
	changed func(acl.Users)
	refused func(port, from, name string)
}

// failureCount is an address from which logins fail.
type failureCount struct {
	since time.Time
	n     int
}

// New returns a gate with the default user alone, without a password.
func New(log *slog.Logger) *Gate {
	g := &Gate{log: log.With("component", "access"), sources: map[string]*failureCount{}}
	g.Set(acl.Users{})
	return g
}

// Set replaces the users of the node's file, for open connections too.
func (g *Gate) Set(users acl.Users) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fileUsers = users
	g.mergeUsers()
}

// Expect is called before the gate is used: the users of the cluster are not known until [Gate.Share] is called. Until then the default user may seem to
// need no password.
func (g *Gate) Expect() { g.known = make(chan struct{}) }

// Known reports whether all users are known.
func (g *Gate) Known() bool {
	select {
	case <-g.known:
		return true
	default:
		return g.known == nil
	}
}

// Await waits until all users are known, for [usersTimeout] at most, and reports whether they are.
func (g *Gate) Await(ctx context.Context) bool {
	if g.Known() {
		return true
	}
	timer := time.NewTimer(usersTimeout)
	defer timer.Stop()
	select {
	case <-g.known:
	case <-timer.C:
	case <-ctx.Done():
	}
	return g.Known()
}

// Share replaces the users of the whole cluster. A user of the node's file takes precedence over one of the same name.
func (g *Gate) Share(users acl.Users) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.clusterUsers = users
	g.mergeUsers()
	if !g.Known() {
		close(g.known)
	}
}

// mergeUsers merges both; the caller holds mu.
func (g *Gate) mergeUsers() {
	all := g.fileUsers
	for _, name := range g.clusterUsers.Names() {
		if u, _ := g.clusterUsers.Get(name); g.clusterUsers.Defines(name) && !g.fileUsers.Defines(name) {
			all = all.With(u)
		}
	}
	g.users.Store(&all)
	for _, f := range g.subscribers {
		f.changed(all)
	}
}

// Follow calls changed for each change of the users, before that change is answered, until leave is called. changed must not change users. refused, if it
// is not nil, is called for each login that fails at a port whose name is given to [Gate.Login].
func (g *Gate) Follow(changed func(acl.Users), refused func(port, from, name string)) (leave func()) {
	f := &subscriber{changed, refused}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.subscribers = append(g.subscribers, f)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.subscribers = slices.DeleteFunc(g.subscribers, func(other *subscriber) bool { return other == f })
	}
}

// OfFile reports whether a user is defined in the node's file.
func (g *Gate) OfFile(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.fileUsers.Defines(name)
}

// Users are those who may log in now.
func (g *Gate) Users() acl.Users { return *g.users.Load() }

// Failed returns how many logins were refused since the start.
func (g *Gate) Failed() int64 { return g.failed.Load() }

// Login returns the user with this name and password. A refusal is delayed where many logins fail from one address. port names the port in ACL LOG;
// "" is the Sentinel port, which keeps that log.
func (g *Gate) Login(ctx context.Context, port, from, name, password string) (acl.User, bool) {
	u, in := g.Users().Login(name, password)
	if !in && !g.Known() {
		if !g.Await(ctx) {
			return acl.User{}, false // nobody can say whether it is right
		}
		u, in = g.Users().Login(name, password)
	}
	if in {
		return u, true
	}
	g.failed.Add(1)
	if port != "" {
		g.notifyRefused(port, from, name)
	}
	if g.countFailure(from, name) > freeFailures {
		select {
		case <-time.After(failureDelay):
		case <-ctx.Done():
		}
	}
	return acl.User{}, false
}

// notifyRefused tells the followers of a failed login.
func (g *Gate) notifyRefused(port, from, name string) {
	g.mu.Lock()
	all := slices.Clone(g.subscribers)
	g.mu.Unlock()
	for _, f := range all {
		if f.refused != nil {
			f.refused(port, from, name)
		}
	}
}

// countFailure counts a failed login, logs the first of a span, and returns how many there were in it.
func (g *Gate) countFailure(from, name string) int {
	if host, _, err := net.SplitHostPort(from); err == nil {
		from = host
	}
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sources[from]
	if s == nil && len(g.sources) >= maxSources {
		for at, old := range g.sources {
			if now.Sub(old.since) >= failureWindow {
				delete(g.sources, at)
			}
		}
		if len(g.sources) >= maxSources {
			from = ""
			s = g.sources[from]
		}
	}
	if s == nil || now.Sub(s.since) >= failureWindow {
		s = &failureCount{since: now}
		g.sources[from] = s
		g.log.Warn("authentication failed; further failures from this client within a minute are counted but not logged", "client", from, "user", text.Cut(name, 128))
	}
	s.n++
	return s.n
}
