package proxysource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/config"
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
	config       *config.Config
	restartWatch context.CancelFunc
	groups       map[string]proxy.Group
	renamed      map[string]map[string]string // the rename-command option, by master name
	protected    map[string]bool              // see [client.Update.ProtectedMode], by master name
	synced       bool
	watchErr     error  // why the masters could not be fetched
	lastLogged   string // the last routing error that was logged
	lastLoggedAt time.Time
	stale        bool // no leader confirms the known addresses
	changed      chan struct{}
}

// NewRemote returns a source for the proxies in c. It knows no addresses until [Remote.Run] runs.
func NewRemote(cluster *client.Client, c *config.Config, log *slog.Logger) *Remote {
	return &Remote{
		cluster: cluster, log: log, config: c, restartWatch: func() {}, groups: map[string]proxy.Group{},
		renamed: map[string]map[string]string{}, protected: map[string]bool{}, changed: make(chan struct{}),
	}
}

// Group implements [proxy.Source]. It returns the last known addresses without contacting a node,
// or the zero Group for an unknown name. It never sets Unavailable, and sets Leaving only while a
// leader confirms the addresses.
func (r *Remote) Group(name string) proxy.Group {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.groups[name]
	g.Leaving = g.Leaving && !r.stale // A stale watch would never report how the failover ended.
	return g
}

// IsExempt implements [proxy.Options.IsExempt]. A standalone proxy stores nothing, so the cluster
// decides by the age of the master. Nodes of v0.16.0 exempt every master.
func (r *Remote) IsExempt(s proxy.Service) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.protected[s.Name]
}

// Hosts returns the hosts of all instances that clients may currently be routed to.
func (r *Remote) Hosts() (hosts []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.groups {
		for _, b := range append([]proxy.Backend{g.Master}, g.Replicas...) {
			if at, err := raftfsm.ParseAddr(b.Addr); err == nil {
				hosts = append(hosts, at.Host)
			}
		}
	}
	return hosts
}

// Changed returns a channel that is closed when a group may have changed, or when the watch loses
// or regains its leader. It is closed only once, so get a new channel for each wait.
func (r *Remote) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

// updateGroup applies edit to the named group, which it creates if necessary, and signals Changed.
// edit runs with mu held.
func (r *Remote) updateGroup(name string, edit func(*proxy.Group)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.groups[name]
	edit(&g)
	r.groups[name] = g
	close(r.changed)
	r.changed = make(chan struct{})
}

// Ready returns nil if the master of every configured proxy is known, and otherwise the reason.
// Once the addresses are known, it returns nil even if no node is reachable.
func (r *Remote) Ready() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.synced && r.watchErr != nil {
		return r.watchErr
	}
	if !r.synced {
		return errors.New(
			"no node has reported the master addresses yet; check the endpoints and that the nodes are running",
		)
	}
	for _, s := range r.config.Proxy.Services {
		if r.groups[s.Name].Master.Addr == "" {
			return fmt.Errorf("no master named %s", s.Name)
		}
	}
	return nil
}

// logRoutingError logs why clients cannot be routed. It logs nothing if err repeats the last logged
// error, or within errorLogInterval of the last line. A nil err marks a recovery, after which the
// same error may be logged again.
func (r *Remote) logRoutingError(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.lastLogged = ""
		return
	}
	if now := time.Now(); err.Error() != r.lastLogged &&
		(r.lastLoggedAt.IsZero() || now.Sub(r.lastLoggedAt) >= errorLogInterval) {
		r.lastLogged, r.lastLoggedAt = err.Error(), now
		r.log.Error("proxy cannot route clients", "error", err)
	}
}

// markSynced records that a new watch has delivered its initial list of masters, and signals
// Changed. named holds the names in that list. All other groups are dropped, because they would no
// longer be updated.
func (r *Remote) markSynced(named map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.synced = true
	maps.DeleteFunc(r.groups, func(name string, _ proxy.Group) bool { return !named[name] })
	close(r.changed)
	r.changed = make(chan struct{})
}

// SetConfig switches to another configuration and restarts the watch.
func (r *Remote) SetConfig(c *config.Config) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.config = c
	r.restartWatch()
}

// Run watches the masters and polls the replicas until ctx is done. It restarts a failed watch.
func (r *Remote) Run(ctx context.Context) {
	for ctx.Err() == nil {
		watch, restart := context.WithCancel(ctx)
		r.mu.Lock()
		c := r.config
		r.restartWatch = restart
		r.mu.Unlock()
		var replicas sync.WaitGroup
		replicas.Go(func() { r.pollReplicas(watch, c) })
		err := r.watchMasters(watch, c)
		if status.Code(err) == grpccodes.Unauthenticated {
			err = fmt.Errorf("%s; use --password-file FILE and --login USER", status.Convert(err).Message())
		}
		if watch.Err() == nil {
			r.mu.Lock()
			r.watchErr = fmt.Errorf("cannot get the master addresses from the nodes: %w", err)
			r.mu.Unlock()
			r.logRoutingError(r.Ready())
			select {
			case <-watch.Done():
			case <-time.After(pollInterval):
			}
		}
		restart()
		replicas.Wait()
	}
}

// watchMasters opens a watch on the masters of the proxies in c, and applies its updates to
// r.groups until the watch fails or ctx is done.
func (r *Remote) watchMasters(ctx context.Context, c *config.Config) error {
	var names []string
	for _, s := range c.Proxy.Services {
		names = append(names, s.Name)
	}
	// named collects the masters until the first sync, and is nil afterwards. Later syncs cannot be
	// used, because a watch that moves to another node sends only the changes.
	named := map[string]bool{}
	for u, err := range r.cluster.Watch(ctx, names...) {
		switch {
		case err != nil:
			return err
		case u.Stale != r.stale: // only this goroutine writes r.stale
			r.mu.Lock()
			r.stale = u.Stale
			close(r.changed)
			r.changed = make(chan struct{})
			r.mu.Unlock()
		}
		switch {
		case u.Synced && named != nil:
			r.markSynced(named)
			named = nil
		case u.Removed:
			r.updateGroup(u.Master.Name, func(g *proxy.Group) { *g = proxy.Group{} })
		case u.Master.Addr != "":
			if named != nil {
				named[u.Master.Name] = true
			}
			r.applyMaster(u, c)
		}
	}
	return ctx.Err()
}

// diagnoseUnreachable makes a test call if no watch has synced yet. If no node is reachable, it
// records the reason for [Remote.Ready]. The watch itself retries without reporting the reason.
func (r *Remote) diagnoseUnreachable(ctx context.Context, c *config.Config) {
	r.mu.Lock()
	synced := r.synced
	r.mu.Unlock()
	if synced || len(c.Proxy.Services) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, err := sentinelv1.NewSentinelServiceClient(r.cluster).WatchMasters(ctx,
		&sentinelv1.WatchMastersRequest{Names: []string{c.Proxy.Services[0].Name}})
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		r.mu.Lock()
		r.watchErr = none
		r.mu.Unlock()
	}
}

// pollReplicas refreshes the replicas for the proxies that route to replicas, and logs routing
// errors. It does so every pollInterval until ctx is done.
func (r *Remote) pollReplicas(ctx context.Context, c *config.Config) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for asked := 1; ; asked++ {
		r.diagnoseUnreachable(ctx, c)
		why := r.Ready()
		for _, s := range c.Proxy.Services {
			if s.To == raftfsm.ProxyMaster {
				continue
			}
			found, err := r.listReplicas(ctx, c, s.Name)
			if err == nil { // on an error, keep the previous replicas
				master, err := r.masterInZone(ctx, c, s.Name)
				why = cmp.Or(why, err)
				r.updateGroup(s.Name, func(g *proxy.Group) {
					g.Replicas, g.Unresponsive = found.Replicas, found.Unresponsive
					g.SameZone = slices.Concat(found.SameZone, master)
				})
			} else if why == nil && len(r.Group(s.Name).Replicas) == 0 {
				why = fmt.Errorf("replicas of %s: %w", s.Name, err)
			}
		}
		if asked > 2 { // the first responses take a moment
			r.logRoutingError(why)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// listReplicas asks a node for the replicas of a master. It sets only Replicas, Unresponsive and
// SameZone. A replica that is down because of authentication does not count as unresponsive.
func (r *Remote) listReplicas(
	ctx context.Context,
	c *config.Config,
	name string,
) (found proxy.Group, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*pollInterval)
	defer cancel()
	reply, err := sentinelv1.NewSentinelServiceClient(r.cluster).ListReplicas(ctx,
		&sentinelv1.ListReplicasRequest{Name: name, Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return found, err
	}
	secure := r.Group(name).Master.TLS
	for _, in := range reply.GetReplicas() {
		o := in.GetObservation()
		at := client.HostPort(cmp.Or(in.GetAnnounced(), in.GetAddress()))
		withinMaxLag := c.Proxy.MaxLag == 0 || o.GetLagBytes() >= 0 && o.GetLagBytes() <= c.Proxy.MaxLag
		inService := in.GetMaintenance() == nil && in.GetQuarantine() == nil
		responsive := o.GetConnected() && !o.GetDown() && !o.GetAuthRejected()
		replicating := !o.GetLoading() && o.GetLinkUp()
		if inService && responsive && replicating && withinMaxLag {
			found.Replicas = append(found.Replicas, proxy.Backend{Addr: at, TLS: secure})
			if raftfsm.SameZone(in.GetZone(), c.Zone) {
				found.SameZone = append(found.SameZone, at)
			}
		} else if o.GetDown() && o.GetCause() != sentinelv1.Cause_CAUSE_AUTH {
			found.Unresponsive = append(found.Unresponsive, at)
		}
	}
	return found, nil
}

// usesTLS reports whether a group's instances require TLS. The master's tls option takes precedence
// over tls-replication.
func usesTLS(option string, c *config.Config) bool {
	return option == "yes" || option == "" && c.TLS.Replication
}
