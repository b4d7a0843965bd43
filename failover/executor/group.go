package executor

import (
	"context"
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

// group is the leader's local state for one group. The loop owns it while busy is false, and the
// worker owns it while busy is true. The fields below mu are shared by the goroutines of one
// worker.
type group struct {
	name string
	busy bool
	// settled is the result of [failover.IsSettled] at the last evaluation. Of every
	// [scansPerSettledScan] scans, only the one with the number scanTurn then evaluates the group.
	settled  bool
	scanTurn int
	memory   observed.Memory
	// wakeAt is when to evaluate the group again even if nothing changes, or zero for never.
	// notBefore delays the next step after a failure.
	wakeAt          time.Time
	notBefore       time.Time
	failures        int
	heapPos         int // index in the agenda plus one, or 0
	refreshedAt     map[raftfsm.Addr]time.Time
	repointFailures map[raftfsm.Addr]int       // consecutive failures of each instance
	redialAt        map[raftfsm.Addr]time.Time // when a failed predial may be retried
	// corrected maps each instance with a recorded or queued correction to the master that it was
	// repointed to. The entry is removed once the instance is seen to replicate from the master.
	corrected    map[raftfsm.Addr]raftfsm.Addr
	uncommitted  []correction // the corrections to propose again, oldest first
	waitReason   string       // why the group is idle
	waitingSince time.Time    // when that reason began; zero once it is logged
	// lastClient is the highest client ID that was found on the old master of the open failover
	// when its clients were disconnected.
	lastClient int64
	// begunEpoch is the epoch of the last failover that this leader opened, and begunAt is when it
	// was proposed.
	begunEpoch uint64
	begunAt    time.Time
	counts     groupCounts

	mu    sync.Mutex
	conns map[raftfsm.Addr]Conn
	// lockouts has an entry for each instance that this leader has checked for control connections
	// of other terms. A nil error means that none is left. Otherwise the error is the instance's
	// refusal to list or close them.
	lockouts map[raftfsm.Addr]error
	readings map[raftfsm.Addr]reading
}

// reading is an INFO from a control connection. It is used until the probe has a newer one.
type reading struct {
	info *detector.Info
	at   time.Time
}

// newGroup returns the leader's working state for the named group, with an empty memory and no
// connections. The group is not scheduled for evaluation yet.
func newGroup(name string) *group {
	return &group{
		name: name, repointFailures: map[raftfsm.Addr]int{}, redialAt: map[raftfsm.Addr]time.Time{},
		refreshedAt: map[raftfsm.Addr]time.Time{},
		corrected:   map[raftfsm.Addr]raftfsm.Addr{}, conns: map[raftfsm.Addr]Conn{},
		lockouts: map[raftfsm.Addr]error{}, readings: map[raftfsm.Addr]reading{},
	}
}

// decide updates the group's memory and wakeAt, and returns the next step for a worker. It returns
// nil if no worker is needed: the step only waits or requests INFO, which decide does itself, or
// the group is backing off after a failure or is no longer monitored. It also starts and stops the
// group's counts of live keys.
func (d *duties) decide(ctx context.Context, s *group) steps.Step {
	now := time.Now()
	st := d.e.o.Cluster.State()
	m, ok := st.Master(s.name)
	s.wakeAt, s.settled = time.Time{}, false
	if !ok {
		return nil
	}
	s.pruneRemoved(m)
	if now.Before(s.notBefore) {
		s.wakeAt = s.notBefore
		return nil
	}
	s.memory.Counts = s.counts.results
	v := d.viewOf(s, st, m)
	s.memory = failover.Remember(v)
	v.Memory = s.memory
	d.e.saveInputs(s.name, v, d.observer(s))
	s.clearCorrected(v)
	defer d.watchAcks(s, m)
	defer d.maintainCounts(ctx, s, v)
	step := failover.Next(v)
	switch step := step.(type) {
	case steps.Rest:
		d.idle(s, m, step.Reason, step.For)
		s.settled = failover.IsSettled(v, step) && len(s.uncommitted) == 0
		return s.dueCorrection(now)
	case steps.Measure:
		d.idle(s, m, step.Reason, step.For)
		d.refresh(s, m, step.Instances, step.Urgent)
		for _, a := range step.Profiles {
			d.e.o.Fleet.RefreshProfile(a)
		}
		if step.Urgent {
			return nil
		}
		return s.dueCorrection(now)
	case steps.Prepare:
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
	case steps.Begin:
		if step.Failback && !d.reserveFailback(s) {
			s.wakeAfter(v.ProbePeriod())
			return nil
		}
	case steps.Transfer:
		if !d.e.reserveTransfer(now) {
			d.idle(s, m, step.Reason+"; leadership was already transferred recently",
				detector.ProbePeriod(m.Options.DownAfter))
			return nil
		}
	}
	return step
}

// pruneRemoved drops the state and the connections of instances that have left the group. Replicas
// may keep appearing at new addresses, and an address may later be reused by another instance.
func (s *group) pruneRemoved(m *raftfsm.Master) {
	s.refreshedAt, s.repointFailures, s.redialAt = withoutRemoved(m, s.refreshedAt),
		withoutRemoved(m, s.repointFailures), withoutRemoved(m, s.redialAt)
	s.counts.results = withoutRemoved(m, s.counts.results)
	mem := &s.memory
	mem.Reach = withoutRemoved(m, mem.Reach)
	mem.Follow.RetryAt, mem.Follow.RepointedAt, mem.Fence.HasOwnLimits, mem.Fence.RetryAt = withoutRemoved(m,
		mem.Follow.RetryAt), withoutRemoved(m, mem.Follow.RepointedAt), withoutRemoved(m, mem.Fence.HasOwnLimits),
		withoutRemoved(m, mem.Fence.RetryAt)
	s.mu.Lock()
	defer s.mu.Unlock()
	for a, c := range s.conns {
		if _, member := m.Instance(a); !member {
			_ = c.Close() // no command is in flight
		}
	}
	s.conns, s.lockouts, s.readings = withoutRemoved(m, s.conns), withoutRemoved(m, s.lockouts),
		withoutRemoved(m, s.readings)
}

// withoutRemoved returns the entries of a map that belong to current instances of the group. It
// copies the map only if it must drop an entry.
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

// clearCorrected forgets the recorded corrections of instances that now replicate from the master
// or have left the group, so that [duties.recordCorrection] commits their next correction.
func (s *group) clearCorrected(v observed.View) {
	for a := range s.corrected {
		if _, member := v.Master.Instance(a); !member || followsMaster(v, a) {
			delete(s.corrected, a)
		}
	}
}

// followsMaster reports whether an instance was seen with a working link and needs no repointing.
func followsMaster(v observed.View, a raftfsm.Addr) bool {
	o, ok := v.Observe(a)
	master, seen := v.Observe(v.Master.Address)
	bothRead := ok && seen && o.Info != nil && master.Info != nil
	if !bothRead || o.Info.Role != raftfsm.RoleReplica || !o.Info.MasterLinkUp {
		return false
	}
	_, misdirected := topology.NeedsRepoint(v, a, o.Info, master.Info)
	return !misdirected
}

// idle schedules the next evaluation of a group that has nothing to do, and closes its idle
// connections unless a failover is open or the group has down votes. With a wait of 0, the group
// waits for a change. The reason is logged once, and only if it lasts for a second, because short
// waits are normal.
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

// wakeAfter schedules the next evaluation. With a wait of 0, the group waits for a change instead.
func (s *group) wakeAfter(wait time.Duration) {
	if wait > 0 {
		s.wakeAt = time.Now().Add(wait)
	}
}

// urgentRefresh is the minimum interval between urgent INFO requests to an instance.
const urgentRefresh = 50 * time.Millisecond

// refresh requests INFO from the instances without waiting for it. Unless urgent is set, it skips
// an instance that was asked or read within half a probe period. An urgent request within
// [urgentRefresh] of the last one is skipped too, and the group's next evaluation is scheduled for
// the end of that time.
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

// viewOf returns the leader's view of a group. It includes the memory and the INFO from control
// connections, and omits nodes that recently failed to take over leadership.
func (d *duties) viewOf(s *group, st *raftfsm.State, m *raftfsm.Master) observed.View {
	v := d.e.baseView(st, m, d.observer(s))
	v.Memory, v.LeadershipIndex, v.TransferredAt = s.memory, d.startIndex, d.e.transferredAt()
	v.Reachable = slices.DeleteFunc(slices.Clone(v.Reachable), func(id string) bool {
		return d.e.transferFailedRecently(id, v.Now)
	})
	return v
}

// observer returns a function that yields the probes' observations, updated with any newer INFO
// from a control connection.
func (d *duties) observer(s *group) observer {
	return func(a raftfsm.Addr) (detector.Observation, bool) {
		o, ok := d.e.o.Fleet.Observe(a)
		s.mu.Lock()
		r, have := s.readings[a]
		s.mu.Unlock()
		// on a tie, prefer the reading that followed a command
		if ok && have && !r.at.Before(o.InfoAt) {
			o = o.WithInfo(r.info, r.at)
		}
		return o, ok
	}
}

// recordInfo stores an INFO that was read on a control connection.
func (s *group) recordInfo(a raftfsm.Addr, i *detector.Info) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readings[a] = reading{info: i, at: time.Now()}
}

// noteLockout records a lockout attempt on an instance. The argument refused is nil if former
// leaders were locked out, and otherwise the instance's refusal.
func (s *group) noteLockout(a raftfsm.Addr, refused error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lockouts[a] = refused
}

// lockout reports whether this leader has tried to close the connections of former leaders on an
// instance. The result refused is set if the instance did not allow that. It only reads the record
// of [group.noteLockout], and does not contact the instance.
func (s *group) lockout(a raftfsm.Addr) (tried bool, refused error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	refused, tried = s.lockouts[a]
	return tried, refused
}

// lockoutDetail returns the note for the failover's history if an instance refused the lockout, and
// "" otherwise.
func (s *group) lockoutDetail(a raftfsm.Addr) string {
	if _, refused := s.lockout(a); refused != nil {
		return "previous leaders could not be locked out: " + refused.Error()
	}
	return ""
}

// connected reports whether the group has an idle connection to an instance. The connection may
// have broken.
func (s *group) connected(a raftfsm.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conns[a] != nil
}

// takeConn removes the idle connection to an instance from the group and returns it. It returns nil
// if there is none.
func (s *group) takeConn(a raftfsm.Addr) Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.conns[a]
	delete(s.conns, a)
	return c
}

// keepConn stores a connection for the next step, and closes any connection to the instance that
// was stored before. A borrowed connection is returned to its probe instead.
func (s *group) keepConn(a raftfsm.Addr, c Conn) {
	if b, ok := c.(*borrowedConn); ok {
		b.release()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.conns[a]; old != nil {
		_ = old.Close() // the newer connection replaces it
	}
	s.conns[a] = c
}

// closeConns closes the group's idle connections.
func (s *group) closeConns() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		_ = c.Close() // no command is in flight
	}
	clear(s.conns)
}

// notePromotionFailure counts a failed promotion of an instance, and delays the next command to it.
func (s *group) notePromotionFailure(a raftfsm.Addr, why string) {
	failed := s.memory.Attempts.Failed[a] + 1
	s.memory.Attempts.Failed = cloneWith(s.memory.Attempts.Failed, a, failed)
	s.memory.Attempts.LastFailedAt, s.memory.Attempts.LastError = time.Now(), fmt.Sprintf("%s: %s", a, why)
	s.delayRetry(a, backoff(failed))
}

// noteRepointFailure counts a failed attempt to repoint an instance, and delays the next one by up
// to 10 s.
func (s *group) noteRepointFailure(a raftfsm.Addr) {
	s.repointFailures[a]++
	s.delayRetry(a, min(10*time.Millisecond<<min(s.repointFailures[a], 11), 10*time.Second))
}

func (s *group) delayRetry(a raftfsm.Addr, wait time.Duration) {
	s.memory.Follow.RetryAt = cloneWith(s.memory.Follow.RetryAt, a, time.Now().Add(wait))
}

// noteRepointed records when an instance was repointed to the master.
func (s *group) noteRepointed(a raftfsm.Addr, at time.Time) {
	s.memory.Follow.RepointedAt = cloneWith(s.memory.Follow.RepointedAt, a, at)
}

// cloneWith returns a copy of m in which a maps to v. The maps in the memory must not be modified,
// because other goroutines may be reading them through a view.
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
