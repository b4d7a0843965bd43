package proxysource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/config"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Confirm returns the master and the in-sync set of a group after a linearizable read.
func (r *Remote) Confirm(ctx context.Context, name string) (g proxy.Group, err error) {
	m, err := r.cluster.Master(ctx, name)
	if err != nil {
		return g, errors.New(status.Convert(err).Message())
	}
	if m.Stale {
		return g, errors.New("the nodes have no leader")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	setMaster(&g, m, r.config)
	return g, nil
}

// RenamedCommands returns the known names of the renamed commands of a master in synchronous mode.
func (r *Remote) RenamedCommands(name string) map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := maps.Clone(r.renamed[name])
	maps.DeleteFunc(names, func(_, to string) bool { return to == raftfsm.HiddenName })
	return names
}

// CheckNames returns an error if the nodes hide a name that the proxy needs for a master in
// synchronous mode.
func (r *Remote) CheckNames(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if hidden := raftfsm.HiddenProxyCommands(r.renamed[name]); len(hidden) > 0 {
		return fmt.Errorf("the master is in synchronous mode, but this proxy may not get the names of the renamed "+
			"commands %s; restart it with --login USER --password-file FILE, and give that user only the rules "+
			"&* +subscribe +sentinel|get-master-addr-by-name +sentinel|replicas", strings.Join(hidden, ", "))
	}
	return nil
}

// applyMaster stores a master that the watch has delivered.
func (r *Remote) applyMaster(u client.Update, c *config.Config) {
	m := u.Master
	r.updateGroup(m.Name, func(g *proxy.Group) {
		setMaster(g, m, c)
		r.protected[m.Name] = u.ProtectedMode
		if m.Sync != nil {
			r.renamed[m.Name] = keepKnownNames(r.renamed[m.Name], m.Sync.RenameCommand)
		}
	})
}

// keepKnownNames returns the delivered names, with the known name in place of a hidden one. A proxy
// whose user has lost the names therefore survives the next failover.
func keepKnownNames(known, delivered map[string]string) map[string]string {
	names := maps.Clone(delivered)
	for command, to := range names {
		if to == raftfsm.HiddenName {
			names[command] = cmp.Or(known[command], to)
		}
	}
	return names
}

// setMaster stores the master and its in-sync set in g, and keeps the replicas.
func setMaster(g *proxy.Group, m client.Master, c *config.Config) {
	g.Master, g.Leaving = proxy.Backend{Addr: m.Addr, TLS: usesTLS(m.TLS, c)}, m.Leaving
	g.Revision, g.Cluster, g.Sync = m.Revision, m.Cluster, nil
	if m.Sync == nil {
		return
	}
	set := m.Sync.Set
	hasMember := slices.ContainsFunc(set.GetReplicas(), func(r *sentinelv1.SyncReplica) bool { return !r.GetJoining() })
	g.Sync = &proxy.SyncSet{
		Version: set.GetVersion(), MasterRunID: set.GetMasterRunId(),
		Blocked: set.GetMasterRunId() == "" || m.Sync.Strict && !hasMember,
	}
	for _, r := range set.GetReplicas() {
		g.Sync.Replicas = append(g.Sync.Replicas, client.HostPort(r.GetListed()))
	}
}
