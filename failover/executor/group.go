package executor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// group is what this leadership keeps of one group. It belongs to the loop while it is not busy, and to its worker while it
// is; what mu guards is shared by the goroutines of one worker.
type group struct {
	name   string
	busy   bool
	cared  bool // its next step depends on what is observed
	memory observed.Memory
	// lookAt is when to look again without a change; zero for never. notBefore holds it back after a failure.
	lookAt    time.Time
	notBefore time.Time
	failures  int
	place     int // on the agenda; 0 where it is not there
	refreshed map[raftfsm.Addr]time.Time
	misses    map[raftfsm.Addr]int       // attempts in a row to repoint an instance that failed
	undialled map[raftfsm.Addr]time.Time // until when a connection is not opened ahead, after a failure
	// corrected are the instances that were told to follow a master in no failover, and whom; until they are seen to.
	corrected map[raftfsm.Addr]raftfsm.Addr
	resting   string    // why nothing is done
	restingAt time.Time // since when, zero once it is logged
	// lastClient is the newest connection at the old master of the open failover that was found when its clients were let go.
	lastClient int64
	// begun is the epoch of the failover that this leadership opened, and begunAt when it proposed it.
	begun   uint64
	begunAt time.Time

	mu    sync.Mutex
	conns map[raftfsm.Addr]Conn
	// lockouts are the instances that this leadership has looked at for control connections of other terms. None is left that can do harm where there
	// is no error; else that is why the instance did not let them be found or closed.
	lockouts map[raftfsm.Addr]error
	read     map[raftfsm.Addr]reading
}

// reading is an INFO that came over a control connection; it counts while it is newer than the fleet's.
type reading struct {
	info *detector.Info
	at   time.Time
}

func newGroup(name string) *group {
	return &group{
		name: name, misses: map[raftfsm.Addr]int{}, undialled: map[raftfsm.Addr]time.Time{}, refreshed: map[raftfsm.Addr]time.Time{},
		corrected: map[raftfsm.Addr]raftfsm.Addr{}, conns: map[raftfsm.Addr]Conn{},
		lockouts: map[raftfsm.Addr]error{}, read: map[raftfsm.Addr]reading{},
	}
}

// decide remembers the present look at the group and gives the step to perform; nil where there is only waiting to do.
func (d *duties) decide(s *group) steps.Step {
	now := time.Now()
	st := d.e.o.Cluster.State()
	m, ok := st.Master(s.name)
	s.lookAt = time.Time{}
	if !ok {
		return nil
	}
	s.forget(m)
	s.cared = failover.NeedsCare(m)
	if now.Before(s.notBefore) {
		s.lookAt = s.notBefore
		return nil
	}
	v := d.viewOf(s, st, m)
	s.memory = failover.Remember(v)
	v.Memory = s.memory
	d.e.looked(s.name, v, d.observer(s))
	s.followed(v)
	step := failover.Next(v)
	switch step := step.(type) {
	case steps.Rest:
		d.rest(s, m, step.Reason, step.For)
		return nil
	case steps.Measure:
		s.cared = true
		d.rest(s, m, step.Reason, step.For)
		d.refresh(s, m, step.Instances, step.Urgent)
		return nil
	case steps.Prepare:
		s.cared = true
		s.lookIn(step.For)
		d.refresh(s, m, step.Instances, false)
		if step.Candidate.IsZero() || s.connected(step.Candidate) || now.Before(s.undialled[step.Candidate]) {
			return nil
		}
	case steps.Promote:
		if until := v.Memory.Follow.Avoid[step.Failover.To]; now.Before(until) {
			d.rest(s, m, "promoting the candidate failed, and there is no better replica", until.Sub(now))
			return nil
		}
	case steps.Transfer:
		if !d.e.mayTransfer(now) {
			d.rest(s, m, step.Reason+"; leadership was already transferred recently", detector.ProbePeriod(m.Options.DownAfter))
			return nil
		}
	}
	return step
}

// forget drops what is kept of instances that the group does not have any more. Replicas come at ever new addresses, and another one may get an
// address again.
func (s *group) forget(m *raftfsm.Master) {
	s.refreshed, s.misses, s.undialled = of(m, s.refreshed), of(m, s.misses), of(m, s.undialled)
	mem := &s.memory
	mem.Follow.Avoid, mem.Follow.Repointed, mem.Fence.Own, mem.Fence.Again = of(m, mem.Follow.Avoid), of(m, mem.Follow.Repointed), of(m, mem.Fence.Own), of(m, mem.Fence.Again)
	s.mu.Lock()
	defer s.mu.Unlock()
	for a, c := range s.conns {
		if _, member := m.Instance(a); !member {
			_ = c.Close() // nothing was in flight on it
		}
	}
	s.conns, s.lockouts, s.read = of(m, s.conns), of(m, s.lockouts), of(m, s.read)
}

// of returns what a map has of the instances of a group: the map itself where it has nothing else, else a copy.
func of[V any](m *raftfsm.Master, all map[raftfsm.Addr]V) map[raftfsm.Addr]V {
	gone := func(a raftfsm.Addr, _ V) bool {
		_, member := m.Instance(a)
		return !member
	}
	for a, v := range all {
		if gone(a, v) {
			all = maps.Clone(all)
			maps.DeleteFunc(all, gone)
			break
		}
	}
	return all
}

// followed takes instances off the list of those corrected, once they follow: the next correction of one is another.
func (s *group) followed(v observed.View) {
	for a := range s.corrected {
		if _, member := v.Master.Instance(a); !member || follows(v, a) {
			delete(s.corrected, a)
		}
	}
}

// follows reports whether an instance was seen to follow the committed master.
func follows(v observed.View, a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	master, seen := v.Observe(v.Master.Address)
	if !ok || !seen || o.Info == nil || master.Info == nil || o.Info.Role != raftfsm.RoleReplica || !o.Info.MasterLinkUp {
		return false
	}
	_, misdirected := topology.Misdirected(v, a, o.Info, master.Info)
	return !misdirected
}

// rest notes when to look again, and logs once why nothing is done, where that lasts: a new master, say, has not been read yet.
func (d *duties) rest(s *group, m *raftfsm.Master, reason string, wait time.Duration) {
	s.lookIn(wait)
	if len(m.Votes) == 0 && m.Failover == nil {
		s.hangUp()
	}
	now := time.Now()
	if reason != s.resting {
		s.resting, s.restingAt = reason, now
	}
	if reason != "" && !s.restingAt.IsZero() && now.Sub(s.restingAt) >= time.Second {
		s.restingAt = time.Time{}
		d.e.o.Log.Info("waiting", "master", m.Name, "reason", reason)
	}
}

// lookIn notes when to look again; 0 = when something changes.
func (s *group) lookIn(wait time.Duration) {
	if wait > 0 {
		s.lookAt = time.Now().Add(wait)
	}
}

// urgentRefresh is how often an instance is asked for INFO at most where that is urgent.
const urgentRefresh = 50 * time.Millisecond

// refresh asks for INFO, each instance at most once in half a probe period, unless it is urgent. An urgent request within [urgentRefresh] of the last one is
// put off, and the next look at the group is scheduled for the end of that time.
func (d *duties) refresh(s *group, m *raftfsm.Master, instances []raftfsm.Addr, urgent bool) {
	now, least := time.Now(), detector.ProbePeriod(m.Options.DownAfter)/2
	for _, a := range instances {
		o, ok := d.e.o.Fleet.Observe(a)
		switch asked := now.Sub(s.refreshed[a]); {
		case !ok:
		case urgent && asked < urgentRefresh:
			if again := s.refreshed[a].Add(urgentRefresh); s.lookAt.IsZero() || again.Before(s.lookAt) {
				s.lookAt = again
			}
		case urgent || asked >= least && now.Sub(o.InfoAt) >= least:
			s.refreshed[a] = now
			d.e.o.Fleet.Refresh(a)
		}
	}
}

// viewOf returns the group as this leadership sees it: the fleet's observations, and what was read since over control connections.
func (d *duties) viewOf(s *group, st *raftfsm.State, m *raftfsm.Master) observed.View {
	v := d.e.view(st, m)
	v.Memory, v.Since = s.memory, d.since
	v.Heard = slices.DeleteFunc(slices.Clone(v.Heard), func(id string) bool { return d.e.declined(id, v.Now) })
	v.Observe = consistent(d.observer(s))
	return v
}

// observer gives the fleet's observations, with what was read since over control connections.
func (d *duties) observer(s *group) observer {
	return func(a raftfsm.Addr) (detector.Observation, bool) {
		o, ok := d.e.o.Fleet.Observe(a)
		s.mu.Lock()
		r, have := s.read[a]
		s.mu.Unlock()
		if ok && have && !r.at.Before(o.InfoAt) { // of the same moment, this one followed upon a command
			o = o.With(r.info, r.at)
		}
		return o, ok
	}
}

// saw keeps an INFO that came over a control connection.
func (s *group) saw(a raftfsm.Addr, i *detector.Info) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.read[a] = reading{info: i, at: time.Now()}
}

// noteLockout records that former leaders were locked out of an instance, or why it refused that.
func (s *group) noteLockout(a raftfsm.Addr, refused error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lockouts[a] = refused
}

// lockout returns what noteLockout has recorded of an instance.
func (s *group) lockout(a raftfsm.Addr) (tried bool, refused error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	refused, tried = s.lockouts[a]
	return tried, refused
}

// lockoutDetail returns what a failover's history says where an earlier leader's connection may have been left; "" where none was.
func (s *group) lockoutDetail(a raftfsm.Addr) string {
	if _, refused := s.lockout(a); refused != nil {
		return "previous leaders could not be locked out: " + refused.Error()
	}
	return ""
}

func (s *group) connected(a raftfsm.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conns[a] != nil
}

// take gives the standing connection to a, if any, and leaves it to the caller.
func (s *group) take(a raftfsm.Addr) Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.conns[a]
	delete(s.conns, a)
	return c
}

// keep puts a connection that works aside for the next step. One that was borrowed is given back.
func (s *group) keep(a raftfsm.Addr, c Conn) {
	if b, ok := c.(*borrowed); ok {
		b.giveBack()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.conns[a]; old != nil {
		_ = old.Close() // the newer one is as good
	}
	s.conns[a] = c
}

// hangUp closes the standing connections.
func (s *group) hangUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		_ = c.Close() // nothing was in flight on it
	}
	clear(s.conns)
}

// blame counts a failed attempt to promote an instance and leaves it alone for a while.
func (s *group) blame(a raftfsm.Addr, why string) {
	failed := s.memory.Attempts.Failed[a] + 1
	s.memory.Attempts.Failed = with(s.memory.Attempts.Failed, a, failed)
	s.memory.Attempts.At, s.memory.Attempts.Why = time.Now(), fmt.Sprintf("%s: %s", a, why)
	s.avoid(a, backoff(failed))
}

// miss counts a failed attempt to repoint an instance and leaves it alone for a while.
func (s *group) miss(a raftfsm.Addr) {
	s.misses[a]++
	s.avoid(a, min(10*time.Millisecond<<min(s.misses[a], 11), 10*time.Second))
}

func (s *group) avoid(a raftfsm.Addr, wait time.Duration) {
	s.memory.Follow.Avoid = with(s.memory.Follow.Avoid, a, time.Now().Add(wait))
}

// repointed notes that an instance was told to follow.
func (s *group) repointed(a raftfsm.Addr, at time.Time) {
	s.memory.Follow.Repointed = with(s.memory.Follow.Repointed, a, at)
}

// with is a copy of m that has v for a. The maps of a memory are shared with views that others may read at the same time.
func with[V any](m map[raftfsm.Addr]V, a raftfsm.Addr, v V) map[raftfsm.Addr]V {
	m = maps.Clone(m)
	if m == nil {
		m = map[raftfsm.Addr]V{}
	}
	m[a] = v
	return m
}

// stepName returns the lower-case name of a step's type.
func stepName(s steps.Step) string {
	name := fmt.Sprintf("%T", s)
	return strings.ToLower(name[strings.LastIndexByte(name, '.')+1:])
}
