package diagnosis

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// nodeCheckInterval is how often the nodes are examined. While they have an urgent finding,
	// checkInterval applies instead.
	nodeCheckInterval = time.Minute
	// proxyCheckInterval replaces it if the nodes send clients to their own proxies, so that a blocked
	// port raises an alert within 90 s.
	proxyCheckInterval = 20 * time.Second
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

// Run refreshes the findings about this node's disk, certificates, lost-writes files, DNS,
// proxies and replication of users every second until ctx is done, so that a status request never waits for them. It always
// returns nil.
func (s *Service) Run(ctx context.Context) error {
	var blocked blockedSince
	refresh := func(now time.Time) {
		status := s.node.Status()
		own := doctor.CheckFiles(status.NodeID, s.ownFiles(status), now)
		if s.dnsFailures != nil {
			own = append(own, doctor.CheckDNS(status.NodeID, s.dnsFailures())...)
		}
		if s.syncErrors != nil {
			proxies := blocked.update(s.syncErrors(), now)
			s.observeMasters(proxies)
			own = append(own, doctor.CheckBlockedProxies(s.node.State(), status.NodeID, proxies, now)...)
		}
		own = append(own, s.userFindings()...)
		s.cache.update(func() { s.cache.own = own })
	}
	refresh(time.Now())
	everySecond(ctx, refresh)
	return nil
}

// userFindings returns the findings about the replication of Redis users, which only the leader has.
func (s *Service) userFindings() (found []doctor.Finding) {
	if s.userProblems == nil {
		return nil
	}
	problems := s.userProblems()
	for _, name := range slices.Sorted(maps.Keys(problems)) {
		if m, known := s.node.State().Master(name); known {
			found = append(found, doctor.CheckUserReplication(m, problems[name])...)
		}
	}
	return found
}

// Duties examines the nodes and instances at a limited rate and caches the findings, until ctx is
// done. It runs on the leader, and drops those findings when the leadership ends.
func (s *Service) Duties(ctx context.Context, _ uint64) error {
	var work sync.WaitGroup
	work.Go(func() { s.monitorNodes(ctx) })
	everySecond(ctx, func(now time.Time) {
		st := s.node.State()
		for _, t := range s.cache.startDueChecks(st, now, s.observation, s.inMassFailure()) {
			work.Go(func() {
				next := s.examineGroup(ctx, st, t)
				s.cache.update(func() { t.state.busy, t.state.last = false, next })
			})
		}
	})
	work.Wait()
	s.cache.update(func() {
		s.cache.nodes, s.cache.groups, s.cache.due = nil, nil, nil
		s.cache.tracked, s.cache.trackedIn = nil, nil
	})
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
		if s.inMassFailure() {
			return
		}
		st, outdated := s.node.State(), false
		s.cache.update(func() { outdated, s.cache.nodesOutdated = s.cache.nodesOutdated, false })
		nowMembers, nowHeard := slices.Collect(st.Nodes()), len(s.node.Status().Heard)+st.Voters()
		if now.Before(next) && !outdated && heard == nowHeard && slices.Equal(members, nowMembers) {
			return
		}
		facts := s.baseFacts(st)
		facts.Nodes, facts.Masters = s.examineAllNodes(ctx, st, nil), slices.Collect(st.Masters())
		found, withheld := suspected.confirm(doctor.CheckNodes(facts), now)
		members, heard = nowMembers, nowHeard
		switch {
		case withheld:
			next = now.Add(confirmAfter)
		case doctor.NeedsEarlyRecheck(found):
			next = now.Add(checkInterval)
		case slices.ContainsFunc(facts.Masters, announcesOwnProxy):
			next = now.Add(proxyCheckInterval)
		default:
			next = now.Add(nodeCheckInterval)
		}
		s.cache.update(func() { s.cache.nodes = doctor.FindingsToRemember(found) })
	})
}

// inMassFailure reports whether the examinations should yield to the failovers of many masters.
func (s *Service) inMassFailure() bool { return s.fleet != nil && s.fleet.InMassFailure() }
