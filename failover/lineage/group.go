package lineage

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ForeignLevel is the feature level from which the cluster itself begins the maintenance of an instance that is not of the group, and ends it.
const ForeignLevel = 5

// replacedLevel is the feature level from which the state knows that another process has the address of an instance.
const replacedLevel = 9

// HasGroupHistory reports whether an instance shows a history of the group at this moment. The master may have begun one that is not committed yet.
func HasGroupHistory(v observed.View, i *detector.Info) bool {
	if i.History().Related(observed.HistoryOf(v.MasterRecord())) {
		return true
	}
	master, _ := v.Info(v.Master.Address)
	return master != nil && i.History().Related(master.History())
}

// HasOldMasterHistory reports whether a replica has the history of a master that a failover has replaced. The new master may not show that history: an append-only file keeps none.
func HasOldMasterHistory(v observed.View, i *detector.Info) bool {
	return i.Role == raftfsm.RoleReplica && slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool {
		return f.Switched && observed.IsKnownID(f.OldReplID) && f.OldReplID == i.ReplID
	})
}

// BelongsToGroup reports whether data of the group was read at an address, now or before, or it was the committed master's.
func BelongsToGroup(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return HasGroupHistory(v, i) || v.Master.Belongs(in.Addr)
}

// ProcessReplaced reports whether another process has the address of an instance since data of the group was read there, and shows none of it: a member that lost its
// data in a restart, or somebody else's Redis.
func ProcessReplaced(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return v.State.FeatureLevel() >= replacedLevel && (in.Replaced || i.Restarted(in.RunID)) && !HasGroupHistory(v, i)
}

// AddressReused reports whether such a process is a replica of a master outside the group: of another one of this cluster, or one whose data it has and no member does.
// Its address was given to somebody else.
func AddressReused(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	if i == nil || i.Role != raftfsm.RoleReplica || !ProcessReplaced(v, in, i) {
		return false
	}
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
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

// IsForeign reports whether the Redis at an address of the group is none of the group's: the master merely lists it, or another cluster has taken it and this one
// has let it go. Nothing is done to it, and nothing waits for it. A replica that waits for its first copy from the master is not foreign.
func IsForeign(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	switch {
	case i == nil || HasGroupHistory(v, i), NeverLinked(v, in, i), HasFirstSync(v, in, i):
		return false
	case MaintainedByCluster(v, in), AddressReused(v, in, i):
		return true
	}
	return !v.Master.Belongs(in.Addr) && (i.Role == raftfsm.RoleMaster || (i.MasterLinkUp || FollowsReplica(v, i)) && !i.SyncInProgress)
}

// MaintainedByCluster reports whether the cluster itself has begun the maintenance of an instance.
func MaintainedByCluster(v observed.View, in raftfsm.Instance) bool {
	return v.State.FeatureLevel() >= ForeignLevel && in.Maintenance != nil && in.Maintenance.Actor == ""
}

// TakenByOutsideMaster reports whether somebody else has taken a replica: it was in sync here, and has a whole copy of the data of a master outside the group now, or is getting one.
// Below the feature level that counts it nobody has.
func TakenByOutsideMaster(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	in, _ := v.Master.Instance(a)
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
	if _, member := v.Master.Instance(at); member || err != nil || v.State.FeatureLevel() < ForeignLevel || in.SyncedReplID == "" {
		return false
	}
	if master, _ := v.Info(v.Master.Address); i.SyncInProgress && master != nil {
		_, listed := observed.ReplicaLine(master, a) // else it copies the committed master, by another name
		return !listed
	}
	return i.InSync() && !HasGroupHistory(v, i)
}

// FollowsReplica reports whether a replica follows a member of the group that is not the committed master.
func FollowsReplica(v observed.View, i *detector.Info) bool {
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
	_, member := v.Master.Instance(at)
	return err == nil && member && at != v.Master.Address
}

// NeverLinked reports whether an instance is named as a replica of the group, by a configuration file say, and says that it is one and has had no master since it started.
func NeverLinked(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return in.Unconfirmed && !v.Master.Restored && i.Role == raftfsm.RoleReplica && !i.MasterLinkUp && i.MasterLinkDown < 0 && !i.SyncInProgress && !i.Loading
}

// targetsGroupMaster reports whether an instance looks for a member, or for whom another member looks, too: it is of the group, whatever its data is.
func targetsGroupMaster(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
	return err == nil && slices.ContainsFunc(v.Master.Instances, func(in raftfsm.Instance) bool {
		o, _ := v.Info(in.Addr)
		return in.Addr == at || in.Addr != a && o != nil && o.Role == raftfsm.RoleReplica && o.MasterHost == i.MasterHost && o.MasterPort == i.MasterPort
	})
}

// OutsideMaster returns the master outside the group whose data an instance has, because it follows that one or did until the link broke; false where there is none. A link
// that is down may be one of before it was a master itself: Redis 6.0 does not tell. A full copy would have taken its second history.
func OutsideMaster(v observed.View, a raftfsm.Addr, i *detector.Info) (raftfsm.Addr, bool) {
	if i == nil || i.Role != raftfsm.RoleReplica || !i.MasterLinkUp && (i.MasterLinkDown < 0 || observed.IsKnownID(i.ReplID2)) || a != v.Master.Address && v.Master.OwnHistory(i.ReplID) {
		return raftfsm.Addr{}, false
	}
	at, err := raftfsm.NewAddr(i.MasterHost, i.MasterPort)
	return at, err == nil && at != raftfsm.Nowhere && !slices.ContainsFunc(v.Master.Instances, func(in raftfsm.Instance) bool {
		if in.Addr == at || in.IP == at.Host && in.Addr.Port == at.Port {
			return true
		}
		o, _ := v.Observe(in.Addr) // a member by another name lists it
		if o.Info == nil || in.Addr == a {
			return false
		}
		_, listed := observed.ReplicaLine(o.Info, a)
		return listed
	})
}

// HasOutsideData reports whether an instance has the data of a master outside the group: it follows that one, or has copied the committed master, which does.
func HasOutsideData(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	_, is := OutsideMaster(v, a, i)
	return is || OutsideDataReason(v, i) != ""
}

// OutsideDataReason says which data an instance has where the committed master was told to follow another one outside the group, and both have that one's; "" where it is not so.
func OutsideDataReason(v observed.View, i *detector.Info) string {
	master, _ := v.Observe(v.Master.Address)
	at, is := OutsideMaster(v, v.Master.Address, master.Info)
	if !is || !i.History().SameHistory(master.Info.History()) {
		return ""
	}
	return fmt.Sprintf("its data comes from %s (through master %s), a server outside group %s; to promote it anyway, run: sentinelctl failover %s --force --to ADDRESS",
		at, v.Master.Address, v.Master.Name, v.Master.Name)
}
