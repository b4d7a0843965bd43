package proxysource

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node"
)

// pollInterval is how often a source checks for changes that are not signaled, such as the loss of
// the leader. It is also the delay before a failed watch is restarted.
const pollInterval = time.Second

// Node is the local member of the cluster.
type Node interface {
	Local() (*raftfsm.State, time.Duration, error)
	Read(ctx context.Context) (*raftfsm.State, error)
	Changed() <-chan struct{}
}

// Local is the [proxy.Source] of a node. It uses the node's applied state and its own probes.
type Local struct {
	node         Node
	fleet        api.Fleet // nil on an observer
	fleetChanged func() <-chan struct{}
	config       func() *config.Config

	mu      sync.Mutex
	changed chan struct{}
}

// NewLocal returns a source for the proxies of a node. fleet is nil on an observer. fleetChanged
// returns a channel that signals changed observations, and live returns the configuration in
// effect. Changes are signaled only while [Local.Run] runs.
func NewLocal(n Node, fleet api.Fleet, fleetChanged func() <-chan struct{}, live func() *config.Config) *Local {
	return &Local{node: n, fleet: fleet, fleetChanged: fleetChanged, config: live, changed: make(chan struct{})}
}

// Group implements [proxy.Source]. It returns no master if the name is unknown, or if the node is
// loading, needs a repair or was removed. An observer has no probes, so it lists no replicas and never
// reports the master as unavailable.
func (s *Local) Group(name string) proxy.Group {
	st, age, err := s.node.Local()
	if err != nil {
		return proxy.Group{Untrusted: errors.Is(err, node.ErrUntrusted)}
	}
	m, ok := st.Master(name)
	if !ok {
		return proxy.Group{}
	}
	c := s.config()
	g := committedGroup(st, m, c)
	g.Unavailable = s.masterUnavailable(m, age)
	// Without a leader, the node would never learn how the failover ended.
	g.Leaving = m.Failover != nil && !m.Failover.Switched && !isPartitioned(age)
	maxLag := c.Proxy.MaxLag
	if maxLag == 0 {
		maxLag = -1
	}
	for _, in := range m.Instances {
		if raftfsm.SameZone(in.Zone, c.Zone) {
			g.SameZone = append(g.SameZone, in.Addr.String())
		}
		if in.Addr == m.Address || s.fleet == nil {
			continue
		}
		if api.CheckReadable(s.fleet, st, m, in, maxLag, time.Now()) == nil {
			g.Replicas = append(g.Replicas, proxy.Backend{Addr: in.Addr.String(), TLS: g.Master.TLS})
		} else if o, _ := s.fleet.Observe(in.Addr); o.Down && raftfsm.CountsAsDown(o.Cause) {
			g.Unresponsive = append(g.Unresponsive, in.Addr.String())
		}
	}
	return g
}

// Confirm returns the master and the in-sync set of a group after a linearizable read. It returns
// the zero Group if the name is unknown.
func (s *Local) Confirm(ctx context.Context, name string) (proxy.Group, error) {
	st, err := s.node.Read(ctx)
	if err != nil {
		return proxy.Group{}, err
	}
	m, ok := st.Master(name)
	if !ok {
		return proxy.Group{}, nil
	}
	return committedGroup(st, m, s.config()), nil
}

// committedGroup returns the master and the in-sync set of m.
func committedGroup(st *raftfsm.State, m *raftfsm.Master, c *config.Config) proxy.Group {
	g := proxy.Group{
		Master:   proxy.Backend{Addr: m.Address.String(), TLS: usesTLS(m.Options.TLS, c)},
		Revision: m.Revision, Cluster: st.Cluster().PublicID,
	}
	if set := m.Sync; set != nil {
		strict := m.Options.SyncReplication == raftfsm.SyncStrict
		g.Sync = &proxy.SyncSet{
			Version: set.Version, MasterRunID: set.MasterRunID,
			Blocked: set.MasterRunID == "" || strict && len(set.Members()) == 0,
		}
		for _, r := range set.Replicas {
			g.Sync.Replicas = append(g.Sync.Replicas, r.Listed.String())
		}
	}
	return g
}

// isPartitioned reports whether a node counts as partitioned, given the time since its last contact
// with a leader. A negative age means that there has been no contact.
func isPartitioned(age time.Duration) bool { return age < 0 || age > pollInterval }

// masterUnavailable reports whether this node sees the recorded master as down. On a partitioned
// node, it also returns true if the master has reported the replica role since the last contact
// with a leader, because the other nodes may have replaced it. age is the time since that contact,
// or -1 if there was none.
func (s *Local) masterUnavailable(m *raftfsm.Master, age time.Duration) bool {
	if s.fleet == nil {
		return false
	}
	o, probed := s.fleet.Observe(m.Address)
	if !probed {
		return false
	}
	since := isPartitioned(age) && (age < 0 || time.Since(o.InfoAt) < age)
	resigned := since && o.Info != nil && o.Info.Role == raftfsm.RoleReplica
	return resigned || o.Down && raftfsm.CountsAsDown(o.Cause)
}

// Changed returns a channel that is closed when a group may have changed, at the latest after
// pollInterval. It is closed only while [Local.Run] runs, and only once, so get a new channel for
// each wait.
func (s *Local) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// Run signals Changed after every change of the state or the observations, and every pollInterval,
// until ctx is done.
func (s *Local) Run(ctx context.Context) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		state, seen := s.node.Changed(), s.fleetChanged()
		s.mu.Lock()
		close(s.changed)
		s.changed = make(chan struct{})
		s.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-seen:
		case <-tick.C:
		}
	}
}
