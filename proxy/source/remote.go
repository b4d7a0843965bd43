package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// errorLogInterval is the minimum time between two log lines about routing errors.
const errorLogInterval = time.Minute

// Remote is the [proxy.Source] of a standalone proxy. It gets the masters and replicas from a
// cluster over gRPC. While no node is reachable, it keeps the last known addresses.
type Remote struct {
	cluster *client.Client
	log     *slog.Logger

	mu           sync.Mutex
	config       *conf.Config
	restartWatch context.CancelFunc
	groups       map[string]proxy.Group
	synced       bool
	watchErr     error  // why the masters could not be fetched
	lastLogged   string // the last routing error that was logged
	lastLoggedAt time.Time
	stale        bool // no leader confirms the known addresses
	changed      chan struct{}
}

// NewRemote returns a source for the proxies in c. It knows no addresses until [Remote.Run] runs.
func NewRemote(cluster *client.Client, c *conf.Config, log *slog.Logger) *Remote {
	return &Remote{cluster: cluster, log: log, config: c, restartWatch: func() {}, groups: map[string]proxy.Group{}, changed: make(chan struct{})}
}

// Group implements [proxy.Source].
func (f *Remote) Group(name string) proxy.Group {
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.groups[name]
	g.Leaving = g.Leaving && !f.stale // A stale watch would never report how the failover ended.
	return g
}

// Changed implements [proxy.Source].
func (f *Remote) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

// updateGroup applies edit to the named group and signals Changed.
func (f *Remote) updateGroup(name string, edit func(*proxy.Group)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.groups[name]
	edit(&g)
	f.groups[name] = g
	close(f.changed)
	f.changed = make(chan struct{})
}

// Ready returns nil if the master of every configured proxy is known, and otherwise the reason.
func (f *Remote) Ready() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.synced && f.watchErr != nil {
		return f.watchErr
	}
	if !f.synced {
		return errors.New("no node has reported the master addresses yet; check the endpoints and that the nodes are running")
	}
	for _, s := range f.config.Proxy.Services {
		if f.groups[s.Name].Master.Addr == "" {
			return fmt.Errorf("no master named %s", s.Name)
		}
	}
	return nil
}

// logRoutingError logs why clients cannot be routed, unless the same error was logged last or
// errorLogInterval has not passed. A nil err marks a recovery, after which the same error may be
// logged again.
func (f *Remote) logRoutingError(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		f.lastLogged = ""
		return
	}
	if now := time.Now(); err.Error() != f.lastLogged && (f.lastLoggedAt.IsZero() || now.Sub(f.lastLoggedAt) >= errorLogInterval) {
		f.lastLogged, f.lastLoggedAt = err.Error(), now
		f.log.Error("proxy cannot route clients", "error", err)
	}
}

// markSynced records that a new watch has delivered its initial list of masters, which is named. It
// drops all other groups, because they would no longer be updated.
func (f *Remote) markSynced(named map[string]bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.synced = true
	maps.DeleteFunc(f.groups, func(name string, _ proxy.Group) bool { return !named[name] })
	close(f.changed)
	f.changed = make(chan struct{})
}

// SetConfig switches to another configuration and restarts the watch.
func (f *Remote) SetConfig(c *conf.Config) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.config = c
	f.restartWatch()
}

// Run watches the masters and polls the replicas until ctx is done. It restarts a failed watch.
func (f *Remote) Run(ctx context.Context) {
	for ctx.Err() == nil {
		watch, again := context.WithCancel(ctx)
		f.mu.Lock()
		c := f.config
		f.restartWatch = again
		f.mu.Unlock()
		var replicas sync.WaitGroup
		replicas.Go(func() { f.pollReplicas(watch, c) })
		err := f.watchMasters(watch, c)
		if status.Code(err) == grpccodes.Unauthenticated {
			err = fmt.Errorf("%s; use --password-file FILE and --login USER", status.Convert(err).Message())
		}
		if watch.Err() == nil {
			f.mu.Lock()
			f.watchErr = fmt.Errorf("cannot get the master addresses from the nodes: %w", err)
			f.mu.Unlock()
			f.logRoutingError(f.Ready())
			select {
			case <-watch.Done():
			case <-time.After(pollInterval):
			}
		}
		again()
		replicas.Wait()
	}
}

// watchMasters applies the updates of one watch, until the watch fails or ctx is done.
func (f *Remote) watchMasters(ctx context.Context, c *conf.Config) error {
	var names []string
	for _, s := range c.Proxy.Services {
		names = append(names, s.Name)
	}
	// named collects the masters until the first sync, and is nil afterwards. Later syncs cannot be
	// used, because a watch that moves to another node sends only the changes.
	named := map[string]bool{}
	for u, err := range f.cluster.Watch(ctx, names...) {
		switch {
		case err != nil:
			return err
		case u.Stale != f.stale: // only this goroutine writes f.stale
			f.mu.Lock()
			f.stale = u.Stale
			close(f.changed)
			f.changed = make(chan struct{})
			f.mu.Unlock()
		}
		switch {
		case u.Synced && named != nil:
			f.markSynced(named)
			named = nil
		case u.Removed:
			f.updateGroup(u.Master.Name, func(g *proxy.Group) { *g = proxy.Group{} })
		case u.Master.Addr != "":
			if named != nil {
				named[u.Master.Name] = true
			}
			f.updateGroup(u.Master.Name, func(g *proxy.Group) {
				g.Master, g.Leaving = proxy.Backend{Addr: u.Master.Addr, TLS: usesTLS(u.Master.TLS, c)}, u.Master.Leaving
			})
		}
	}
	return ctx.Err()
}

// diagnoseUnreachable records why no node is reachable, if the watch has never synced. The watch
// itself retries without reporting the reason.
func (f *Remote) diagnoseUnreachable(ctx context.Context, c *conf.Config) {
	f.mu.Lock()
	synced := f.synced
	f.mu.Unlock()
	if synced || len(c.Proxy.Services) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, err := sentinelv1.NewSentinelServiceClient(f.cluster).WatchMasters(ctx, &sentinelv1.WatchMastersRequest{Names: []string{c.Proxy.Services[0].Name}})
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		f.mu.Lock()
		f.watchErr = none
		f.mu.Unlock()
	}
}

// pollReplicas refreshes the replicas for the proxies that route to replicas, and logs routing
// errors. It does so every pollInterval until ctx is done.
func (f *Remote) pollReplicas(ctx context.Context, c *conf.Config) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for asked := 1; ; asked++ {
		f.diagnoseUnreachable(ctx, c)
		why := f.Ready()
		for _, s := range c.Proxy.Services {
			if s.To == raftfsm.ProxyMaster {
				continue
			}
			found, silent, err := f.listReplicas(ctx, c, s.Name)
			if err == nil { // on an error, keep the previous replicas
				f.updateGroup(s.Name, func(g *proxy.Group) { g.Replicas, g.Silent = found, silent })
			} else if why == nil && len(f.Group(s.Name).Replicas) == 0 {
				why = fmt.Errorf("replicas of %s: %w", s.Name, err)
			}
		}
		if asked > 2 { // the first responses take a moment
			f.logRoutingError(why)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// listReplicas returns the replicas of a master that can serve reads, and the addresses of those
// that are down for a reason other than authentication.
func (f *Remote) listReplicas(ctx context.Context, c *conf.Config, name string) (found []proxy.Backend, silent []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*pollInterval)
	defer cancel()
	r, err := sentinelv1.NewSentinelServiceClient(f.cluster).ListReplicas(ctx,
		&sentinelv1.ListReplicasRequest{Name: name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return nil, nil, err
	}
	secure := f.Group(name).Master.TLS
	for _, in := range r.GetReplicas() {
		o := in.GetObservation()
		at := client.HostPort(cmp.Or(in.GetAnnounced(), in.GetAddress()))
		near := c.Proxy.MaxLag == 0 || o.GetLagBytes() >= 0 && o.GetLagBytes() <= c.Proxy.MaxLag
		inService := in.GetMaintenance() == nil && in.GetQuarantine() == nil
		if inService && o.GetConnected() && !o.GetDown() && !o.GetAuthRejected() && !o.GetLoading() && o.GetLinkUp() && near {
			found = append(found, proxy.Backend{Addr: at, TLS: secure})
		} else if o.GetDown() && o.GetCause() != sentinelv1.Cause_CAUSE_AUTH {
			silent = append(silent, at)
		}
	}
	return found, silent, nil
}

// usesTLS reports whether a group's instances require TLS. The master's tls option takes precedence
// over tls-replication.
func usesTLS(option string, c *conf.Config) bool {
	return option == "yes" || option == "" && c.TLS.Replication
}
