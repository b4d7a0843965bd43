package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A restarted process reveals less about its data than one that kept running: an AOF stores no
// replication ID, and a container does not keep its role. The state's record of the instance then
// shows whose data it has and which role it had.

// FallbackRelation classifies the data of an instance that cannot be promoted on the evidence of
// its INFO alone. It returns None unless the state shows that the data is the group's, or the
// instance is a last resort. For example, a replica that restarts from its AOF reports that it
// never had a link, but the state records that it was in sync, so the result is FromAOF.
func FallbackRelation(v observed.View, in raftfsm.Instance, i *detector.Info) Relation {
	disconnectedWithKeys := !i.SyncInProgress && i.Keys > 0 && !i.MasterLinkUp
	switch {
	case i.Loading || i.AsyncLoading || EmptyWhileOthersHaveKeys(v, in.Addr, i), HasOutsideData(v, in.Addr, i):
		return None
	case !i.SyncInProgress && hasGroupDataInAOF(v, in, i):
		return FromAOF
	case disconnectedWithKeys && v.Master.IsMember(in.Addr) && ReplacedAsMaster(v, in.Addr):
		return Superseded
	}
	return lastResortRelation(v, in, i)
}

// hasGroupDataInAOF reports whether a restarted instance has loaded the group's data from its AOF.
// The file must have been complete when the instance was last in sync or was the master, and no
// resync may have begun since the restart. The data does not count if another member has continued
// with a newer history.
func hasGroupDataInAOF(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	primary := in.Addr == v.Master.Address
	unsyncedReplica := i.Role == raftfsm.RoleReplica && i.MasterLinkDown < 0 && i.Offset <= 1
	unusedMaster := i.Role == raftfsm.RoleMaster && in.RoleBefore == raftfsm.RoleReplica &&
		v.NoWritesSinceStart(in.Addr, i)
	fileWasComplete := observed.IsKnownID(in.KeptReplID) && (primary || in.KeptReplID == in.SyncedReplID)
	fileIsCurrent := fileWasComplete && (v.Master.IsMasterReplID(in.KeptReplID) || !masterHistoryReplicated(v))
	loadedFromAOF := i.AOF && i.Keys > 0 && !i.MasterLinkUp && !observed.IsKnownID(i.ReplID2)
	o, _ := v.Observe(in.Addr)
	return fileIsCurrent && !o.Start.IsOutdated() && (unsyncedReplica || unusedMaster) && loadedFromAOF
}

// AOFHasWritesMissedBy reports whether the committed master has restarted from an AOF with about as much data as it
// had, and the replica at a was disconnected before then and is behind that data. An AOF that has shrunk counts too,
// because it may only have been rewritten. A member of the in-sync set has every acknowledged write,
// which an AOF may not, so the result is false for it. The result is also false if the master has loaded
// fewer keys than it had and than the replica has, because only the replica may still have those keys.
func AOFHasWritesMissedBy(v observed.View, a raftfsm.Addr) bool {
	master, _ := v.Observe(v.Master.Address)
	replica, _ := v.Observe(a)
	s, i := master.Start, replica.Info
	mayBeComplete := s.Loaded.AOF && s.Estimated || s.AOFHasShrunk() && !s.HasLessDataThan(s.Before)
	if !mayBeComplete || i == nil || HasAcknowledgedWrites(v, a, i) || s.Loaded.Keys < min(s.Before.Keys, i.Keys) {
		return false
	}
	last, restarted := replica.LastPosition()
	if its := replica.Start; restarted && its.Before.Linked && s.Exited.Sub(its.Exited) <= detector.LongestTail {
		return false // Its last reading may only be older than the master's.
	}
	return !replica.InSyncUntil(s.Exited) && last.ReplID == s.Before.ReplID && last.Offset < s.Before.Offset
}

// HasAOFOfUnknownAge reports whether a replica has restarted from its AOF, and was not connected when the master failed.
// Its last position then shows only how recent that file can be at best.
func HasAOFOfUnknownAge(in raftfsm.Instance, i *detector.Info) bool {
	return in.Disconnected && i != nil && i.AOF && i.HasNoPosition()
}

// MasterFileOutranks reports whether the committed master and the replica at a have both restarted, and the master's file
// is the better one, although the replica's has a better [Relation].
func MasterFileOutranks(v observed.View, a raftfsm.Addr) bool {
	master, _ := v.Observe(v.Master.Address)
	in, _ := v.Master.Instance(a)
	i, _ := v.Info(a)
	switch s := master.Start; {
	case i == nil || i.Role != raftfsm.RoleReplica || i.MasterLinkDown >= 0:
		return false
	case !i.AOF: // Its RDB file has a position, but no reading of the master shows how old that position is.
		return !s.Witnessed() && hasGroupDataInAOF(v, v.MasterRecord(), master.Info)
	default:
		// A file without a position is from before the replica's sync, and nothing would protect the replica from it.
		placed := masterBranches(v).includesID(s.Loaded.ReplID) && !s.IsOutdated()
		maintained := s.Keys.Total > 0 && !master.IsVolatile() && !s.Volatile
		return placed && maintained && HasAOFOfUnknownAge(in, i)
	}
}

// EmptyWhileOthersHaveKeys reports whether an instance has no keys while another member that is not
// down has some.
func EmptyWhileOthersHaveKeys(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	if i.Keys != 0 {
		return false
	}
	for _, in := range v.Instances() {
		o, _ := v.Info(in.Addr)
		if in.Addr != a && o != nil && o.Keys > 0 && v.Master.IsMember(in.Addr) && !IsUnrelatedMaster(v, in, o) {
			return true
		}
	}
	return false
}

// CameBackEmpty reports whether the committed master has accepted no write since it started and has
// no keys, while another member that is not down has some. A resync from such a master would erase
// those keys. The result is false if master is nil, or if it is loading and may not have reached its first key.
func CameBackEmpty(v observed.View, master *detector.Info) bool {
	return master != nil && !master.Loading && master.Untouched &&
		EmptyWhileOthersHaveKeys(v, v.Master.Address, master) && !hasReplicatedKeysSince(v, master)
}

// hasReplicatedKeysSince reports whether another instance has received keys from the committed master after the given
// reading of that master. The reading is then from before the master's first write.
func hasReplicatedKeysSince(v observed.View, master *detector.Info) bool {
	if master.Role != raftfsm.RoleMaster { // A replica reports the history of the file that it has loaded, however old.
		return false
	}
	return slices.ContainsFunc(v.Master.Replicas(), func(in raftfsm.Instance) bool {
		o, _ := v.Info(in.Addr)
		return o != nil && o.Keys > 0 && o.History().Continues(master.ReplID) && o.Offset > master.Offset
	})
}

// hasWhatMasterLost reports whether a candidate has the data of a history that the master has lost.
func hasWhatMasterLost(candidate, master *detector.Info, history string) bool {
	return candidate != nil && master != nil && candidate.History().Continues(history) &&
		MasterLostMostKeys(master, candidate, history)
}

// MasterLostMostKeys reports whether the master no longer continues the given replication history,
// and has fewer than half as many keys as the other instance. It does not check the other
// instance's history. A different history alone is no proof of a loss, because the master may have
// loaded everything from its AOF. The master need not be empty, because clients may write to it as
// soon as it is back.
func MasterLostMostKeys(master, other *detector.Info, history string) bool {
	return observed.IsKnownID(history) && !master.History().Continues(history) && master.Keys >= 0 &&
		2*master.Keys < other.Keys
}

// RestartedAsMaster reports whether a former replica has the master role only because it was
// restarted without its replication settings, and is safe to demote. It has accepted no writes, and
// the committed master has not lost the data that it has.
func RestartedAsMaster(v observed.View, a raftfsm.Addr, master *detector.Info) bool {
	in, _ := v.Master.Instance(a)
	i, fresh := v.Info(a)
	if !fresh || i.Role != raftfsm.RoleMaster || !v.NoWritesSinceStart(a, i) {
		return false
	}
	wasReplica := in.RoleBefore == raftfsm.RoleReplica || wasUnrecordedReplica(v, in, i, master)
	mayHaveLostKeys := CameBackEmpty(v, master) || MasterLostMostKeys(master, i, in.SyncedReplID)
	return wasReplica && v.Master.IsMember(a) && (!mayHaveLostKeys || Compare(v, in, i).position(i) == discard.Behind)
}

// wasUnrecordedReplica reports whether an old master replicated from its successor, and restarted
// before the state recorded it as a replica. Its RDB file then belongs to a history in which it was
// never seen in sync, and the committed master has all the data in that file. A manually promoted
// replica has the same offsets, but was seen in sync.
func wasUnrecordedReplica(v observed.View, in raftfsm.Instance, i, master *detector.Info) bool {
	return i.Offset < i.SecondOffset && in.SyncedReplID != i.ReplID2 && hasAllUpToBranch(master, i) &&
		slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool { return f.Switched && f.From == in.Addr })
}
