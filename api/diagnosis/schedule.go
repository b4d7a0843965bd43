package diagnosis

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// checkInterval is how often a group is checked. Unless something is wrong, that check only opens
	// a connection and looks for Sentinels. fullCheckInterval is how often a group is examined in
	// full regardless.
	checkInterval     = 10 * time.Second
	fullCheckInterval = 3 * time.Minute
	// maxChecksPerSecond limits how many instances the leader checks per second. With more than 500
	// instances, each may be checked less often than checkInterval.
	maxChecksPerSecond = 50
	// maxRoutineChecksPerSecond limits how many of those checks may have [reasonRoutine].
	maxRoutineChecksPerSecond = 10
)

// checkReason is why a group is due for a check.
type checkReason uint8

const (
	// reasonNewMaster means that the master has been replaced since the last examination.
	reasonNewMaster checkReason = iota
	// reasonSymptoms means that clients may be getting errors, or may have stopped getting them.
	reasonSymptoms
	// reasonChanged means that the group has changed in another way, so the last examination may be wrong.
	reasonChanged
	// reasonRecheck means that the last examination is old or incomplete, or that a problem is ongoing.
	reasonRecheck
	// reasonSubscribers means that an instance may have Pub/Sub subscribers, and so a Sentinel.
	reasonSubscribers
	// reasonRoutine means that the probes rule out Sentinels. The check still shows whether the
	// instances accept new connections.
	reasonRoutine
	notDue
)

// needsFullCheck reports whether the group must be examined in full, whatever a quick check finds.
func (r checkReason) needsFullCheck() bool { return r < reasonSubscribers }

// rank returns the priority of a check; lower runs first. Rechecks and searches for Sentinels take
// turns, because either could use up the whole limit.
func (r checkReason) rank() checkReason {
	if r == reasonSubscribers {
		return reasonRecheck
	}
	return r
}

// groupCheck is one scheduled check of a group.
type groupCheck struct {
	master *raftfsm.Master
	state  *groupState
	reason checkReason
}

// startDueChecks returns the checks to run in this second and marks their groups as busy. They are
// ordered by rank, then by waiting time, and limited to the rates above. It skips groups whose
// master is being replaced, and forgets groups that were removed. If onlySymptoms is true, it
// starts checks only for that reason.
func (c *findingCache) startDueChecks(
	st *raftfsm.State,
	now time.Time,
	observe func(raftfsm.Addr) api.Observation,
	onlySymptoms bool,
) []groupCheck {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trackGroups(st)
	due := c.due[:0]
	for _, tracked := range c.tracked {
		m, g := tracked.master, tracked.state
		replacing := m.Failover != nil && !m.Failover.Switched ||
			m.IsODown() && now.Sub(time.UnixMilli(m.ODownAtMs)).Abs() < checkInterval
		if g.busy || replacing {
			continue
		}
		if reason := g.reasonToCheck(m, now, observe, onlySymptoms); reason != notDue {
			due = append(due, groupCheck{master: m, state: g, reason: reason})
		}
	}
	slices.SortFunc(due, func(a, b groupCheck) int {
		return cmp.Or(cmp.Compare(a.reason.rank(), b.reason.rank()), a.state.checkedAt.Compare(b.state.checkedAt))
	})
	n, visits, routineVisits := 0, 0, 0
	for ; n < len(due) && visits < maxChecksPerSecond && routineVisits < maxRoutineChecksPerSecond; n++ {
		g := due[n].state
		if g.outdated {
			g.last.refused, g.last.usersComparedAt = nil, time.Time{}
		}
		g.busy, g.outdated, g.checkedAt = true, false, now
		visits += len(due[n].master.Instances)
		if due[n].reason == reasonRoutine {
			routineVisits += len(due[n].master.Instances)
		}
	}
	c.due = due
	return slices.Clone(due[:n])
}

// trackGroups adds the new groups of st to the cache, and drops the removed ones. The caller holds mu.
func (c *findingCache) trackGroups(st *raftfsm.State) {
	if c.groups == nil {
		c.groups = map[string]*groupState{}
	} else if st == c.trackedIn {
		return
	}
	c.tracked, c.trackedIn = c.tracked[:0], st
	for m := range st.Masters() {
		if c.groups[m.Name] == nil {
			c.groups[m.Name] = &groupState{}
		}
		c.tracked = append(c.tracked, groupCheck{master: m, state: c.groups[m.Name]})
	}
	if len(c.groups) > st.MasterCount() {
		maps.DeleteFunc(c.groups, func(name string, _ *groupState) bool {
			_, monitored := st.Master(name)
			return !monitored
		})
	}
}

// reasonToCheck returns the most urgent reason to check group m now, or notDue.
func (g *groupState) reasonToCheck(
	m *raftfsm.Master,
	now time.Time,
	observe func(raftfsm.Addr) api.Observation,
	onlySymptoms bool,
) checkReason {
	var newSymptoms, troubled, subscribers bool
	var stalls int
	for i := range m.Instances {
		in := &m.Instances[i]
		o := observe(in.Addr)
		newSymptoms = newSymptoms || o.Symptoms.ChangedSince(g.checkedAt)
		unlinked := o.Info != nil && o.Info.Role == raftfsm.RoleReplica && !o.Info.MasterLinkUp && !in.Isolated()
		troubled = troubled || unlinked || o.Symptoms.Unsettled()
		subscribers = subscribers || !rulesOutSubscribers(&o, now)
		stalls += len(o.Stalls.Recent(now))
	}
	last := &g.last
	changed := g.outdated || !last.appliesTo(m) || last.master.Revision != m.Revision
	// A lasting incident goes first only every other second, so that it cannot starve the rest.
	symptoms := newSymptoms || now.Unix()%2 == 0 && doctor.HurtsClients(last.findings)
	switch {
	case onlySymptoms && !symptoms, !changed && !newSymptoms && now.Sub(g.checkedAt) < checkInterval:
		return notDue
	case last.master != nil && !last.appliesTo(m):
		return reasonNewMaster
	case symptoms:
		return reasonSymptoms
	case changed:
		return reasonChanged
	case troubled, stalls >= doctor.MinRepeatedStalls, last.incomplete, now.Sub(last.at) >= fullCheckInterval,
		doctor.NeedsEarlyRecheck(last.findings), !last.copies.Since.IsZero():
		return reasonRecheck
	case subscribers:
		return reasonSubscribers
	}
	return reasonRoutine
}

// rulesOutSubscribers reports whether a current INFO shows that an instance has no subscribers.
// Every Sentinel subscribes to the hello channel.
func rulesOutSubscribers(o *api.Observation, now time.Time) bool {
	return o.Connected && o.Info != nil && o.Info.Clients.NoSubscribers && now.Sub(o.InfoAt) < detector.MaxInfoAge
}
