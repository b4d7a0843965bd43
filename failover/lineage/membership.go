package lineage

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// HasGroupHistory reports whether an INFO shows a replication history that is related to the
// master's. It checks both the committed history and the master's last INFO, because the master may
// have begun a history that is not committed yet.
func HasGroupHistory(v observed.View, i *detector.Info) bool {
	if i.History().Related(observed.HistoryOf(v.MasterRecord())) {
		return true
	}
	master, _ := v.Info(v.Master.Address)
	return master != nil && i.History().Related(master.History())
}

// HasOldMasterHistory reports whether a replica has the history of a master that a failover has
// replaced. The new master may not show that history, because an AOF does not store replication
// IDs.
func HasOldMasterHistory(v observed.View, i *detector.Info) bool {
	return i.Role == raftfsm.RoleReplica && slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool {
		return f.Switched && observed.IsKnownID(f.OldReplID) && f.OldReplID == i.ReplID
	})
}

// BelongsToGroup reports whether the instance shows the group's data now, has shown it before, or
// has been the committed master.
func BelongsToGroup(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return HasGroupHistory(v, i) || v.Master.IsMember(in.Addr)
}

// ProcessReplaced reports whether a new process has taken over the address of an instance and shows
// none of the group's data. The process is either a member that lost its data in a restart, or an
// unrelated Redis.
func ProcessReplaced(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return (in.Replaced || i.Restarted(in.RunID)) && !HasGroupHistory(v, i)
}

// AddressReused reports whether the address of an instance now belongs to an unrelated Redis. That
// is the case if the process was replaced and is a replica of an outside master: either an instance
// of another group in this cluster, or a server whose data no member has.
func AddressReused(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	if i == nil || i.Role != raftfsm.RoleReplica || !ProcessReplaced(v, in, i) {
		return false
	}
	at, err := i.MasterAddr()
	if err != nil {
		return false
	}
	if owner, known := v.State.Owner(at); known {
		return owner.Name != v.Master.Name
	}
	return i.InSync() && !slices.ContainsFunc(v.Master.Instances, func(other raftfsm.Instance) bool {
		o, _ := v.Info(other.Addr)
		return other.Addr != in.Addr && o != nil && o.History().Related(i.History())
	})
}

// IsForeign reports whether the Redis at an address of the group does not belong to the group.
// Either the master merely lists the address, the address was reused, or the cluster has given the
// instance up to another cluster. A foreign instance is neither reconfigured nor waited for. The
// result is false if i is nil, and for a replica that waits for its first full resync from the
// master or is unassigned.
func IsForeign(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	switch {
	case i == nil || HasGroupHistory(v, i), NeverLinked(v, in, i), HasFirstSync(v, in, i):
		return false
	case MaintainedByCluster(in), AddressReused(v, in, i), IsUnrelatedMaster(v, in, i):
		return true
	case IsUnassigned(v, i):
		return false
	}
	replicatesElsewhere := (i.MasterLinkUp || FollowsReplica(v, i)) && !i.SyncInProgress
	return !v.Master.IsMember(in.Addr) && (i.Role == raftfsm.RoleMaster || replicatesElsewhere)
}

// MaintainedByCluster reports whether the cluster, and not an operator, has put an instance into
// maintenance mode.
func MaintainedByCluster(in raftfsm.Instance) bool {
	return in.Maintenance != nil && in.Maintenance.Actor == ""
}

// TakenByOutsideMaster reports whether a replica that was once in sync in this group has resynced,
// or is resyncing, from a master outside the group.
func TakenByOutsideMaster(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	in, _ := v.Master.Instance(a)
	at, err := i.MasterAddr()
	if _, member := v.Master.Instance(at); member || err != nil || in.SyncedReplID == "" {
		return false
	}
	if master, _ := v.Info(v.Master.Address); i.SyncInProgress && master != nil {
		// if it is listed, it resyncs from the committed master under another name
		_, listed := observed.ReplicaLine(master, a)
		return !listed
	}
	return i.InSync() && !HasGroupHistory(v, i)
}

// FollowsReplica reports whether a replica is configured to replicate from a member of the group
// other than the committed master.
func FollowsReplica(v observed.View, i *detector.Info) bool {
	at, err := i.MasterAddr()
	_, member := v.Master.Instance(at)
	return err == nil && member && at != v.Master.Address
}

// NeverLinked reports whether an instance is an unconfirmed replica, named for example in a
// configuration file, that has not been connected to any master since it started. It is always
// false in a restored group.
func NeverLinked(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return in.Unconfirmed && !v.Master.Restored && neverConnected(i)
}

// neverConnected reports whether an instance is a replica that has not received any data from a master yet.
func neverConnected(i *detector.Info) bool {
	return i.Role == raftfsm.RoleReplica && !i.MasterLinkUp && i.MasterLinkDown < 0 && !i.SyncInProgress && !i.Loading
}

// IsUnassigned reports whether an instance is an empty replica that needs to be pointed to the master. Either it
// has restarted as a replica of the unused address, or it was still waiting for its first full resync when its
// master was replaced. Such a replica has no data to show where it belongs, and none to lose. The result is always
// false in a restored group.
func IsUnassigned(v observed.View, i *detector.Info) bool {
	if i.Keys != 0 || v.Master.Restored {
		return false
	}
	at, err := i.MasterAddr()
	missedFirstResync := err == nil && neverConnected(i) && FollowsReplica(v, i) && v.Master.IsMember(at)
	return missedFirstResync || i.ReplicatesFromUnusedAddr()
}

// targetsGroupMaster reports whether an instance is configured to replicate from a member of the
// group, or from the same address as another member. Such an instance belongs to the group,
// whatever data it has.
func targetsGroupMaster(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	at, err := i.MasterAddr()
	return err == nil && slices.ContainsFunc(v.Master.Instances, func(in raftfsm.Instance) bool {
		o, _ := v.Info(in.Addr)
		otherReplica := in.Addr != a && o != nil && o.Role == raftfsm.RoleReplica
		return in.Addr == at || otherReplica && o.MasterHost == i.MasterHost && o.MasterPort == i.MasterPort
	})
}

// OutsideMaster returns the address of a master outside the group if the instance at address a has
// resynced from that master, even if the link has broken since. Otherwise, or if i is nil, it
// returns false.
//
// On Redis 6.0, a link that is reported as down may date from before the instance was a master
// itself. A full resync would have cleared the second replication ID, so a broken link counts only
// if that ID is unset.
func OutsideMaster(v observed.View, a raftfsm.Addr, i *detector.Info) (raftfsm.Addr, bool) {
	if i == nil || i.Role != raftfsm.RoleReplica {
		return raftfsm.Addr{}, false
	}
	resynced := i.MasterLinkUp || i.MasterLinkDown >= 0 && !observed.IsKnownID(i.ReplID2)
	if !resynced || a != v.Master.Address && v.Master.IsMasterReplID(i.ReplID) {
		return raftfsm.Addr{}, false
	}
	at, err := i.MasterAddr()
	return at, err == nil && at != raftfsm.QuarantineAddr &&
		!slices.ContainsFunc(v.Master.Instances, func(in raftfsm.Instance) bool {
			if in.Addr == at || in.IP == at.Host && in.Addr.Port == at.Port {
				return true
			}
			// a member that lists the replica is its master, under another name
			o, _ := v.Observe(in.Addr)
			if o.Info == nil || in.Addr == a {
				return false
			}
			_, listed := observed.ReplicaLine(o.Info, a)
			return listed
		})
}

// HasOutsideData reports whether an instance has the data of a master outside the group, either
// directly or because the committed master replicates from that outside master.
func HasOutsideData(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	_, is := OutsideMaster(v, a, i)
	return is || OutsideDataReason(v, i) != ""
}

// OutsideDataReason returns why the instance with INFO i cannot be promoted if its data comes from
// outside the group: the committed master replicates from an outside server, and the instance has
// the same replication history as the committed master. Otherwise it returns "".
func OutsideDataReason(v observed.View, i *detector.Info) string {
	master, _ := v.Observe(v.Master.Address)
	at, is := OutsideMaster(v, v.Master.Address, master.Info)
	if !is || !i.History().SameHistory(master.Info.History()) {
		return ""
	}
	return fmt.Sprintf(
		"its data comes from %s (through master %s), a server outside group %s; to promote it anyway, run: sentinelctl failover %s",
		at,
		v.Master.Address,
		v.Master.Name,
		text.Args(v.Master.Name, "--force", "--to", "ADDRESS"),
	)
}
