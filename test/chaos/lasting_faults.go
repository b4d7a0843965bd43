package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	// defaultLastingPeriod is how long a lasting fault stays in place, unless -lasting is set.
	defaultLastingPeriod = 2 * time.Minute
	// longRun is the shortest run that includes the lasting faults by default.
	longRun = 15 * time.Minute
	// lastingRoundInterval makes only every fifth round include the lasting faults, which would
	// otherwise take most of the time of a long run.
	lastingRoundInterval = 5
	lastingPrefix        = "lasting"
)

// A slow replica stalls for slightly less time than the leader needs to remove it from the in-sync set.
const (
	stallLength = 1150 * time.Millisecond
	stallPause  = 50 * time.Millisecond
)

var (
	lastingHostLinks = []fault{
		lastingFault("link of leader and server", cutLeaderFromServers),
		lastingFault("link of two servers", cutMastersFromReplicas),
		lastingFault("link of two nodes", cutLeaderFromNode),
	}
	lastingSiteLink    = lastingFault("link of the sites", cutSites)
	lastingSlowReplica = lastingFault("slow replica", slowDownReplicas)
	// lastingFaults are the lasting faults of a run without sites.
	lastingFaults = append(slices.Clone(lastingHostLinks), lastingSlowReplica)
)

// lastingPeriod returns how long each lasting fault stays in place, or 0 if the run has none.
func (o options) lastingPeriod() time.Duration {
	switch {
	case o.redisSentinel || o.sites == shortSitesRun:
		return 0
	case o.lasting == 0 && (o.length >= longRun || strings.HasPrefix(o.only, lastingPrefix)):
		return defaultLastingPeriod
	}
	return o.lasting
}

// lastingStep is a step whose fault stays in place while other faults come and go.
type lastingStep struct {
	*step
	brokenLinks brokenLinks
	// affectedNode is the node that the leadership returns to. If a node has a broken link, it is that node.
	affectedNode *node
	// needsHandovers is true if some nodes cannot reach some servers, so that a leader may have to hand over.
	needsHandovers bool
	// slow has an entry for each group if the fault is a slow replica.
	slow map[*group]*slowReplica
	// states has the latest state of each group.
	states map[*group]*groupState
	// background tracks the goroutines that keep the fault in place.
	background sync.WaitGroup
}

// lastingFault returns a fault that begin puts in place. Goroutines that begin starts must exit when
// their context is done.
func lastingFault(name string, begin func(context.Context, *lastingStep) error) fault {
	return fault{name: lastingPrefix + ": " + name, lasting: true, inject: func(ctx context.Context, s *step) error {
		l := &lastingStep{step: s, brokenLinks: brokenLinks{}, affectedNode: s.leader, states: map[*group]*groupState{}}
		for _, g := range s.groups {
			l.states[g] = &groupState{}
		}
		ctx, end := context.WithCancel(ctx)
		defer l.background.Wait()
		defer end()
		if err := begin(ctx, l); err != nil {
			return err
		}
		return l.playEvents(ctx)
	}}
}

// cutLeaderFromServers breaks the link between the leader and one server of each group. That server
// is the master in every second group.
func cutLeaderFromServers(ctx context.Context, l *lastingStep) error {
	l.needsHandovers = true
	for i, g := range l.groups {
		end := g.master
		if i%2 == 0 {
			end = l.randomReplica(g)
		}
		if err := l.breakLink(ctx, &l.leader.member, &end.member); err != nil {
			return err
		}
	}
	return nil
}

func cutMastersFromReplicas(ctx context.Context, l *lastingStep) error {
	for _, g := range l.groups {
		if err := l.breakLink(ctx, &g.master.member, &l.randomReplica(g).member); err != nil {
			return err
		}
	}
	return nil
}

func cutLeaderFromNode(ctx context.Context, l *lastingStep) error {
	others := slices.DeleteFunc(slices.Clone(l.nodes), func(n *node) bool { return n == l.leader })
	return l.breakLink(ctx, &l.leader.member, &others[l.rand.IntN(len(others))].member)
}

// cutSites breaks the link between east and west, with the leader in west. Most masters are in east.
func cutSites(ctx context.Context, l *lastingStep) error {
	if err := moveLeaderTo(west)(ctx, l.step); err != nil {
		return err
	}
	l.affectedNode, l.needsHandovers = l.leader, true
	for _, a := range l.membersIn(east) {
		for _, b := range l.membersIn(west) {
			l.brokenLinks.add(a, b)
		}
	}
	return l.cutLink(ctx, 0)
}

func (l *lastingStep) breakLink(ctx context.Context, a, b *member) error {
	l.brokenLinks.add(a, b)
	fmt.Fprintf(l.out, "%s   the link between %s and %s breaks\n", formatTime(time.Now()), a.Name(), b.Name())
	return errors.Join(l.net.BreakLink(a.host, b.host), checkUnreachable(ctx, a.host, []*member{b}))
}

func (l *lastingStep) randomReplica(g *group) *server {
	replicas := g.replicas()
	return replicas[l.rand.IntN(len(replicas))]
}

// slowDownReplicas makes one replica of each group slow, and waits until each has stalled once.
func slowDownReplicas(ctx context.Context, l *lastingStep) error {
	l.slow = map[*group]*slowReplica{}
	for _, g := range l.groups {
		slow := &slowReplica{}
		slow.server.Store(l.randomReplica(g))
		l.slow[g] = slow
		l.background.Go(func() { slow.run(ctx, g) })
	}
	return l.forEachGroup(func(g *group) error {
		return until(ctx, "the replica stalls", func() error {
			if !l.slow[g].stalled.Load() {
				return errNoEffect
			}
			return nil
		})
	})
}

// isSlow reports whether the fault currently stalls a server.
func (l *lastingStep) isSlow(g *group, s *server) bool {
	return l.slow != nil && l.slow[g].server.Load() == s
}

// slowReplica stalls one replica of a group repeatedly, as a host that swaps does.
type slowReplica struct {
	server  atomic.Pointer[server]
	stalled atomic.Bool
}

// run stalls the replica until ctx is done. If the replica is promoted, the next server becomes slow instead.
func (r *slowReplica) run(ctx context.Context, g *group) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, stallPause) {
		s := r.server.Load()
		switch info, err := s.replication(ctx); {
		case err != nil: // Another fault has killed the server.
		case info["role"] == "master":
			r.server.Store(g.servers[(slices.Index(g.servers, s)+1)%len(g.servers)])
		case info["master_link_status"] != "up" && slices.ContainsFunc(g.servers, func(master *server) bool {
			return master.host == info["master_host"] && master.Running()
		}):
			// Stalls slow down the timers of Redis twelvefold, so each stage of a resync would take 12 s.
		case s.Freeze() == nil:
			wait.Sleep(ctx, stallLength)
			if s.Thaw() == nil {
				r.stalled.Store(true)
			}
		}
	}
}
