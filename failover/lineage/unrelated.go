package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// IsUnrelatedMaster reports whether a new process at the address of a replica is a master whose keys did not come
// from the group: it reports no position in the group's history, and cannot have loaded the replica's file. The result
// is false if i is nil, and in a restored group, whose state may not know the newest histories.
func IsUnrelatedMaster(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	if i == nil || i.Role != raftfsm.RoleMaster || i.Loading || i.Keys <= 0 || v.Master.Restored {
		return false
	}
	o, _ := v.Observe(in.Addr)
	start := o.NextStart(i, v.Now)
	return tookOverFromReplica(v, in, i) && !start.Promoted && !hasPlaceInGroup(v, in, i, start) &&
		!mayHaveLoadedFileOf(v, in, i, start)
}

// tookOverFromReplica reports whether the master with the INFO i is a new process at the address of a replica.
func tookOverFromReplica(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	wasReplica := in.RoleBefore == raftfsm.RoleReplica || in.Role == raftfsm.RoleReplica && i.Restarted(in.RunID)
	isCandidate := v.Master.Failover != nil && v.Master.Failover.To == in.Addr
	return wasReplica && !isCandidate && in.Addr != v.Master.Address && v.Master.IsMember(in.Addr) &&
		ProcessReplaced(v, in, i) && !ReplacedAsMaster(v, in.Addr)
}

// hasPlaceInGroup reports whether a master continues a history that the group has had, or another instance of the
// group replicates from it. The start counts too, because Redis forgets the parent history after repl-backlog-ttl.
func hasPlaceInGroup(v observed.View, in raftfsm.Instance, i *detector.Info, start *detector.Start) bool {
	isGroupID := func(id string) bool {
		return observed.IsKnownID(id) && (id == in.SyncedReplID || masterBranches(v).includesID(id) ||
			slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool { return f.OldReplID == id }))
	}
	reportedParent := start.Source == detector.SourceOffsets && !start.IsOutdated()
	if isGroupID(i.ReplID2) || reportedParent && isGroupID(start.Parent.ReplID) {
		return true
	}
	return slices.ContainsFunc(v.Master.Instances, func(other raftfsm.Instance) bool {
		o, _ := v.Info(other.Addr)
		if other.Addr == in.Addr || o == nil {
			return false
		}
		at, _ := o.MasterAddr()
		return o.Role == raftfsm.RoleReplica && (at == in.Addr || o.History().Related(i.History()))
	})
}

// mayHaveLoadedFileOf reports whether a master without a position in the group's history may nevertheless have loaded
// the AOF or the RDB file of the replica that ran at its address.
func mayHaveLoadedFileOf(v observed.View, in raftfsm.Instance, i *detector.Info, start *detector.Start) bool {
	switch {
	case i.AOF:
		return mayHaveHadAOF(v, in, start)
	case start.Source == detector.SourceNothing || i.LoadedNothing:
		return false
	case !detector.IsRedis7OrLater(i.Version): // It does not report the position of an RDB file.
		return true
	}
	// The RDB file of a replica has a position. Only a master without replicas saves a file without one.
	return !observed.IsKnownID(i.ReplID2) && wasEverMaster(v, in.Addr)
}

// mayHaveHadAOF reports whether the replica that preceded a new process may have left an AOF. The state records only
// a complete AOF. If this node never read that replica, it therefore assumes the settings of the master.
func mayHaveHadAOF(v observed.View, in raftfsm.Instance, start *detector.Start) bool {
	master, _ := v.Observe(v.Master.Address)
	switch {
	case observed.IsKnownID(in.KeptReplID):
		return true
	case start.Witnessed():
		return start.Before.AOF
	}
	return master.Info == nil || master.Info.MayHaveAOF()
}

// wasEverMaster reports whether the state shows that the instance at a has been the committed master.
func wasEverMaster(v observed.View, a raftfsm.Addr) bool {
	return slices.ContainsFunc(v.Master.Lineage, func(b raftfsm.Branch) bool { return b.Master == a }) ||
		slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool { return f.Switched && f.From == a })
}
