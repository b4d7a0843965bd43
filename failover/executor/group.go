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
	name                  string
	busy                  bool
	dependsOnObservations bool // its next step depends on what is observed
	memory                observed.Memory
	// wakeAt is when to look again without a change; zero for never. notBefore holds it back after a failure.
	wakeAt          time.Time
	notBefore       time.Time
	failures        int
	heapPos         int // on the agenda; 0 where it is not there
	refreshedAt     map[raftfsm.Addr]time.Time
	repointFailures map[raftfsm.Addr]int       // attempts in a row to repoint an instance that failed
	redialAt        map[raftfsm.Addr]time.Time // until when a connection is not opened ahead, after a failure
	// corrected are the instances that were told to follow a master in no failover, and whom; until they are seen to.
	corrected    map[raftfsm.Addr]raftfsm.Addr
	waitReason   string    // why nothing is done
	waitingSince time.Time // since when, zero once it is logged
	// lastClient is the newest connection at the old master of the open failover that was found when its clients were let go.
	lastClient int64
	// begunEpoch is the epoch of the failover that this leadership opened, and begunAt when it proposed it.
	begunEpoch uint64
	begunAt    time.Time

	mu    sync.Mutex
	conns map[raftfsm.Addr]Conn
	// lockouts are the instances that this leadership has looked at for control connections of other terms. None is left that can do harm where there
	// is no error; else that is why the instance did not let them be found or closed.
	lockouts map[raftfsm.Addr]error
	readings map[raftfsm.Addr]reading
}

// reading is an INFO that came over a control connection; it counts while it is newer than the fleet's.
type reading struct {
	info *detector.Info
	at   time.Time
}

func newGroup(name string) *group {
	return &group{
		name: name, repointFailures: map[raftfsm.Addr]int{}, redialAt: map[raftfsm.Addr]time.Time{}, refreshedAt: map[raftfsm.Addr]time.Time{},
		corrected: map[raftfsm.Addr]raftfsm.Addr{}, conns: map[raftfsm.Addr]Conn{},
		lockouts: map[raftfsm.Addr]error{}, readings: map[raftfsm.Addr]reading{},
	}
}

// decide remembers the present look at the group and gives the step to perform; nil where there is only waiting to do.
func (d *duties) decide(s *group) steps.Step {
	now := time.Now()
	st := d.e.o.Cluster.State()
	m, ok := st.Master(s.name)
	s.wakeAt = time.Time{}
	if !ok {
		return nil
	}
	s.pruneRemoved(m)
	s.dependsOnObservations = failover.DependsOnObservations(m)
	if now.Before(s.notBefore) {
		s.wakeAt = s.notBefore
		return nil
	}
	v := d.viewOf(s, st, m)
	s.memory = failover.Remember(v)
	v.Memory = s.memory
	d.e.saveInputs(s.name, v, d.observer(s))
	s.clearCorrected(v)
	step := failover.Next(v)
	switch step := step.(type) {
	case steps.Rest:
		d.idle(s, m, step.Reason, step.For)
		return nil
	case steps.Measure:
		s.dependsOnObservations = true
		d.idle(s, m, step.Reason, step.For)
		d.refresh(s, m, step.Instances, step.Urgent)
		return nil
	case steps.Prepare:
		s.dependsOnObservations = true
		s.wakeAfter(step.For)
		d.refresh(s, m, step.Instances, false)
		if step.Candidate.IsZero() || s.connected(step.Candidate) || now.Before(s.redialAt[step.Candidate]) {
			return nil
		}
	case steps.Promote:
		if until := v.Memory.Follow.RetryAt[step.Failover.To]; now.Before(until) {
			d.idle(s, m, "promoting the candidate failed, and there is no better replica", until.Sub(now))
			return nil
		}
	case steps.Transfer:
		if !d.e.reserveTransfer(now) {
			d.idle(s, m, step.Reason+"; leadership was already transferred recently", detector.ProbePeriod(m.Options.DownAfter))
			return nil
		}
	}
	return step
}

// pruneRemoved drops what is kept of instances that the group does not have any more. Replicas come at ever new addresses, and another one may get an
// address again.
func (s *group) pruneRemoved(m *raftfsm.Master) {
	s.refreshedAt, s.repointFailures, s.redialAt = withoutRemoved(m, s.refreshedAt), withoutRemoved(m, s.repointFailures), withoutRemoved(m, s.redialAt)
	mem := &s.memory
	mem.Follow.RetryAt, mem.Follow.RepointedAt, mem.Fence.HasOwnLimits, mem.Fence.RetryAt = withoutRemoved(m, mem.Follow.RetryAt), withoutRemoved(m, mem.Follow.RepointedAt), withoutRemoved(m, mem.Fence.HasOwnLimits), withoutRemoved(m, mem.Fence.RetryAt)
	s.mu.Lock()
	defer s.mu.Unlock()
	for a, c := range s.conns {
		if _, member := m.Instance(a); !member {
			_ = c.Close() // nothing was in flight on it
		}
	}
	s.conns, s.lockouts, s.readings = withoutRemoved(m, s.conns), withoutRemoved(m, s.lockouts), withoutRemoved(m, s.readings)
}

// withoutRemoved returns what a map has of the instances of a group: the map itself where it has nothing else, else a copy.
func withoutRemoved[V any](m *raftfsm.Master, all map[raftfsm.Addr]V) map[raftfsm.Addr]V {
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

// clearCorrected takes instances off the list of those corrected, once they follow: the next correction of one is another.
func (s *group) clearCorrected(v observed.View) {
	for a := range s.corrected {
		if _, member := v.Master.Instance(a); !member || followsMaster(v, a) {
			delete(s.corrected, a)
		}
	}
}

// followsMaster reports whether an instance was seen to follow the committed master.
func followsMaster(v observed.View, a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	master, seen := v.Observe(v.Master.Address)
	if !ok || !seen || o.Info == nil || master.Info == nil || o.Info.Role != raftfsm.RoleReplica || !o.Info.MasterLinkUp {
		return false
	}
	_, misdirected := topology.NeedsRepoint(v, a, o.Info, master.Info)
	return !misdirected
}

// idle notes when to look again, and logs once why nothing is done, where that lasts: a new master, say, has not been read yet.
func (d *duties) idle(s *group, m *raftfsm.Master, reason string, wait time.Duration) {
	s.wakeAfter(wait)
	if len(m.Votes) == 0 && m.Failover == nil {
		s.closeConns()
	}
	now := time.Now()
	if reason != s.waitReason {
		s.waitReason, s.waitingSince = reason, now
	}
	if reason != "" && !s.waitingSince.IsZero() && now.Sub(s.waitingSince) >= time.Second {
		s.waitingSince = time.Time{}
		d.e.o.Log.Info("waiting", "master", m.Name, "reason", reason)
	}
}

// wakeAfter notes when to look again; 0 = when something changes.
func (s *group) wakeAfter(wait time.Duration) {
	if wait > 0 {
		s.wakeAt = time.Now().Add(wait)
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
		switch asked := now.Sub(s.refreshedAt[a]); {
		case !ok:
		case urgent && asked < urgentRefresh:
			if again := s.refreshedAt[a].Add(urgentRefresh); s.wakeAt.IsZero() || again.Before(s.wakeAt) {
				s.wakeAt = again
			}
		case urgent || asked >= least && now.Sub(o.InfoAt) >= least:
			s.refreshedAt[a] = now
			d.e.o.Fleet.Refresh(a)
		}
	}
}

// viewOf returns the group as this leadership sees it: the fleet's observations, and what was read since over control connections.
func (d *duties) viewOf(s *group, st *raftfsm.State, m *raftfsm.Master) observed.View {
	v := d.e.baseView(st, m)
	v.Memory, v.LeadershipIndex = s.memory, d.startIndex
	v.Reachable = slices.DeleteFunc(slices.Clone(v.Reachable), func(id string) bool { return d.e.transferFailedRecently(id, v.Now) })
	v.Observe = memoize(d.observer(s))
	return v
}

// observer gives the fleet's observations, with what was read since over control connections.
func (d *duties) observer(s *group) observer {
	return func(a raftfsm.Addr) (detector.Observation, bool) {
		o, ok := d.e.o.Fleet.Observe(a)
		s.mu.Lock()
		r, have := s.readings[a]
		s.mu.Unlock()
		if ok && have && !r.at.Before(o.InfoAt) { // of the same moment, this one followed upon a command
			o = o.With(r.info, r.at)
		}
		return o, ok
	}
}

// recordInfo keeps an INFO that came over a control connection.
func (s *group) recordInfo(a raftfsm.Addr, i *detector.Info) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readings[a] = reading{info: i, at: time.Now()}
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

// takeConn gives the standing connection to a, if any, and leaves it to the caller.
func (s *group) takeConn(a raftfsm.Addr) Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.conns[a]
	delete(s.conns, a)
	return c
}

// keepConn puts a connection that works aside for the next step. One that was borrowed is given back.
func (s *group) keepConn(a raftfsm.Addr, c Conn) {
	if b, ok := c.(*borrowedConn); ok {
		b.release()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.conns[a]; old != nil {
		_ = old.Close() // the newer one is as good
	}
	s.conns[a] = c
}

// closeConns closes the standing connections.
func (s *group) closeConns() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		_ = c.Close() // nothing was in flight on it
	}
	clear(s.conns)
}

// notePromotionFailure counts a failed attempt to promote an instance and leaves it alone for a while.
func (s *group) notePromotionFailure(a raftfsm.Addr, why string) {
	failed := s.memory.Attempts.Failed[a] + 1
	s.memory.Attempts.Failed = cloneWith(s.memory.Attempts.Failed, a, failed)
	s.memory.Attempts.LastFailedAt, s.memory.Attempts.LastError = time.Now(), fmt.Sprintf("%s: %s", a, why)
	s.delayRetry(a, backoff(failed))
}

// noteRepointFailure counts a failed attempt to repoint an instance and leaves it alone for a while.
func (s *group) noteRepointFailure(a raftfsm.Addr) {
	s.repointFailures[a]++
	s.delayRetry(a, min(10*time.Millisecond<<min(s.repointFailures[a], 11), 10*time.Second))
}

func (s *group) delayRetry(a raftfsm.Addr, wait time.Duration) {
	s.memory.Follow.RetryAt = cloneWith(s.memory.Follow.RetryAt, a, time.Now().Add(wait))
}

// noteRepointed notes that an instance was told to follow.
func (s *group) noteRepointed(a raftfsm.Addr, at time.Time) {
	s.memory.Follow.RepointedAt = cloneWith(s.memory.Follow.RepointedAt, a, at)
}

// cloneWith is a copy of m that has v for a. The maps of a memory are shared with views that others may read at the same time.
func cloneWith[V any](m map[raftfsm.Addr]V, a raftfsm.Addr, v V) map[raftfsm.Addr]V {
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
