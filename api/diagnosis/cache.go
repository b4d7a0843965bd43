package diagnosis

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// findingCache holds the findings of the latest examinations. own is about this node's files and is
// kept on every node. The other fields are valid only during one leadership.
type findingCache struct {
	mu         sync.Mutex
	own, nodes []doctor.Finding
	// nodesOutdated is set when a diagnosis has examined the nodes since the leader last did.
	nodesOutdated bool
	groups        map[string]*groupState
	// tracked lists the groups of the state trackedIn. It saves a walk of the state each second.
	tracked   []groupCheck
	trackedIn *raftfsm.State
	// due is the buffer of [findingCache.startDueChecks], which may list every group each second.
	due []groupCheck
}

// groupState is the leader's record of the checks of one group.
type groupState struct {
	// busy is set while a check runs. outdated is set when a diagnosis has examined the group since
	// the last check, and may have found something different.
	busy, outdated bool
	// checkedAt is when the last check of any scope started.
	checkedAt time.Time
	last      examination
}

// examination is the result of a full check of a group. It is never modified in place.
type examination struct {
	at time.Time
	// master is the replicated state of the group at that time, or nil before the first
	// examination.
	master            *raftfsm.Master
	findings          []doctor.Finding
	copies            doctor.ResyncCounter
	sentinelsRecorded bool
	refused           map[raftfsm.Addr]redisconn.Refused
	memoryLimits      map[raftfsm.Addr]*detector.MemoryLimit
	// holders are the clients of a master at maxclients.
	holders []doctor.ClientHost
	// slow has the SLOWLOG entries of the instances with recent stalls.
	slow map[raftfsm.Addr][]doctor.Call
	// incomplete is set if an instance was skipped.
	incomplete bool
	// missingUsers is the result of the last comparison of the ACL users, at usersComparedAt.
	missingUsers    doctor.MissingUsers
	usersComparedAt time.Time
}

// hasCurrentUsers reports whether the next examination can reuse e.missingUsers. ACL LIST blocks Redis
// for longer than the other commands, so it is not repeated with every check during an incident.
func (e examination) hasCurrentUsers(m *raftfsm.Master, now time.Time) bool {
	return e.appliesTo(m) && e.master.Revision == m.Revision && now.Sub(e.usersComparedAt) < fullCheckInterval
}

// appliesTo reports whether the examination was made while the group had its current master.
func (e examination) appliesTo(m *raftfsm.Master) bool {
	return e.master != nil && e.master.Address == m.Address
}

// refusedCommands returns a copy of the commands that an instance has refused. The result is empty
// if the instance has restarted, or if the credentials or renamed commands have changed.
func (e examination) refusedCommands(m *raftfsm.Master, a raftfsm.Addr) redisconn.Refused {
	out := redisconn.Refused{}
	if e.master == nil {
		return out
	}
	then, _ := e.master.Instance(a)
	now, _ := m.Instance(a)
	had, has := e.master.Options, m.Options
	sameCredentials := had.AuthUser == has.AuthUser && had.AuthPass == has.AuthPass
	if then.RunID == now.RunID && sameCredentials && maps.Equal(had.RenameCommand, has.RenameCommand) {
		maps.Copy(out, e.refused[a])
	}
	return out
}

// refusedCommands returns the commands that should not be sent to an instance again, or nil if the
// group is not cached.
func (c *findingCache) refusedCommands(m *raftfsm.Master, a raftfsm.Addr) redisconn.Refused {
	c.mu.Lock()
	defer c.mu.Unlock()
	if g := c.groups[m.Name]; g != nil {
		return g.last.refusedCommands(m, a)
	}
	return nil
}

// invalidate schedules a prompt examination of the nodes and of the given masters. That examination
// also retries the commands that were refused. The cached findings stay until it has finished.
func (c *findingCache) invalidate(masters []*raftfsm.Master) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodesOutdated = true
	for _, m := range masters {
		if g := c.groups[m.Name]; g != nil {
			g.outdated = true
		}
	}
}

// update calls do with the cache locked.
func (c *findingCache) update(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

// LocalFindings implements [api.Examiner]. It returns the findings that [Service.Run] has cached.
// The caller must not modify them.
func (s *Service) LocalFindings() []doctor.Finding {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	return s.cache.own
}

// CachedFindings implements [api.Examiner]. It omits outdated findings, and adds one finding that
// counts the groups that have not been examined with their current master. All results are marked
// as Remembered.
func (s *Service) CachedFindings(masters []*raftfsm.Master) []doctor.Finding {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	out, missing := slices.Clone(s.cache.nodes), 0
	for _, m := range masters {
		var last examination
		if g := s.cache.groups[m.Name]; g != nil {
			last = g.last
		}
		if last.appliesTo(m) {
			for _, f := range last.findings {
				if !doctor.IsOutdated(f, m, s.observation) {
					out = append(out, f)
				}
			}
			continue
		}
		missing++
		for _, f := range last.findings {
			if f.Instance.IsZero() { // this finding does not depend on the roles
				out = append(out, f)
			}
		}
	}
	if missing > 0 {
		out = append(out, doctor.NotExamined(missing))
	}
	for i := range out {
		out[i].Remembered = true
	}
	return out
}
