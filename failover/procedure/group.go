package procedure

import (
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Group is the leader's local state for one group. Except for [Group.Observe] and [Group.Count], its methods
// must not be called concurrently.
type Group struct {
	leader *Leader
	name   string
	memory observed.Memory
	// failures counts the consecutive failed steps, and notBefore delays the next one.
	failures        int
	notBefore       time.Time
	repointFailures map[raftfsm.Addr]int       // consecutive failures of each instance
	redialAt        map[raftfsm.Addr]time.Time // when a failed predial may be retried
	// corrected has an entry for each instance with a recorded or queued correction. The entry is
	// removed once the instance is seen to replicate from the master.
	corrected   map[raftfsm.Addr]repointing
	uncommitted []correction // the corrections to propose again, oldest first
	// lastClient is the highest client ID that was found on the old master of the open failover
	// when its clients were disconnected.
	lastClient int64
	// begunEpoch is the epoch of the last failover that this leader opened, and begunAt is when it
	// was proposed.
	begunEpoch uint64
	begunAt    time.Time

	// mu guards the remaining fields, which the concurrent parts of a step share.
	mu    sync.Mutex
	conns map[raftfsm.Addr]Conn
	// lockouts has an entry for each instance that this leader has checked for control connections
	// of other terms. A nil error means that none is left. Otherwise the error is the instance's
	// refusal to list or close them.
	lockouts map[raftfsm.Addr]error
	readings map[raftfsm.Addr]reading
}

// NewGroup returns the leader's state for the named group, with an empty memory and no connections.
func (l *Leader) NewGroup(name string) *Group {
	return &Group{
		leader: l, name: name, repointFailures: map[raftfsm.Addr]int{}, redialAt: map[raftfsm.Addr]time.Time{},
		corrected: map[raftfsm.Addr]repointing{}, conns: map[raftfsm.Addr]Conn{},
		lockouts: map[raftfsm.Addr]error{}, readings: map[raftfsm.Addr]reading{},
	}
}

// Next updates the group's memory from the current observations and the finished counts of live keys. It
// returns the next step, and the view that the step is based on.
func (g *Group) Next(
	st *raftfsm.State,
	m *raftfsm.Master,
	counts map[raftfsm.Addr]observed.Count,
) (steps.Step, observed.View) {
	g.pruneRemoved(m)
	g.memory.Counts = counts
	v := g.View(st, m)
	g.memory = failover.Remember(v)
	v.Memory = g.memory
	g.clearCorrected(v)
	step := failover.Next(v)
	if p, promotes := step.(steps.Promote); promotes && v.Memory.Follow.InBackoff(p.Failover.To, v.Now) {
		step = steps.Rest{
			Reason: "promoting the candidate failed, and there is no better replica",
			For:    v.Memory.Follow.RetryAt[p.Failover.To].Sub(v.Now),
		}
	}
	return step, v
}

// NotBefore returns the earliest time for the next step. The delay grows with each consecutive failure.
func (g *Group) NotBefore() time.Time { return g.notBefore }

// NeedsPredial reports whether a Prepare step has a connection to open. Otherwise it need not be performed.
func (g *Group) NeedsPredial(step steps.Prepare) bool {
	a := step.Candidate
	return !a.IsZero() && !g.connected(a) && !g.leader.clock.Now().Before(g.redialAt[a])
}

// ClaimFailover records that this leader has proposed the failover with the given epoch. The failover is then
// not treated as resumed from an earlier leader.
func (g *Group) ClaimFailover(epoch uint64, proposedAt time.Time) {
	g.begunEpoch, g.begunAt = epoch, proposedAt
}

// View returns the leader's view of the group, with its memory and the INFO from control connections.
func (g *Group) View(st *raftfsm.State, m *raftfsm.Master) observed.View {
	v := g.leader.o.View(st, m, g.Observe)
	v.Memory = g.memory
	return v
}

// Observe returns the probe's observation of an instance, updated with any newer INFO from a control
// connection.
func (g *Group) Observe(a raftfsm.Addr) (detector.Observation, bool) {
	o, ok := g.leader.instances.Observe(a)
	g.mu.Lock()
	r, have := g.readings[a]
	g.mu.Unlock()
	// on a tie, prefer the reading that followed a command
	if ok && have && !r.at.Before(o.InfoAt) {
		o = o.WithInfo(r.info, r.at)
	}
	return o, ok
}

// reading is an INFO from a control connection. It is used until the probe has a newer one.
type reading struct {
	info *detector.Info
	at   time.Time
}

// pruneRemoved drops the state and the connections of instances that have left the group. Replicas
// may keep appearing at new addresses, and an address may later be reused by another instance.
func (g *Group) pruneRemoved(m *raftfsm.Master) {
	g.repointFailures, g.redialAt = observed.WithoutRemoved(
		m,
		g.repointFailures,
	), observed.WithoutRemoved(
		m,
		g.redialAt,
	)
	mem := &g.memory
	mem.Reach = observed.WithoutRemoved(m, mem.Reach)
	mem.Follow.RetryAt, mem.Follow.RepointedAt, mem.Fence.HasOwnLimits, mem.Fence.RetryAt = observed.WithoutRemoved(
		m,
		mem.Follow.RetryAt,
	), observed.WithoutRemoved(m, mem.Follow.RepointedAt), observed.WithoutRemoved(m, mem.Fence.HasOwnLimits),
		observed.WithoutRemoved(m, mem.Fence.RetryAt)
	g.mu.Lock()
	defer g.mu.Unlock()
	for a, c := range g.conns {
		if _, member := m.Instance(a); !member {
			_ = c.Close() // no command is in flight
		}
	}
	g.conns, g.lockouts, g.readings = observed.WithoutRemoved(m, g.conns), observed.WithoutRemoved(m, g.lockouts),
		observed.WithoutRemoved(m, g.readings)
}

// clearCorrected forgets the recorded corrections of instances that now replicate from the master
// or have left the group, so that [execution.recordCorrection] commits their next correction.
func (g *Group) clearCorrected(v observed.View) {
	for a := range g.corrected {
		if _, member := v.Master.Instance(a); !member || followsMaster(v, a) {
			delete(g.corrected, a)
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

// recordInfo stores an INFO that was read on a control connection.
func (g *Group) recordInfo(a raftfsm.Addr, i *detector.Info) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.readings[a] = reading{info: i, at: g.leader.clock.Now()}
}

// noteLockout records a lockout attempt on an instance. The argument refused is nil if former
// leaders were locked out, and otherwise the instance's refusal.
func (g *Group) noteLockout(a raftfsm.Addr, refused error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lockouts[a] = refused
}

// lockout reports whether this leader has tried to close the connections of former leaders on an
// instance. The result refused is set if the instance did not allow that. It only reads the record
// of [Group.noteLockout], and does not contact the instance.
func (g *Group) lockout(a raftfsm.Addr) (tried bool, refused error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	refused, tried = g.lockouts[a]
	return tried, refused
}

// lockoutDetail returns the note for the failover's history if an instance refused the lockout, and
// "" otherwise.
func (g *Group) lockoutDetail(a raftfsm.Addr) string {
	if _, refused := g.lockout(a); refused != nil {
		return "previous leaders could not be locked out: " + refused.Error()
	}
	return ""
}

// connected reports whether the group has an idle connection to an instance. The connection may
// have broken.
func (g *Group) connected(a raftfsm.Addr) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.conns[a] != nil
}

// takeConn removes the idle connection to an instance from the group and returns it. It returns nil
// if there is none.
func (g *Group) takeConn(a raftfsm.Addr) Conn {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.conns[a]
	delete(g.conns, a)
	return c
}

// keepConn stores a connection for the next step, and closes any connection to the instance that
// was stored before. A borrowed connection is returned to its probe instead.
func (g *Group) keepConn(a raftfsm.Addr, c Conn) {
	if b, ok := c.(*borrowedConn); ok {
		b.release()
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if old := g.conns[a]; old != nil {
		_ = old.Close() // the newer connection replaces it
	}
	g.conns[a] = c
}

// CloseConns closes the group's idle connections.
func (g *Group) CloseConns() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.conns {
		_ = c.Close() // no command is in flight
	}
	clear(g.conns)
}
