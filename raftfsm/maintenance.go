package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// setMaintenance begins, changes or ends the maintenance of a replica. It refuses to put the
// master, or a replica that is being promoted, into maintenance. Nodes do not report an instance in
// maintenance, so the existing votes against it are withdrawn as meaningless.
func (d *draft) setMaintenance(c *raftlogv1.Maintain) applyStatus {
	a := AddrOf(c.GetInstance())
	m, ok := d.s.Owner(a)
	if !ok {
		return refuse(NotFound, "no instance at %s", a)
	}
	in, _ := m.Instance(a)
	was := in.Maintenance
	if want := c.GetExpectedRevision(); want != 0 && want != m.Revision &&
		(!c.GetEnd() || d.s.level >= maintenanceEndRevisionLevel) {
		return refuse(StaleRevision, "master %s is at revision %d, not %d: read it again", m.Name, m.Revision, want)
	}
	if c.GetEnd() {
		return d.endMaintenance(m, in, c.GetUntilMs())
	}
	switch zone := c.GetZone(); {
	case zone == "":
	case d.s.ZoneDrain(zone) == nil:
		return refuse(BadCandidate, "zone %s is no longer drained", zone)
	case was != nil:
		return accept()
	}
	if a == m.Address {
		return refuse(BadCandidate, "%s is the master of %s: switch it over first", a, m.Name)
	}
	if f := m.Failover; f != nil && !f.Switched && f.To == a {
		return refuse(InProgress, "%s is being promoted in a failover of %s (epoch %d)", a, m.Name, f.Epoch)
	}
	if m.IsLastStrictMember(a) {
		alternative := ", or set the option to on"
		if m.MayBeStale() {
			alternative = ""
		}
		return refuse(
			BadCandidate,
			"%s is the last member of the in-sync set of %s, and with %s strict no client would get a reply without it: wait until another replica is in sync%s",
			a,
			m.Name,
			SyncOption,
			alternative,
		)
	}
	p := Pause{
		Actor: d.header.GetActor(), Reason: truncateText(c.GetReason()), SinceMs: d.header.GetProposedAtMs(),
		UntilMs: c.GetUntilMs(), Zone: c.GetZone(),
	}
	if was != nil {
		p.SinceMs = was.SinceMs
		if p == *was {
			return accept()
		}
	}
	e := d.edit(m.Name)
	in.Maintenance = &p
	d.putInstance(e, in)
	for _, v := range e.VotesAgainst(a) {
		d.withdrawVote(e, v.Node, a)
	}
	d.emitOn(e, EventMaintenance, a, Event{Detail: p.Reason})
	return accept()
}

// endMaintenance ends the maintenance of an instance. If until is not 0, the command is refused
// unless the current maintenance ends at that time.
func (d *draft) endMaintenance(m *Master, in Instance, until int64) applyStatus {
	switch was := in.Maintenance; {
	case until != 0 && (was == nil || was.UntilMs != until):
		return refuse(StaleRevision, "the maintenance of %s no longer ends at %d", in.Addr, until)
	case was == nil:
		return accept()
	}
	d.clearMaintenance(d.edit(m.Name), in)
	return accept()
}

// clearMaintenance takes an instance out of maintenance, resets its TakenAtMs, and emits the event.
// It is also called on promotion, because the master must never be in maintenance.
func (d *draft) clearMaintenance(m *Master, in Instance) {
	in.Maintenance, in.TakenAtMs = nil, [2]int64{}
	d.putInstance(m, in)
	d.emitOn(m, EventMaintenanceEnd, in.Addr, Event{})
}

// InMaintenance reports whether the instance at a is in maintenance mode.
func (m *Master) InMaintenance(a Addr) bool {
	in, ok := m.Instance(a)
	return ok && in.Maintenance != nil
}

// IsLastStrictMember reports whether no client would get a reply without the replica at a, which therefore cannot enter
// maintenance mode.
func (m *Master) IsLastStrictMember(a Addr) bool {
	return m.Options.SyncReplication == SyncStrict && m.Sync.HasMember(a) && len(m.Sync.Members()) == 1
}
