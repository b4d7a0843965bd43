package diagnosis

import (
	"context"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// maxConcurrentChecks limits the groups that a diagnosis checks at a time, and also the
	// instances within each group.
	maxConcurrentChecks = 32
	// successorTimeout limits the checks that a switchover or an explanation waits for.
	successorTimeout = 200 * time.Millisecond
	// syncSetupTimeout limits the checks that follow a change of sync-replication.
	syncSetupTimeout = 2 * time.Second
)

// checkInstances calls check for each instance of a group, in parallel. An instance whose check has
// not finished before ctx is done is marked as unvisited.
func checkInstances(ctx context.Context, m *raftfsm.Master, check func(raftfsm.Addr) doctor.Instance) doctor.Group {
	g := doctor.Group{Master: m, Instances: make([]doctor.Instance, len(m.Instances))}
	all := make([]*doctor.Instance, len(m.Instances))
	for i, in := range m.Instances {
		g.Instances[i], all[i] = doctor.Instance{Addr: in.Addr, Unvisited: true}, &g.Instances[i]
	}
	forEachParallel(maxConcurrentChecks, all, func(in *doctor.Instance) {
		if ctx.Err() != nil {
			return
		}
		if seen := check(in.Addr); ctx.Err() == nil {
			*in = seen
		}
	})
	return g
}

// checkGroups runs a full check of every instance of the masters, and returns one group per master
// in the same order. Unlike a background check, it also sends the commands that an instance refused
// earlier.
func (s *Service) checkGroups(ctx context.Context, masters []*raftfsm.Master) []doctor.Group {
	out := make([]doctor.Group, len(masters))
	all := make([]*doctor.Group, len(masters))
	for i, m := range masters {
		out[i].Master, all[i] = m, &out[i]
	}
	forEachParallel(maxConcurrentChecks, all, func(g *doctor.Group) {
		m := g.Master
		*g = checkInstances(ctx, m, func(a raftfsm.Addr) doctor.Instance {
			o := s.observation(a)
			return s.inspector.CheckUp(ctx, m, a, CheckOptions{
				Slowlog: doctor.NeedsSlowlog(m, o.Stalls, time.Now()), Users: doctor.NeedsUserComparison(m),
				Observation: o,
			})
		})
		s.addProbeResults(g)
		g.CompareUsers()
	})
	return out
}

// CheckCandidates implements [api.Examiner]. It reads the settings of the master and of the given
// replicas, and returns findings about those replicas as possible new masters. It skips instances
// that are down or do not respond within successorTimeout, so an empty result does not prove that
// the replicas are fine.
func (s *Service) CheckCandidates(ctx context.Context, m *raftfsm.Master, replicas []raftfsm.Addr) []doctor.Finding {
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	return doctor.CheckCandidates(checkInstances(ctx, m, func(a raftfsm.Addr) doctor.Instance {
		if a != m.Address && !slices.Contains(replicas, a) || s.observation(a).Down {
			return doctor.Instance{Addr: a, Unvisited: true}
		}
		options := CheckOptions{Scope: SettingsOnly, Refused: s.cache.refusedCommands(m, a)}
		in := s.inspector.CheckUp(ctx, m, a, options)
		if a == m.Address && in.ConnectError != "" {
			// A switchover that is already running closes the master's connections when it steps down.
			in = s.inspector.CheckUp(ctx, m, a, options)
		}
		return in
	}))
}

// CheckSyncSetup implements [api.Examiner]. The facts of an instance are unknown if it is down, or does
// not respond within syncSetupTimeout.
func (s *Service) CheckSyncSetup(
	ctx context.Context,
	st *raftfsm.State,
	m *raftfsm.Master,
) (found []doctor.Finding, unknown []string) {
	limit := syncSetupTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2) // The change is committed, so its request must not time out.
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	g := checkInstances(ctx, m, func(a raftfsm.Addr) doctor.Instance {
		if s.observation(a).Down {
			return doctor.Instance{Addr: a, Unvisited: true}
		}
		return s.inspector.CheckUp(ctx, m, a, CheckOptions{Scope: SyncSetup})
	})
	facts := s.baseFacts(st)
	facts.SyncErrors = s.syncErrorsFor(m)
	return doctor.CheckSyncSetup(facts, g), g.SyncSetupUnknown()
}
