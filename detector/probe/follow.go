package probe

import (
	"context"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// groups maps each master name to the instances that [Fleet.followState] last saw in its group.
type groups map[string]*group

type group struct {
	addrs    map[raftfsm.Addr]bool
	removals uint64
}

// followState starts, updates and stops probers as the replicated state changes, until ctx is
// canceled. It visits only the masters that changed. If this node is removed from its cluster, all
// probing stops.
func (f *Fleet) followState(ctx context.Context) {
	known := groups{}
	var revision uint64
	var cluster string
	defer f.loop.Rest()
	for {
		f.loop.Step()
		changed := f.opts.Cluster.Changed()
		s := f.opts.Cluster.State()
		if s.Index() < revision || s.Cluster().ID != cluster {
			// The state was restored or recovered, so rebuild all plans.
			revision = 0
		}
		f.syncGroups(known, s, revision)
		revision, cluster = s.Index(), s.Cluster().ID
		f.loop.Rest()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-f.opts.Cluster.Removed():
			f.syncGroups(known, raftfsm.New(), 0)
			<-ctx.Done()
			return
		}
	}
}

// syncGroups updates the probers of all groups that changed after the given revision, and records
// the groups in known. It then recomputes the probe pacing and wakes both reporters.
func (f *Fleet) syncGroups(known groups, s *raftfsm.State, revision uint64) {
	for name := range s.ChangedSince(revision) {
		f.syncGroup(known, s, name)
	}
	if len(known) != s.MasterCount() { // A snapshot does not list the masters removed before it.
		for name := range known {
			if _, ok := s.Master(name); !ok {
				f.syncGroup(known, s, name)
			}
		}
	}
	f.phase.Store(int64(gridPhase(s, f.opts.Cluster.RaftID())))
	f.stretch.Store(max(1000, f.demand/probesPerSecond))
	f.voteReporter.wake()
	f.factReporter.wake()
}

// syncGroup updates the probers of one group and its entry in known, and marks the group for both
// reporters. An instance that left the group is no longer probed, unless it now belongs to another
// group.
func (f *Fleet) syncGroup(known groups, s *raftfsm.State, name string) {
	before := known[name]
	if before == nil {
		before = &group{}
	}
	m, ok := s.Master(name)
	now := map[raftfsm.Addr]bool{}
	if ok {
		for _, in := range m.Instances {
			now[in.Addr] = true
		}
	}
	members := before.removals
	for a := range before.addrs {
		if now[a] {
			continue
		}
		members++
		if other, owned := s.Owner(a); owned {
			f.syncInstance(other, a, 0)
		} else if pr, probed := f.probers.lookup(a); probed {
			f.demand -= pr.published.load().plan.rate()
			pr.stop()
			f.probers.remove(a)
		}
	}
	if !ok {
		delete(known, name)
		f.forgetChanges(name)
		return
	}
	known[name] = &group{addrs: now, removals: members}
	for _, in := range m.Instances {
		f.syncInstance(m, in.Addr, members)
	}
	f.voteReporter.mark(name)
	f.factReporter.mark(name)
}

// syncInstance starts a prober for the instance a of group m, or updates the plan of its prober.
// members is the number of removals from the group, not its size; see [plan.removals].
func (f *Fleet) syncInstance(m *raftfsm.Master, a raftfsm.Addr, members uint64) {
	p := planFor(m, a, members)
	f.demand += p.rate()
	f.shortestDownAfter.Store(min(f.shortestDownAfter.Load(), int64(p.limits.DownAfter)))
	if pr, ok := f.probers.lookup(a); ok {
		f.demand -= pr.published.load().plan.rate()
		pr.replan(p)
		return
	}
	pr := newProber(f, p)
	f.probers.add(pr)
	f.proberGoroutines.Go(pr.run)
}
