package source

import (
	"context"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/internal/conf"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// pollInterval is how often the sources check for changes that nothing announces.
const pollInterval = time.Second

// Node is the local member of the cluster.
type Node interface {
	Local() (*raftfsm.State, time.Duration, error)
	Changed() <-chan struct{}
}

// Local says whom proxies lead to, by the state that this node has applied and by what it sees itself.
type Local struct {
	node         Node
	fleet        api.Fleet // nil on an observer
	fleetChanged func() <-chan struct{}
	config       func() *conf.Config

	mu      sync.Mutex
	changed chan struct{}
}

// NewLocal returns a source for the proxies of a node.
func NewLocal(node Node, fleet api.Fleet, fleetChanged func() <-chan struct{}, live func() *conf.Config) *Local {
	return &Local{node: node, fleet: fleet, fleetChanged: fleetChanged, config: live, changed: make(chan struct{})}
}

// Group implements [proxy.Source].
func (s *Local) Group(name string) proxy.Group {
	st, age, err := s.node.Local()
	if err != nil {
		return proxy.Group{} // it does not know yet, or was removed
	}
	m, ok := st.Master(name)
	if !ok {
		return proxy.Group{}
	}
	config := s.config()
	secure := usesTLS(m.Options.TLS, config)
	g := proxy.Group{
		Master: proxy.Backend{Addr: m.Address.String(), TLS: secure}, Away: s.masterUnavailable(m, age),
		Leaving: m.Failover != nil && !m.Failover.Switched && !isPartitioned(age), // a node that hears no leader would never learn how it ended
	}
	maxLag := config.Proxy.MaxLag
	if maxLag == 0 {
		maxLag = -1
	}
	for _, in := range m.Instances {
		if in.Addr == m.Address || s.fleet == nil {
			continue
		}
		if api.Readable(s.fleet, st, m, in, maxLag, time.Now()) == nil {
			g.Replicas = append(g.Replicas, proxy.Backend{Addr: in.Addr.String(), TLS: secure})
		} else if o, _ := s.fleet.Observe(in.Addr); o.Down && raftfsm.Counts(o.Cause) {
			g.Silent = append(g.Silent, in.Addr.String())
		}
	}
	return g
}

// isPartitioned reports whether a node counts as cut off that has heard no leader for so long; -1 is never.
func isPartitioned(age time.Duration) bool { return age < 0 || age > pollInterval }

// masterUnavailable reports whether the committed master is not there, as this node sees it. A node that hears no leader serves it for as long as it says that it is one:
// the others may have replaced it. age is the time since a leader was heard, -1 for never.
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
	return resigned || o.Down && raftfsm.Counts(o.Cause)
}

// Changed implements [proxy.Source].
func (s *Local) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// Run tells the proxies of each change until ctx ends.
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
