package topology

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A hold lets an operator choose between copies of the data, so those copies must last until then. They are
// detached and not quarantined, because the operator's choice of a master also decides about them.

// ProtectHeldCopies returns the step that isolates an instance of a held group before it loses data in a resync, or
// nil if no instance needs that. The committed master cannot be recorded as detached, and needs no record: after the
// hold it is promoted or repointed, as after a safe restart.
func ProtectHeldCopies(v observed.View) steps.Step {
	if v.Master.Hold == nil {
		return nil
	}
	for _, in := range v.Instances() {
		a := in.Addr
		if losesDataDuringHold(v, a) && lineage.ExpectsReply(v, a) && !v.Memory.Follow.InBackoff(a, v.Now) {
			return steps.Isolate{Instance: a, Detach: a != v.Master.Address}
		}
	}
	return nil
}

// losesDataDuringHold reports whether the instance at a is about to resync from another instance of its held
// group, which may be missing some of its data. It is false during a pause or a failover, and if quarantine is off.
func losesDataDuringHold(v observed.View, a raftfsm.Addr) bool {
	m := v.Master
	enabled := QuarantineEnabled(v) && v.State.FeatureLevel() >= raftfsm.DetachLevel
	if m.Hold == nil || m.Pause != nil || m.Failover != nil || !enabled {
		return false
	}
	in, _ := m.Instance(a)
	i, _ := v.Info(a)
	if i == nil || i.Role != raftfsm.RoleReplica || i.Loading || !i.HasData() || !m.IsMember(a) {
		return false
	}
	from, source := resyncSource(v, a, i)
	switch {
	case source == nil || in.Waiver == raftfsm.WaiverDiscarded:
		return false
	case from == m.Address && isServing(source) && in.Quarantine == nil:
		return dataToKeep(v, in, i, source) != nil
	}
	// The lineage describes only the committed master, so for any other source only offsets count.
	return isLinkBroken(i) && !i.History().SameHistory(source.History()) && !continuesAfter(source, i)
}

// resyncSource returns the instance of the group that the replica at a connects to, and its INFO. The INFO is nil
// if there is no such instance, or if it cannot serve a resync now.
func resyncSource(v observed.View, a raftfsm.Addr, i *detector.Info) (raftfsm.Addr, *detector.Info) {
	if i.ReplicatesFromUnusedAddr() { // An older INFO of its former source may still list it.
		return raftfsm.Addr{}, nil
	}
	for _, in := range v.Master.Instances {
		source, _ := v.Info(in.Addr)
		if source == nil || !isServing(source) && !source.InSync() {
			continue
		}
		named := i.MasterPort == int(in.Addr.Port) && slices.Contains([]string{in.Addr.Host, in.IP}, i.MasterHost)
		// A replica that uses an unknown host name appears in the list once it waits for its resync.
		line, listed := observed.ReplicaLine(source, a)
		if named || listed && line.State != observed.Online {
			return in.Addr, source
		}
	}
	return raftfsm.Addr{}, nil
}
