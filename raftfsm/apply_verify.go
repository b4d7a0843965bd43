package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// verifyMaster records where the master of an unverified group was found, and pauses the group if
// the command gives a reason. If the master is at another address, all known instances are dropped;
// the real master will list its own replicas.
func (d *draft) verifyMaster(m *Master, c *raftlogv1.Settle) applyStatus {
	to := m.Address
	if c.GetFound() != nil {
		a, err := checkedAddrOf(c.GetFound())
		if err != nil {
			return refuse(InvalidArgument, "master %s: %v", m.Name, err)
		}
		to = a
	}
	if owner, taken := d.s.Owner(to); taken && owner.Name != m.Name {
		return refuseAddressTaken(to, owner, m.Name)
	}
	if m.Failover != nil && !m.Failover.Switched {
		return refuse(InProgress, "a failover of %s is in progress (epoch %d)", m.Name, m.Failover.Epoch)
	}
	e := d.edit(m.Name)
	e.Unverified = false
	if to != m.Address {
		e.Instances = []Instance{{Addr: to, SecondOffset: -1, Since: d.index}}
		e.Conflicts = nil
		d.installMaster(e, m.Address, to)
	}
	if reason := truncateText(c.GetPausedReason()); reason != "" && e.Pause == nil {
		e.Pause = &Pause{Actor: d.header.GetActor(), Reason: reason, SinceMs: d.header.GetProposedAtMs()}
		d.emitOn(e, EventPause, e.Address, Event{Detail: reason})
	}
	return accept()
}
