package web

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// voterQueryInterval is the minimum time between two queries to the voters about one master.
	voterQueryInterval = time.Second
	// voterQueryBudget is how long a health check may start new queries. The next check continues with the
	// remaining masters.
	voterQueryBudget = 200 * time.Millisecond
)

// brokenLinks finds the masters that a majority of the voters reaches, but this node does not.
type brokenLinks struct {
	fleet          api.Fleet
	votersReaching func(ctx context.Context, instance raftfsm.Addr, among []string) []string

	mu       sync.Mutex
	silences map[raftfsm.Addr]*silence
}

// silence is a period in which this node gets no reply from a master.
type silence struct {
	// lastReply identifies the period.
	lastReply time.Time
	queriedAt time.Time
	// confirmed is set once a majority has reached the master during the period.
	confirmed bool
}

// check returns an error if one of the proxies routes to a master over a broken link, and none of them serves
// another master.
func (b *brokenLinks) check(ctx context.Context, st *raftfsm.State, proxies []proxy.Status) error {
	now := time.Now()
	var unreachable []*raftfsm.Master
	for _, p := range proxies {
		m, ok := st.Master(p.Name)
		if !ok {
			continue
		}
		o, _ := b.fleet.Observe(m.Address)
		switch lost := o.IsUnreachable(now); {
		case !lost && isServing(p):
			return nil
		case lost && p.To == proxy.Master:
			unreachable = append(unreachable, m)
		}
	}
	b.forgetFinished()
	for _, m := range unreachable {
		if b.isBroken(ctx, st, m.Address, time.Since(now) < voterQueryBudget) {
			return fmt.Errorf("this node cannot reach master %s at %s, but a majority of the voters has reached it; "+
				"check the network between this node and the master", m.Name, m.Address)
		}
	}
	return nil
}

// forgetFinished drops the silences of the instances that have replied, or are no longer probed.
func (b *brokenLinks) forgetFinished() {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.silences, func(a raftfsm.Addr, s *silence) bool {
		o, probed := b.fleet.Observe(a)
		return !probed || !o.LastAnyReply.Equal(s.lastReply)
	})
}

// isBroken reports whether a majority has reached a master since it became unreachable from this node. If that
// is not known yet, and mayQuery is set, it queries the voters.
func (b *brokenLinks) isBroken(ctx context.Context, st *raftfsm.State, master raftfsm.Addr, mayQuery bool) bool {
	o, _ := b.fleet.Observe(master)
	if !o.IsUnreachable(time.Now()) {
		return false
	}
	b.mu.Lock()
	s := b.silences[master]
	if s == nil {
		s = &silence{lastReply: o.LastAnyReply}
		b.silences[master] = s
	}
	due := mayQuery && !s.confirmed && time.Since(s.queriedAt) >= voterQueryInterval
	if due {
		s.queriedAt = time.Now()
	}
	b.mu.Unlock()

	reached := due && b.majorityReaches(ctx, st, master)

	b.mu.Lock()
	defer b.mu.Unlock()
	s.confirmed = s.confirmed || reached
	return s.confirmed
}

func (b *brokenLinks) majorityReaches(ctx context.Context, st *raftfsm.State, master raftfsm.Addr) bool {
	var nodes []string
	for n := range st.Nodes() {
		nodes = append(nodes, n.RaftID)
	}
	// Other checks share the result, so a caller that disconnects must not cancel the query.
	return 2*len(b.votersReaching(context.WithoutCancel(ctx), master, nodes)) > st.Voters()
}
