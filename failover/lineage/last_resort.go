package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// If no replica has data that is known to be the master's, the last resort is an instance with
// older data, or with no data at all. It takes over once no other instance can have more.

// lastResortRelation returns Older or Empty if an instance qualifies as a last resort, and None
// otherwise. An instance qualifies only while the group has no master, or while a failover rescues
// data that the master has lost.
func lastResortRelation(v observed.View, in raftfsm.Instance, i *detector.Info) Relation {
	m := v.Master
	master, _ := v.Info(m.Address)
	needsMaster := m.IsODown() || FailoverRescuesData(v) || v.MasterIsReplica()
	isMember := m.IsMember(in.Addr) || NeverLinked(v, in, i)
	switch {
	case !needsMaster || !isMember || i.MasterLinkUp:
	case i.Keys == 0 && v.NoWritesSinceStart(in.Addr, i) && NoneHasData(v):
		return Empty
	case i.Keys <= 0 || i.Role != raftfsm.RoleReplica:
	case in.Addr == m.Address, CameBackEmpty(v, master),
		NeverLinked(v, in, i) && targetsGroupMaster(v, in.Addr, i), // the configuration file names it
		// a full resync was interrupted
		i.Offset <= 1 && (observed.IsKnownID(in.SyncedReplID) || observed.IsKnownID(in.KeptReplID)),
		// it was promoted manually, and has not resynced since
		i.History().PromotedFrom(in.SyncedReplID),
		loadedOldFile(v, in, i),
		isOnlyOneWithKeys(v, in.Addr, i):
		return Older
	}
	return None
}

// awaitsMaster reports whether a replica is configured with the address of a present or former master, or with
// none: it was detached, or started as the chart starts it.
func awaitsMaster(v observed.View, i *detector.Info) bool {
	return TargetsMaster(v.Master, i) || FollowsReplica(v, i) || i.ReplicatesFromUnusedAddr()
}

// loadedOldFile reports whether a replica of the master was restarted from an RDB file of the group
// that is older than its last sync. The age of the file is unknown, so the result is false if
// max-failover-loss-milliseconds is set.
func loadedOldFile(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	older := observed.IsKnownID(in.SyncedReplID) && !i.History().Continues(in.SyncedReplID) &&
		masterBranches(v).includesID(i.ReplID)
	unsyncedSinceStart := i.MasterLinkDown < 0 && !i.SyncInProgress
	return older && v.Master.Options.MaxFailoverLoss == 0 && awaitsMaster(v, i) && unsyncedSinceStart
}

// isOnlyOneWithKeys reports whether the instance is a replica of the master that is not resyncing,
// and every other responding instance is empty. The caller checks that the replica itself has keys.
// Their age is unknown, so the result is false if max-failover-loss-milliseconds is set.
func isOnlyOneWithKeys(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	return v.Master.Options.MaxFailoverLoss == 0 && awaitsMaster(v, i) && !i.SyncInProgress &&
		!slices.ContainsFunc(v.Instances(), func(in raftfsm.Instance) bool {
			o, _ := v.Observe(in.Addr)
			mayHaveKeys := o.Info == nil || o.Info.Loading || o.Info.Keys != 0
			return in.Addr != a && v.Responds(in.Addr) && mayHaveKeys
		})
}

// NoneHasData reports whether no instance of the group can have any data. Each one was empty when
// it was last read and is not loading, or has exited without persisting anything. Quarantined
// instances and unrelated masters are ignored.
func NoneHasData(v observed.View) bool {
	for _, in := range v.Instances() {
		o, _ := v.Observe(in.Addr)
		loading := v.Responds(in.Addr) && o.Info != nil && o.Info.Loading
		seenEmpty := o.Info != nil && o.Info.Keys == 0 || IsUnrelatedMaster(v, in, o.Info)
		if loading || !IsGoneWithoutData(v, in.Addr) && !seenEmpty {
			return false
		}
	}
	return true
}

// ReturnedWithData returns the other masters that came back with keys after the committed master
// was promoted because no instance had any data. Demoting them would lose those keys.
func ReturnedWithData(v observed.View, master *detector.Info) []raftfsm.Addr {
	for _, f := range v.Failovers() {
		if !f.Switched {
			continue
		}
		if !f.FoundNoData() {
			return nil
		}
		return slices.DeleteFunc(OtherMasters(v), func(a raftfsm.Addr) bool {
			i, _ := v.Info(a)
			return i.Keys == 0 || i.History().Related(master.History())
		})
	}
	return nil
}

// IsGoneWithoutData reports whether an instance has exited and has no data on disk.
func IsGoneWithoutData(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	exited := o.Down && o.Cause == raftfsm.CauseRefused
	return exited && o.IsVolatile() && !o.Writes.HasSavedRDB()
}
