package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A process that was restarted says less of its data than one that runs on: an append-only file keeps no replication id, and a container keeps no
// role. What the state holds of the instance then says whose data it has, and which role was its own.

// FallbackRelation returns the relation of an instance that could not be promoted by its INFO alone. It returns None unless the state shows that the data is the
// group's. For example, a replica that restarts from its append-only file says that it never had a link, and the state knows that it was in sync: Kept.
func FallbackRelation(v observed.View, in raftfsm.Instance, i *detector.Info) Relation {
	switch {
	case i.Loading || i.AsyncLoading || EmptyWhileOthersHaveKeys(v, in.Addr, i), HasOutsideData(v, in.Addr, i):
		return None
	case !i.SyncInProgress && hasGroupDataInAOF(v, in, i):
		return FromAOF
	case !i.SyncInProgress && i.Keys > 0 && !i.MasterLinkUp && v.Master.Belongs(in.Addr) && ReplacedAsMaster(v, in.Addr):
		return Superseded
	}
	return lastResortRelation(v, in, i)
}

// hasGroupDataInAOF reports whether a restarted instance has the group's data in its append-only file. The file must have been complete when the instance was last in
// sync, or was the master. No copy may have begun since the restart. It does not count where another member has gone on with a newer history.
func hasGroupDataInAOF(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	primary := in.Addr == v.Master.Address
	stayed := i.Role == raftfsm.RoleReplica && i.MasterLinkDown < 0 && i.Offset <= 1 ||
		i.Role == raftfsm.RoleMaster && in.RoleBefore == raftfsm.RoleReplica && v.NoWritesSinceStart(in.Addr, i)
	kept := observed.IsKnownID(in.KeptReplID) && (primary || in.KeptReplID == in.SyncedReplID) && (v.Master.OwnHistory(in.KeptReplID) || !masterHistoryReplicated(v))
	return kept && stayed && i.AOF && i.Keys > 0 && !i.MasterLinkUp && !observed.IsKnownID(i.ReplID2)
}

// EmptyWhileOthersHaveKeys reports whether an instance has no key while another member that answers has some.
func EmptyWhileOthersHaveKeys(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	if i.Keys != 0 {
		return false
	}
	for _, in := range v.Instances() {
		if o, _ := v.Info(in.Addr); in.Addr != a && o != nil && o.Keys > 0 && v.Master.Belongs(in.Addr) {
			return true
		}
	}
	return false
}

// CameBackEmpty reports whether the committed master came back from a restart without the data that others hold. Nobody is made to follow it then: they would
// copy its emptiness.
func CameBackEmpty(v observed.View, master *detector.Info) bool {
	return master != nil && master.Untouched && EmptyWhileOthersHaveKeys(v, v.Master.Address, master)
}

// hasWhatMasterLost reports whether a candidate has the data of a history that the master has lost.
func hasWhatMasterLost(candidate, master *detector.Info, history string) bool {
	return candidate != nil && master != nil && candidate.History().Continues(history) && MasterLostMostKeys(master, candidate, history)
}

// MasterLostMostKeys reports whether the master came back without the data of a history that another instance has. Clients may write to it as soon as it is back, so
// that it has keys again: fewer than half as many. One that only shows another history may have all data, by its append-only file.
func MasterLostMostKeys(master, other *detector.Info, history string) bool {
	return observed.IsKnownID(history) && !master.History().Continues(history) && master.Keys >= 0 && 2*master.Keys < other.Keys
}

// RestartedAsMaster reports whether an instance was a replica here and calls itself a master only because its process was restarted without its configuration.
// Nobody has written to it, and the committed master has not lost the data that it has.
func RestartedAsMaster(v observed.View, a raftfsm.Addr, master *detector.Info) bool {
	in, _ := v.Master.Instance(a)
	i, fresh := v.Info(a)
	return fresh && i.Role == raftfsm.RoleMaster && v.NoWritesSinceStart(a, i) && (in.RoleBefore == raftfsm.RoleReplica || wasUnrecordedReplica(v, in, i, master)) &&
		v.Master.Belongs(a) && !CameBackEmpty(v, master) && !MasterLostMostKeys(master, i, in.SyncedReplID)
}

// wasUnrecordedReplica reports whether an old master followed its successor and was restarted before the state had it as a replica. Its dump is of a history in which
// it was never seen in sync, and the committed master has all of that dump. A replica that is promoted by hand has the same offsets, but was seen in sync.
func wasUnrecordedReplica(v observed.View, in raftfsm.Instance, i, master *detector.Info) bool {
	return i.Offset < i.SecondOffset && in.SyncedReplID != i.ReplID2 && hasAllUpToBranch(master, i) &&
		slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool { return f.Switched && f.From == in.Addr })
}
