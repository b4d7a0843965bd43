package executor

import (
	"cmp"
	"context"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/procedure"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// group is a [procedure.Group] with the state that schedules its steps. The loop owns it while busy is false,
// and the worker owns it while busy is true.
type group struct {
	*procedure.Group
	name string
	busy bool
	// turn belongs to the step that the group performs or waits for. It is zero if there is none.
	turn turn
	// settled is the result of [failover.IsSettled] at the last evaluation. Of every
	// [scansPerSettledScan] scans, only the one with the number scanTurn then evaluates the group.
	settled  bool
	scanTurn int
	// wakeAt is when to evaluate the group again even if nothing changes, or zero for never.
	wakeAt       time.Time
	heapPos      int // index in the agenda plus one, or 0
	refreshedAt  map[raftfsm.Addr]time.Time
	waitReason   string    // why the group is idle
	waitingSince time.Time // when that reason began; zero once it is logged
	counts       groupCounts
}

// newGroup returns the state for the named group, which is not scheduled for evaluation yet.
func (d *duties) newGroup(name string) *group {
	return &group{Group: d.leader.NewGroup(name), name: name, refreshedAt: map[raftfsm.Addr]time.Time{}}
}

// decide updates the group's memory and wakeAt, and returns the next step for a worker. It returns
// nil if no worker is needed, or if the group must wait for its turn.
func (d *duties) decide(ctx context.Context, s *group) steps.Step {
	last := s.turn
	s.turn = turn{}
	step, v := d.evaluate(ctx, s)
	if step == nil {
		return nil
	}
	s.turn = turn{urgency: failover.UrgencyOf(v, step), since: cmp.Or(last.since, v.Now), name: s.name}
	if s.turn.urgency == failover.Paced {
		s.turn.since = failover.WaitingSince(v)
	}
	if !d.admission.admit(s.turn) {
		return nil
	}
	if !d.reserve(s, v, step) {
		s.turn = turn{}
		return nil
	}
	return step
}

// reserve reports whether a step may start, for the steps that the groups must take one at a time.
func (d *duties) reserve(s *group, v observed.View, step steps.Step) bool {
	switch step := step.(type) {
	case steps.Begin:
		if step.Failback && !d.reserveFailback(s) {
			s.wakeAfter(v.ProbePeriod())
			return false
		}
	case steps.Transfer:
		if !d.e.reserveTransfer(v.Now) {
			d.idle(s, v.Master, step.Reason+"; leadership was already transferred recently",
				detector.ProbePeriod(v.Master.Options.DownAfter))
			return false
		}
	}
	return true
}

// evaluate returns the group's next step, and the view that it is based on. The step is nil if no worker is
// needed: the step only waits or requests INFO, which evaluate does itself, or the group is backing off after a
// failure or is no longer monitored. It also starts and stops the group's counts of live keys.
func (d *duties) evaluate(ctx context.Context, s *group) (steps.Step, observed.View) {
	now := time.Now()
	st := d.e.o.Cluster.State()
	m, ok := st.Master(s.name)
	s.wakeAt, s.settled = time.Time{}, false
	if !ok {
		return nil, observed.View{}
	}
	if now.Before(s.NotBefore()) {
		s.wakeAt = s.NotBefore()
		return nil, observed.View{}
	}
	s.refreshedAt = observed.WithoutRemoved(m, s.refreshedAt)
	s.counts.results = observed.WithoutRemoved(m, s.counts.results)
	step, v := s.Next(st, m, s.counts.results)
	d.e.saveInputs(s.name, v, s.Observe)
	defer d.watchAcks(s, m)
	defer d.maintainCounts(ctx, s, v)
	switch step := step.(type) {
	case steps.Rest:
		d.idle(s, m, step.Reason, step.For)
		correction, _ := s.PendingCorrection()
		s.settled = failover.IsSettled(v, step) && correction == nil
		return s.dueCorrection(now), v
	case steps.Measure:
		d.idle(s, m, step.Reason, step.For)
		d.refresh(s, m, step.Instances, step.Urgent)
		for _, a := range step.Profiles {
			d.e.o.Fleet.RefreshProfile(a)
		}
		if step.Urgent {
			return nil, v
		}
		return s.dueCorrection(now), v
	case steps.Prepare:
		s.wakeAfter(step.For)
		d.refresh(s, m, step.Instances, false)
		if !s.NeedsPredial(step) {
			return nil, v
		}
	}
	return step, v
}

// idle schedules the next evaluation of a group that has nothing to do, and closes its idle
// connections unless a failover is open or the group has down votes. With a wait of 0, the group
// waits for a change. The reason is logged once, and only if it lasts for a second, because short
// waits are normal.
func (d *duties) idle(s *group, m *raftfsm.Master, reason string, wait time.Duration) {
	s.wakeAfter(wait)
	if len(m.Votes) == 0 && m.Failover == nil {
		s.CloseConns()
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

// wakeBy makes sure that the group is evaluated no later than at the given time.
func (s *group) wakeBy(at time.Time) {
	if s.wakeAt.IsZero() || at.Before(s.wakeAt) {
		s.wakeAt = at
	}
}

// dueCorrection returns the step for an idle group whose oldest uncommitted correction is due.
// Otherwise it returns nil, and makes sure that the group wakes up in time.
func (s *group) dueCorrection(now time.Time) steps.Step {
	step, at := s.PendingCorrection()
	if now.Before(at) {
		s.wakeBy(at)
		return nil
	}
	return step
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
			s.wakeBy(s.refreshedAt[a].Add(urgentRefresh))
		case urgent || asked >= least && now.Sub(o.InfoAt) >= least:
			s.refreshedAt[a] = now
			d.e.o.Fleet.Refresh(a)
		}
	}
}

// watchAcks keeps reading a master in synchronous mode, whatever else the group is waiting for,
// because all replies stop until a failed member is noticed. It also reads replicas that are back
// from an outage, so that they can join, and those that need a full resync, so that it is noticed.
func (d *duties) watchAcks(s *group, m *raftfsm.Master) {
	o, probed := d.e.o.Fleet.Observe(m.Address)
	if m.Sync == nil || !probed || o.Down {
		return
	}
	now := time.Now()
	next := s.refreshedAt[m.Address].Add(fence.AckCheckInterval)
	if !now.Before(next) {
		s.refreshedAt[m.Address], next = now, now.Add(fence.AckCheckInterval)
		d.e.o.Fleet.Refresh(m.Address)
	}
	s.wakeBy(next)
	for _, in := range m.Replicas() {
		o, _ := d.e.o.Fleet.Observe(in.Addr)
		needsReading := !o.ReadSinceOutage() || in.Compatibility.Skipped != raftfsm.SkippedNone
		if o.Connected && !o.Outage.Ongoing && needsReading {
			d.refresh(s, m, []raftfsm.Addr{in.Addr}, false)
		}
	}
}
