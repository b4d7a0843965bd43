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
	visitEvery   = 10 * time.Second
	examineEvery = 3 * time.Minute
	// The nodes are examined so often; as often as a group is visited while they have a problem.
	nodesEvery = time.Minute
	// visitsPerSecond bounds the instances that the leader visits. With more than 500, each is visited less often.
	visitsPerSecond = 50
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
		s.memory.change(func() { s.memory.own = doctor.JudgeFiles(status.NodeID, files, now) })
	}
	look(time.Now())
	everySecond(ctx, look)
	return nil
}

// Duties examines nodes and instances a little at a time, for as long as a leadership lasts.
func (s *Service) Duties(ctx context.Context, _ uint64) error {
	var work sync.WaitGroup
	work.Go(func() { s.examineNodes(ctx) })
	everySecond(ctx, func(now time.Time) {
		st := s.node.State()
		for _, t := range s.memory.due(st, now, s.symptomsChanged) {
			work.Go(func() {
				next := s.examineGroup(ctx, st, t)
				s.memory.change(func() { t.group.busy, t.group.last = false, next })
			})
		}
	})
	work.Wait()
	s.memory.change(func() { s.memory.nodes, s.memory.groups = nil, nil })
	return nil
}

// examineNodes examines the nodes again and again, and soon where a member has changed, has come or has gone.
func (s *Service) examineNodes(ctx context.Context) {
	var next time.Time
	var members []*raftfsm.Node
	var heard int
	everySecond(ctx, func(now time.Time) {
		st, outdated := s.node.State(), false
		s.memory.change(func() { outdated, s.memory.nodesOutdated = s.memory.nodesOutdated, false })
		nowMembers, nowHeard := slices.Collect(st.Nodes()), len(s.node.Status().Heard)+st.Voters()
		if now.Before(next) && !outdated && heard == nowHeard && slices.Equal(members, nowMembers) {
			return
		}
		facts := s.facts(st)
		facts.Nodes = s.nodes(ctx, st, nil)
		found := doctor.JudgeNodes(facts)
		members, heard, next = nowMembers, nowHeard, now.Add(nodesEvery)
		if doctor.Urgent(found) {
			next = now.Add(visitEvery)
		}
		s.memory.change(func() { s.memory.nodes = doctor.Lasting(found) })
	})
}

// symptomsChanged reports whether the probes have seen new symptoms in a group since a given time.
func (s *Service) symptomsChanged(m *raftfsm.Master, since time.Time) bool {
	return slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool {
		return s.seen(in.Addr).Symptoms.ChangedSince(since)
	})
}

// turn is a visit of a group.
type turn struct {
	master *raftfsm.Master
	group  *group
	last   examination
	// changed is set if the last examination may be wrong by now.
	changed bool
	// symptoms is set if clients may be getting errors, or may have stopped getting them.
	symptoms bool
}

// due returns the visits to begin in this second, by [turn.rank] and then by waiting time. A group
// whose master is being replaced is skipped. Groups that were removed are forgotten.
func (mem *memory) due(st *raftfsm.State, now time.Time, symptomsChanged func(*raftfsm.Master, time.Time) bool) []turn {
	mem.mu.Lock()
	defer mem.mu.Unlock()
	var all []turn
	groups := make(map[string]*group, len(mem.groups))
	for m := range st.Masters() {
		g := mem.groups[m.Name]
		if g == nil {
			g = &group{}
		}
		groups[m.Name] = g
		changed := g.outdated || !g.last.holds(m) || g.last.master.Revision != m.Revision
		replacing := m.Failover != nil && !m.Failover.Switched || m.IsODown() && now.Sub(time.UnixMilli(m.ODownAtMs)).Abs() < visitEvery
		symptoms := symptomsChanged(m, g.visited)
		if !g.busy && !replacing && (changed || symptoms || now.Sub(g.visited) >= visitEvery) {
			// A lasting incident goes first only every other second, so that it cannot starve the rest.
			symptoms = symptoms || now.Unix()%2 == 0 && doctor.HurtsClients(g.last.findings)
			all = append(all, turn{master: m, group: g, changed: changed, symptoms: symptoms})
		}
	}
	mem.groups = groups
	slices.SortFunc(all, func(a, b turn) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), a.group.visited.Compare(b.group.visited))
	})
	n := 0
	for visits := 0; n < len(all) && visits < visitsPerSecond; n++ {
		t := &all[n]
		if t.last = t.group.last; t.group.outdated {
			t.last.refused = nil
		}
		t.group.busy, t.group.outdated, t.group.visited = true, false, now
		visits += len(t.master.Instances)
	}
	return all[:n]
}

// rank is lower for the visit that comes first.
func (t turn) rank() int {
	switch last := t.group.last; {
	case last.master != nil && !last.holds(t.master):
		return 0
	case t.symptoms:
		return 1
	case t.changed:
		return 2
	}
	return 3
}
