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

// errorLogInterval is the shortest time between two log lines about routing errors.
const errorLogInterval = time.Minute

// Remote are the masters and replicas as a cluster says, over gRPC. What it said last holds while no node can be reached.
type Remote struct {
	cluster *client.Client
	log     *slog.Logger

	mu           sync.Mutex
	config       *conf.Config
	restartWatch context.CancelFunc // begins the watch anew
	groups       map[string]proxy.Group
	synced       bool
	watchErr     error  // why no node says who the masters are
	lastLogged   string // what say said last, and when
	lastLoggedAt time.Time
	stale        bool // no leader vouches for what is known
	changed      chan struct{}
}

func NewRemote(cluster *client.Client, c *conf.Config, log *slog.Logger) *Remote {
	return &Remote{cluster: cluster, log: log, config: c, restartWatch: func() {}, groups: map[string]proxy.Group{}, changed: make(chan struct{})}
}

// Group implements [proxy.Source].
func (f *Remote) Group(name string) proxy.Group {
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.groups[name]
	g.Leaving = g.Leaving && !f.stale // how it ended would not be learnt
	return g
}

// Changed implements [proxy.Source].
func (f *Remote) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func (f *Remote) updateGroup(name string, edit func(*proxy.Group)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.groups[name]
	edit(&g)
	f.groups[name] = g
	close(f.changed)
	f.changed = make(chan struct{})
}

// Ready returns why the masters are not known yet.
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

// logRoutingError logs why clients wait in vain, once for each reason and once a minute at most.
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

// markSynced notes that a new watch has named every master that it follows. What was known of others is void: nobody would say that it has changed.
func (f *Remote) markSynced(named map[string]bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.synced = true
	maps.DeleteFunc(f.groups, func(name string, _ proxy.Group) bool { return !named[name] })
	close(f.changed)
	f.changed = make(chan struct{})
}

// SetConfig goes on with another configuration.
func (f *Remote) SetConfig(c *conf.Config) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.config = c
	f.restartWatch()
}

// Run follows until ctx ends.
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

func (f *Remote) watchMasters(ctx context.Context, c *conf.Config) error {
	var names []string
	for _, s := range c.Proxy.Services {
		names = append(names, s.Name)
	}
	named := map[string]bool{} // until the first sync; a watch that moves to another node names only what has changed
	for u, err := range f.cluster.Watch(ctx, names...) {
		switch {
		case err != nil:
			return err
		case u.Stale != f.stale: // this goroutine alone writes it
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

// diagnoseUnreachable finds out why no node can be reached, as long as none has answered. A watch only tries again.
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

// pollReplicas asks for the replicas of those masters whose readers they serve.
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
			if err == nil { // else those of before are the best that is known
				f.updateGroup(s.Name, func(g *proxy.Group) { g.Replicas, g.Silent = found, silent })
			} else if why == nil && len(f.Group(s.Name).Replicas) == 0 {
				why = fmt.Errorf("replicas of %s: %w", s.Name, err)
			}
		}
		if asked > 2 { // the first answers take a moment
			f.logRoutingError(why)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// listReplicas are those that are fit to read from, and the addresses of those that give no answer.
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

// usesTLS reports whether instances are dialled by TLS.
func usesTLS(option string, c *conf.Config) bool {
	return option == "yes" || option == "" && c.TLS.Replication
}
