package raftfsm

import (
	"fmt"
	"slices"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// maxFailbackSuspensions limits the suspensions of one master's failback.
const maxFailbackSuspensions = 16

// WantsFailback reports whether failback is enabled and the master is known to be outside its home
// zone.
func (m *Master) WantsFailback() bool {
	o := m.Options
	return o.FailbackAfter > 0 && o.HomeZone != "" && m.Zone() != "" && m.Zone() != o.HomeZone
}

// FailbackSuspension returns a suspension of the failback that applies at nowMs, or nil.
func (m *Master) FailbackSuspension(nowMs int64) *Pause {
	for _, p := range m.FailbackSuspensions {
		if !p.Expired(nowMs) {
			return p
		}
	}
	return nil
}

// Expired reports whether p has an expiry time that has passed at nowMs.
func (p *Pause) Expired(nowMs int64) bool { return p.UntilMs != 0 && p.UntilMs <= nowMs }

// FailbackObstacle returns why the state forbids a failback of m at nowMs, or "" if it does not.
func (s *State) FailbackObstacle(m *Master, nowMs int64) string {
	switch suspension := m.FailbackSuspension(nowMs); {
	case suspension != nil:
		return "a suspension applies (" + suspension.Reason + ")"
	case m.PausedOrHeld():
		return "the master is paused or held"
	case m.Restored || m.Unverified || m.Enforce:
		return "the roles of the instances are not confirmed yet"
	case s.ZoneDrain(m.Options.HomeZone) != nil:
		return fmt.Sprintf("zone %s is drained", m.Options.HomeZone)
	case slices.ContainsFunc(m.Instances, func(in Instance) bool { return in.Quarantine != nil }):
		return "an instance is quarantined"
	case m.Failover != nil:
		return "a failover is in progress"
	}
	return ""
}

// FailingBack returns the name of the master whose failback is in progress, or "" if there is none.
func (s *State) FailingBack() string { return s.failingBack }

// indexFailback keeps [State.FailingBack] up to date. f is the named master's open failover, or nil.
func (s *State) indexFailback(name string, f *Failover) {
	switch {
	case f != nil && f.Failback:
		s.failingBack = name
	case s.failingBack == name:
		s.failingBack = ""
	}
}

// checkFailback refuses a failback that an entry has ruled out since the leader planned it.
func (d *draft) checkFailback(m *Master, c *raftlogv1.BeginFailover) applyStatus {
	to := AddrOf(c.GetCandidate())
	switch obstacle := d.s.FailbackObstacle(m, d.header.GetProposedAtMs()); {
	case c.GetKind() != KindPlanned || !m.WantsFailback() || m.ZoneOf(to) != m.Options.HomeZone:
		return refuse(BadCandidate, "promoting %s is not a failback of master %s", to, m.Name)
	case obstacle != "":
		return refuse(Paused, "master %s cannot fail back: %s", m.Name, obstacle)
	case d.s.failingBack != "":
		return refuse(InProgress, "the failback of master %s is in progress", d.s.failingBack)
	}
	return accept()
}

// suspendFailback begins, renews or ends a timed suspension, or ends the suspension that a switchover
// began. It also drops expired suspensions.
func (d *draft) suspendFailback(c *raftlogv1.SuspendFailback) applyStatus {
	m, status := d.requireMaster(c.GetMaster())
	if m == nil {
		return status
	}
	now, reason := d.header.GetProposedAtMs(), truncateText(c.GetReason())
	next := m.suspensionsExcept(func(p *Pause) bool {
		if p.UntilMs == 0 {
			return reason == ""
		}
		return p.Reason == reason || p.Expired(now)
	})
	switch {
	case c.GetEnd():
	case reason == "" || c.GetUntilMs() <= 0:
		return refuse(InvalidArgument, "master %s: a suspension of the failback needs a reason and a duration", m.Name)
	default:
		next = append(next, &Pause{Actor: d.header.GetActor(), Reason: reason, SinceMs: now, UntilMs: c.GetUntilMs()})
		if len(next) > maxFailbackSuspensions {
			next = slices.Delete(next, 1, 2) // The first one may be the operator's.
		}
	}
	d.edit(m.Name).FailbackSuspensions = next
	return accept()
}

// suspendFailbackAfter suspends the failback if f, which is switching now, is an operator's move of
// a running master out of its home zone.
func (d *draft) suspendFailbackAfter(m *Master, f *Failover) {
	if f.Kind != KindAutomatic && f.ODownAtMs == 0 {
		d.suspendFailbackForMove(m, f.To, f.Actor)
	}
}

// suspendFailbackForMove suspends the failback if the running master, which an operator is replacing
// with the instance at to, leaves its home zone. A zone drain, a roll or a drill needs the master
// elsewhere only while it lasts, and already keeps it there.
func (d *draft) suspendFailbackForMove(m *Master, to Addr, actor string) {
	home, now := m.Options.HomeZone, d.header.GetProposedAtMs()
	leftHome := m.Options.FailbackAfter > 0 && SameZone(m.Zone(), home) && m.ZoneOf(to) != home
	temporary := d.s.ZoneDrain(home) != nil || m.FailbackSuspension(now) != nil
	if leftHome && !m.Quarantined(to) && !temporary {
		reason := "an operator moved the master out of zone " + home
		m.FailbackSuspensions = []*Pause{{Actor: actor, Reason: reason, SinceMs: now}}
	}
}

// endObsoleteSuspension ends the suspension that a switchover began, once the master is home again or
// has another home zone. before is nil for a new group.
func (m *Master) endObsoleteSuspension(before *Master) {
	home := m.Options.HomeZone
	if len(m.FailbackSuspensions) > 0 && (m.Zone() == home || before != nil && before.Options.HomeZone != home) {
		m.FailbackSuspensions = m.suspensionsExcept(func(p *Pause) bool { return p.UntilMs == 0 })
	}
}

// suspensionsExcept returns a new list of the failback's suspensions that do not satisfy drop.
func (m *Master) suspensionsExcept(drop func(*Pause) bool) (kept []*Pause) {
	for _, p := range m.FailbackSuspensions {
		if !drop(p) {
			kept = append(kept, p)
		}
	}
	return kept
}
