package diagnosis

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// checkInterval is how often a group is checked. Unless something is wrong, that check looks
	// only for Sentinels. fullCheckInterval is how often a group is examined in full regardless.
	checkInterval     = 10 * time.Second
	fullCheckInterval = 3 * time.Minute
	// nodeCheckInterval is how often the nodes are examined. While they have an urgent finding,
	// checkInterval applies instead.
	nodeCheckInterval = time.Minute
	// maxChecksPerSecond limits how many instances the leader checks per second. With more than 500
	// instances, each is checked less often than checkInterval.
	maxChecksPerSecond = 50
)

// everySecond calls do once a second until ctx is done.
func everySecond(ctx context.Context, do func(now time.Time)) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			do(time.Now())
		}
	}
}

// Run refreshes the findings about this node's disk, certificates, lost-writes files, DNS and
// proxies every second until ctx is done, so that a status request never waits for them. It always
// returns nil.
func (s *Service) Run(ctx context.Context) error {
	var blocked blockedSince
	refresh := func(now time.Time) {
		files, status := s.process.Files(), s.node.Status()
		files.Disk.FsyncP50 = status.FsyncP50
		own := doctor.CheckFiles(status.NodeID, files, now)
		if s.dnsFailures != nil {
			own = append(own, doctor.CheckDNS(status.NodeID, s.dnsFailures())...)
		}
		if s.syncErrors != nil {
			proxies := blocked.update(s.syncErrors(), now)
			s.observeMasters(proxies)
			own = append(own, doctor.CheckBlockedProxies(s.node.State(), status.NodeID, proxies, now)...)
		}
		s.cache.update(func() { s.cache.own = own })
	}
	refresh(time.Now())
	everySecond(ctx, refresh)
	return nil
}

// Duties examines the nodes and instances at a limited rate and caches the findings, until ctx is
// done. It runs on the leader, and drops those findings when the leadership ends.
func (s *Service) Duties(ctx context.Context, _ uint64) error {
	var work sync.WaitGroup
	work.Go(func() { s.monitorNodes(ctx) })
	everySecond(ctx, func(now time.Time) {
		st := s.node.State()
		for _, t := range s.cache.startDueChecks(st, now, s.symptomsChanged) {
			work.Go(func() {
				next := s.examineGroup(ctx, st, t)
				s.cache.update(func() { t.state.busy, t.state.last = false, next })
			})
		}
	})
	work.Wait()
	s.cache.update(func() { s.cache.nodes, s.cache.groups = nil, nil })
	return nil
}

// monitorNodes examines the nodes periodically until ctx is done. It examines them early if the
// cache was invalidated, or if the members or their reachability have changed.
func (s *Service) monitorNodes(ctx context.Context) {
	var next time.Time
	var members []*raftfsm.Node
	var heard int
	var suspected disagreements
	everySecond(ctx, func(now time.Time) {
		st, outdated := s.node.State(), false
		s.cache.update(func() { outdated, s.cache.nodesOutdated = s.cache.nodesOutdated, false })
		nowMembers, nowHeard := slices.Collect(st.Nodes()), len(s.node.Status().Heard)+st.Voters()
		if now.Before(next) && !outdated && heard == nowHeard && slices.Equal(members, nowMembers) {
			return
		}
		facts := s.baseFacts(st)
		facts.Nodes = s.examineAllNodes(ctx, st, nil)
		found, withheld := suspected.confirm(doctor.CheckNodes(facts), now)
		members, heard = nowMembers, nowHeard
		switch {
		case withheld:
			next = now.Add(confirmAfter)
		case doctor.NeedsEarlyRecheck(found):
			next = now.Add(checkInterval)
		default:
			next = now.Add(nodeCheckInterval)
		}
		s.cache.update(func() { s.cache.nodes = doctor.FindingsToRemember(found) })
	})
}

// symptomsChanged reports whether the symptoms that the probes track for any instance of m have
// changed since the given time, in a way that calls for a health check.
func (s *Service) symptomsChanged(m *raftfsm.Master, since time.Time) bool {
	return slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool {
		return s.observation(in.Addr).Symptoms.ChangedSince(since)
	})
}

// groupCheck is one scheduled check of a group.
type groupCheck struct {
	master *raftfsm.Master
	state  *groupState
	last   examination
	// changed is set if the last examination may be wrong by now.
	changed bool
	// symptoms is set if clients may be getting errors, or may have stopped getting them.
	symptoms bool
}

// startDueChecks returns the checks to run in this second and marks their groups as busy. They are
// ordered by [groupCheck.rank], then by waiting time, and limited by maxChecksPerSecond. It skips
// groups whose master is being replaced, and forgets groups that were removed.
func (c *findingCache) startDueChecks(
	st *raftfsm.State,
	now time.Time,
	symptomsChanged func(*raftfsm.Master, time.Time) bool,
) []groupCheck {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []groupCheck
	groups := make(map[string]*groupState, len(c.groups))
	for m := range st.Masters() {
		g := c.groups[m.Name]
		if g == nil {
			g = &groupState{}
		}
		groups[m.Name] = g
		changed := g.outdated || !g.last.appliesTo(m) || g.last.master.Revision != m.Revision
		replacing := m.Failover != nil && !m.Failover.Switched ||
			m.IsODown() && now.Sub(time.UnixMilli(m.ODownAtMs)).Abs() < checkInterval
		symptoms := symptomsChanged(m, g.checkedAt)
		due := changed || symptoms || now.Sub(g.checkedAt) >= checkInterval
		if due && !g.busy && !replacing {
			// A lasting incident goes first only every other second, so that it cannot starve the
			// rest.
			symptoms = symptoms || now.Unix()%2 == 0 && doctor.HurtsClients(g.last.findings)
			all = append(all, groupCheck{master: m, state: g, changed: changed, symptoms: symptoms})
		}
	}
	c.groups = groups
	slices.SortFunc(all, func(a, b groupCheck) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), a.state.checkedAt.Compare(b.state.checkedAt))
	})
	n := 0
	for visits := 0; n < len(all) && visits < maxChecksPerSecond; n++ {
		t := &all[n]
		if t.last = t.state.last; t.state.outdated {
			t.last.refused = nil
		}
		t.state.busy, t.state.outdated, t.state.checkedAt = true, false, now
		visits += len(t.master.Instances)
	}
	return all[:n]
}

// rank returns the priority of the check; lower runs first. Groups whose master has been replaced
// come first, then groups with symptoms, then groups that changed in another way.
func (t groupCheck) rank() int {
	switch last := t.state.last; {
	case last.master != nil && !last.appliesTo(t.master):
		return 0
	case t.symptoms:
		return 1
	case t.changed:
		return 2
	}
	return 3
}
