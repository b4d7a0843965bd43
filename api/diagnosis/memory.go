package diagnosis

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// findingCache has the findings of the last examinations. All but own belongs to one leadership.
type findingCache struct {
	mu         sync.Mutex
	own, nodes []doctor.Finding
	// nodesOutdated: somebody has had the nodes examined anew since.
	nodesOutdated bool
	groups        map[string]*groupState
}

// groupState is what the leader keeps of the visits of a group.
type groupState struct {
	// busy: a visit is under way. outdated: somebody has had it examined anew since, and may have found something else.
	busy, outdated bool
	// checkedAt is when the last visit began, of whatever scope.
	checkedAt time.Time
	last      examination
}

// examination is the outcome of a visit that has asked everything. It is not changed.
type examination struct {
	at time.Time
	// master is as the state had it; nil before the first examination.
	master            *raftfsm.Master
	findings          []doctor.Finding
	copies            doctor.Copies
	sentinelsRecorded bool
	refused           map[raftfsm.Addr]redisconn.Refused
	memoryLimits      map[raftfsm.Addr]memoryLimit
	// holders are the clients of a master at maxclients.
	holders []doctor.Holder
	// incomplete: an instance was left out.
	incomplete bool
}

// memoryLimit is an instance's maxmemory and its policy.
type memoryLimit struct{ bytes, policy string }

// appliesTo reports whether an examination is of the group with its present master.
func (e examination) appliesTo(m *raftfsm.Master) bool {
	return e.master != nil && e.master.Address == m.Address
}

// refusedCommands returns a copy of what an instance has refused, or nothing where the login or the process is another one now.
func (e examination) refusedCommands(m *raftfsm.Master, a raftfsm.Addr) redisconn.Refused {
	out := redisconn.Refused{}
	if e.master == nil {
		return out
	}
	then, _ := e.master.Instance(a)
	now, _ := m.Instance(a)
	if had, has := e.master.Options, m.Options; then.RunID == now.RunID && had.AuthUser == has.AuthUser && had.AuthPass == has.AuthPass && maps.Equal(had.RenameCommand, has.RenameCommand) {
		maps.Copy(out, e.refused[a])
	}
	return out
}

// refusedCommands returns what an instance is not to be asked again.
func (mem *findingCache) refusedCommands(m *raftfsm.Master, a raftfsm.Addr) redisconn.Refused {
	mem.mu.Lock()
	defer mem.mu.Unlock()
	if g := mem.groups[m.Name]; g != nil {
		return g.last.refusedCommands(m, a)
	}
	return nil
}

// invalidate has the nodes and these masters examined soon, and asked everything anew.
func (mem *findingCache) invalidate(masters []*raftfsm.Master) {
	mem.mu.Lock()
	defer mem.mu.Unlock()
	mem.nodesOutdated = true
	for _, m := range masters {
		if g := mem.groups[m.Name]; g != nil {
			g.outdated = true
		}
	}
}

// update changes the memory.
func (mem *findingCache) update(do func()) {
	mem.mu.Lock()
	defer mem.mu.Unlock()
	do()
}

// Own implements [api.Examiner].
func (s *Service) Own() []doctor.Finding {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	return s.cache.own
}

// Remembered implements [api.Examiner].
func (s *Service) Remembered(masters []*raftfsm.Master) []doctor.Finding {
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
				if !doctor.Outdated(f, m, s.observation) {
					out = append(out, f)
				}
			}
			continue
		}
		missing++
		for _, f := range last.findings {
			if f.Instance.IsZero() { // it does not depend on the roles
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
