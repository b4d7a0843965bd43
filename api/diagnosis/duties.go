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
	// A group is visited so often, for Sentinels alone unless something is amiss with it, and examined in full at least so often.
	checkInterval     = 10 * time.Second
	fullCheckInterval = 3 * time.Minute
	// The nodes are examined so often; as often as a group is visited while they have a problem.
	nodeCheckInterval = time.Minute
	// maxChecksPerSecond bounds the instances that the leader visits. With more than 500, each is visited less often.
	maxChecksPerSecond = 50
	// sentinelsLevel is the feature level from which it can be recorded that Sentinels are active.
	sentinelsLevel = 5
)

// everySecond calls do once a second until ctx ends.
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

// Run keeps the findings about this node's files until ctx ends, so that no status waits for a disk.
func (s *Service) Run(ctx context.Context) error {
	look := func(now time.Time) {
		files, status := s.process.Files(), s.node.Status()
		files.Disk.FsyncP50 = status.FsyncP50
		s.cache.update(func() { s.cache.own = doctor.JudgeFiles(status.NodeID, files, now) })
	}
	look(time.Now())
	everySecond(ctx, look)
	return nil
}

// Duties examines nodes and instances a little at a time, for as long as a leadership lasts.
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

// monitorNodes examines the nodes again and again, and soon where a member has changed, has come or has gone.
func (s *Service) monitorNodes(ctx context.Context) {
	var next time.Time
	var members []*raftfsm.Node
	var heard int
	everySecond(ctx, func(now time.Time) {
		st, outdated := s.node.State(), false
		s.cache.update(func() { outdated, s.cache.nodesOutdated = s.cache.nodesOutdated, false })
		nowMembers, nowHeard := slices.Collect(st.Nodes()), len(s.node.Status().Heard)+st.Voters()
		if now.Before(next) && !outdated && heard == nowHeard && slices.Equal(members, nowMembers) {
			return
		}
		facts := s.baseFacts(st)
		facts.Nodes = s.examineAllNodes(ctx, st, nil)
		found := doctor.JudgeNodes(facts)
		members, heard, next = nowMembers, nowHeard, now.Add(nodeCheckInterval)
		if doctor.Urgent(found) {
			next = now.Add(checkInterval)
		}
		s.cache.update(func() { s.cache.nodes = doctor.Lasting(found) })
	})
}

// symptomsChanged reports whether the probes have seen new symptoms in a group since a given time.
func (s *Service) symptomsChanged(m *raftfsm.Master, since time.Time) bool {
	return slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool {
		return s.observation(in.Addr).Symptoms.ChangedSince(since)
	})
}

// groupCheck is a visit of a group.
type groupCheck struct {
	master *raftfsm.Master
	state  *groupState
	last   examination
	// changed is set if the last examination may be wrong by now.
	changed bool
	// symptoms is set if clients may be getting errors, or may have stopped getting them.
	symptoms bool
}

// startDueChecks returns the visits to begin in this second, by [turn.rank] and then by waiting time. A group
// whose master is being replaced is skipped. Groups that were removed are forgotten.
func (mem *findingCache) startDueChecks(st *raftfsm.State, now time.Time, symptomsChanged func(*raftfsm.Master, time.Time) bool) []groupCheck {
	mem.mu.Lock()
	defer mem.mu.Unlock()
	var all []groupCheck
	groups := make(map[string]*groupState, len(mem.groups))
	for m := range st.Masters() {
		g := mem.groups[m.Name]
		if g == nil {
			g = &groupState{}
		}
		groups[m.Name] = g
		changed := g.outdated || !g.last.appliesTo(m) || g.last.master.Revision != m.Revision
		replacing := m.Failover != nil && !m.Failover.Switched || m.IsODown() && now.Sub(time.UnixMilli(m.ODownAtMs)).Abs() < checkInterval
		symptoms := symptomsChanged(m, g.checkedAt)
		if !g.busy && !replacing && (changed || symptoms || now.Sub(g.checkedAt) >= checkInterval) {
			// A lasting incident goes first only every other second, so that it cannot starve the rest.
			symptoms = symptoms || now.Unix()%2 == 0 && doctor.HurtsClients(g.last.findings)
			all = append(all, groupCheck{master: m, state: g, changed: changed, symptoms: symptoms})
		}
	}
	mem.groups = groups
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

// rank is lower for the visit that comes first.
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
