// Package access authenticates clients and limits their connections. All ports of a node share the
// same users.
package access

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

const (
	// After freeFailures failed logins from one address within failureWindow, the response to each
	// further failed login is delayed by failureDelay.
	freeFailures  = 10
	failureWindow = time.Minute
	failureDelay  = time.Second
	// usersTimeout is how long a login or a request waits for the cluster's users to be loaded.
	usersTimeout = 2 * time.Second
	// maxSources limits the number of client addresses whose failures are counted separately.
	// Addresses beyond the limit share one counter.
	maxSources = 4096
)

// Gate authenticates clients against the users of the node's own files and the users of the
// cluster. It is safe for concurrent use.
type Gate struct {
	// Logins gets the failures of [Gate.Login]. The Sentinel port adds its clients and its other refusals.
	Logins *LoginRecord

	log    *slog.Logger
	users  atomic.Pointer[acl.Users] // fileUsers and clusterUsers, merged.
	failed atomic.Int64

	mu           sync.Mutex
	fileUsers    acl.Users
	clusterUsers acl.Users
	sources      map[string]*failureCount
	subscribers  []*subscriber
	// known is closed when the cluster's users have been loaded. It is nil if none are expected.
	known chan struct{}
}

// subscriber holds the callbacks that were passed to [Gate.Subscribe].
type subscriber struct {
	changed func(acl.Users)
	refused func(port, from, name string)
}

// failureCount counts the failed logins from one address in the current failureWindow.
type failureCount struct {
	since time.Time
	n     int
}

// New returns a gate that has only the default user, without a password.
func New(log *slog.Logger) *Gate {
	g := &Gate{Logins: newLoginRecord(), log: log.With("component", "access"), sources: map[string]*failureCount{}}
	g.SetFileUsers(acl.Users{})
	return g
}

// SetFileUsers replaces the users that are defined in the node's own files. The change also applies
// to open connections.
func (g *Gate) SetFileUsers(users acl.Users) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fileUsers = users
	g.mergeUsers()
}

// ExpectClusterUsers marks the cluster's users as unknown until [Gate.SetClusterUsers] is called.
// While they are unknown, the default user may wrongly appear to need no password.
// ExpectClusterUsers must be called before the gate is used.
func (g *Gate) ExpectClusterUsers() { g.known = make(chan struct{}) }

// UsersLoaded reports whether the cluster's users have been loaded, or none are expected.
func (g *Gate) UsersLoaded() bool {
	select {
	case <-g.known:
		return true
	default:
		return g.known == nil
	}
}

// AwaitUsers waits up to [usersTimeout] for the cluster's users, and reports whether they are
// loaded.
func (g *Gate) AwaitUsers(ctx context.Context) bool {
	if g.UsersLoaded() {
		return true
	}
	timer := time.NewTimer(usersTimeout)
	defer timer.Stop()
	select {
	case <-g.known:
	case <-timer.C:
	case <-ctx.Done():
	}
	return g.UsersLoaded()
}

// SetClusterUsers replaces the cluster's users, marks them as loaded and notifies the subscribers.
// A user in the node's own files takes precedence over a cluster user with the same name.
func (g *Gate) SetClusterUsers(users acl.Users) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.clusterUsers = users
	g.mergeUsers()
	if !g.UsersLoaded() {
		close(g.known)
	}
}

// mergeUsers recomputes the effective users and notifies the subscribers. The caller must hold mu.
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

// Subscribe registers callbacks until leave is called. changed must not be nil. It is called for
// each later change of the users, before the change is acknowledged. It runs with the gate locked,
// so it must not call a method that takes the lock. If refused is not nil, it is called for each
// failed [Gate.Login] that names a port.
func (g *Gate) Subscribe(changed func(acl.Users), refused func(port, from, name string)) (leave func()) {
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

// IsFileUser reports whether the user is defined in the node's own files.
func (g *Gate) IsFileUser(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.fileUsers.Defines(name)
}

// Users returns the current users, including disabled ones, from the node's files and the cluster.
func (g *Gate) Users() acl.Users { return *g.users.Load() }

// FailedLogins returns the number of failed logins since the node started.
func (g *Gate) FailedLogins() int64 { return g.failed.Load() }

// Login returns the user with this name and password, and reports whether the credentials are
// valid. from is the client's address. A failed login is counted and reported to the subscribers,
// and after many failures from one host the refusal is delayed. If the cluster's users are not
// loaded yet, Login waits for them before it refuses.
//
// port is the name of the port in ACL LOG. The Sentinel port passes "", because it maintains that
// log itself.
func (g *Gate) Login(ctx context.Context, port, from, name, password string) (acl.User, bool) {
	u, in := g.Users().Login(name, password)
	if !in && !g.UsersLoaded() {
		if !g.AwaitUsers(ctx) {
			return acl.User{}, false // The credentials cannot be verified yet.
		}
		u, in = g.Users().Login(name, password)
	}
	if in {
		return u, true
	}
	g.failed.Add(1)
	g.Logins.AddRefusal(cmp.Or(port, doctor.SentinelPort), from)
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

// notifyRefused reports a failed login to the subscribers.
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

// countFailure counts a failed login and returns the number of failures from that client host in
// the current window. It logs only the first failure of a window.
func (g *Gate) countFailure(from, name string) int {
	from = HostOf(from)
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
		g.log.Warn(
			"authentication failed; further failures from this client within a minute are counted but not logged",
			"client", from, "user", text.Cut(name, 128),
		)
	}
	s.n++
	return s.n
}
