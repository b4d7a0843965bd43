package topology

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// While a group is held or has no master, it is undecided which copy of the data will be used, so all copies must
// last. They are detached and not quarantined, because the choice of a master also decides about them.

// ProtectCopies returns the step that isolates an instance of such a group before it loses data in a resync, or
// nil if no instance needs that. The committed master cannot be recorded as detached, and needs no record: it is
// later promoted or repointed, as after a safe restart.
func ProtectCopies(v observed.View) steps.Step {
	if !isUndecided(v) {
		return nil
	}
	for _, in := range v.Instances() {
		a := in.Addr
		if losesDataWhileUndecided(v, a) && lineage.ExpectsReply(v, a) && !v.Memory.Follow.InBackoff(a, v.Now) {
			return steps.Isolate{Instance: a, Detach: a != v.Master.Address}
		}
	}
	return nil
}

// isUndecided reports whether the group is held or its master does not serve, so that replicas are not repointed. It is
// false during a pause, and while a failover is about to switch the master.
func isUndecided(v observed.View) bool {
	m := v.Master
	if m.Pause != nil || m.Failover != nil && !m.Failover.Switched {
		return false
	}
	master, _ := v.Info(m.Address)
	return isSuspendedByHold(m) || !isServing(master) || v.MasterInDoubt() || !v.RespondedRecently(m.Address)
}

// losesDataWhileUndecided reports whether the instance at a is about to resync from another instance of its
// undecided group, which may be missing some of its data. It is false if quarantine is off.
func losesDataWhileUndecided(v observed.View, a raftfsm.Addr) bool {
	m := v.Master
	if !isUndecided(v) || !v.Master.Options.Quarantine {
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
	case !isSuspendedByHold(m): // Other rules protect the replicas of the committed master and of a promoted instance.
		return from != m.Address && lineage.StartedAsReplicaOfReplaced(v, in, i, from)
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
