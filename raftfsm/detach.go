package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// Isolated reports whether the instance is quarantined or detached. Either way it replicates from
// [QuarantineAddr], and belongs to its group although the master does not list it.
func (in Instance) Isolated() bool { return in.Quarantine != nil || in.Detached }

// Isolated reports whether the instance at a is quarantined or detached.
func (m *Master) Isolated(a Addr) bool {
	in := m.InstanceRef(a)
	return in != nil && in.Isolated()
}

// Detached reports whether the replica at a is detached.
func (m *Master) Detached(a Addr) bool {
	in := m.InstanceRef(a)
	return in != nil && in.Detached
}

// setDetached records that a replica is detached, or that it no longer is. A quarantined replica
// cannot be detached, because that would let it return without an operator's decision.
func (d *draft) setDetached(c *raftlogv1.Detach) applyStatus {
	m, status := d.requireMasterAt(c.GetMaster(), c.GetGeneration())
	if m == nil {
		return status
	}
	a := AddrOf(c.GetInstance())
	in, known := m.Instance(a)
	switch {
	case !known || a == m.Address:
		return refuse(NotFound, "%s is not a replica of master %s", a, m.Name)
	case c.GetEnd() && in.Detached:
		d.clearDetached(d.edit(m.Name), in)
	case c.GetEnd() || in.Detached:
	case in.Quarantine != nil:
		return refuse(BadCandidate, "%s is quarantined", a)
	default:
		e := d.edit(m.Name)
		in.Detached, in.Member, in.Unconfirmed = true, true, false
		d.putInstance(e, in)
		d.emitOn(e, EventDetach, a, Event{})
	}
	return accept()
}

// clearDetached removes the record that an instance is detached, and emits the event.
func (d *draft) clearDetached(m *Master, in Instance) {
	in.Detached = false
	d.putInstance(m, in)
	d.emitOn(m, EventDetachEnd, in.Addr, Event{})
}

// MayPromoteQuarantined reports whether an automatic failover may promote the quarantined replica at
// a. A member of the in-sync set has every acknowledged write, so its data is the one to keep. The
// caller must check that the member has not restarted or resynced.
func (s *State) MayPromoteQuarantined(m *Master, a Addr) bool {
	return s.level >= quarantinedMemberLevel && m.Sync.HasMember(a)
}
