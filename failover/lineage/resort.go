package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Where no replica has data that is known to be the master's, one is left that has older data, or none at all. It takes over once nobody else can have more.

// lastResortRelation returns how the data of such an instance is related while nobody is the master, or that is back without its data; None where it is not such a one.
func lastResortRelation(v observed.View, in raftfsm.Instance, i *detector.Info) Relation {
	m := v.Master
	master, _ := v.Info(m.Address)
	switch {
	case !m.IsODown() && !FailoverRescuesData(v) && !v.MasterIsReplica() || !m.Belongs(in.Addr) && !NeverLinked(v, in, i) || i.MasterLinkUp:
	case i.Keys == 0 && v.NoWritesSinceStart(in.Addr, i) && NoneHasData(v):
		return Empty
	case i.Keys <= 0 || i.Role != raftfsm.RoleReplica:
	case in.Addr == m.Address, CameBackEmpty(v, master),
		NeverLinked(v, in, i) && targetsGroupMaster(v, in.Addr, i),                                  // the configuration file names it
		i.Offset <= 1 && (observed.IsKnownID(in.SyncedReplID) || observed.IsKnownID(in.KeptReplID)), // a full copy broke off
		i.History().PromotedFrom(in.SyncedReplID),                                                   // it was promoted by hand, and has not got its copy since
		loadedOldFile(v, in, i),
		isOnlyOneWithKeys(v, in.Addr, i):
		return Older
	}
	return None
}

// loadedOldFile reports whether a replica of the master was restarted from an RDB file of the group that is older than its last sync. Nothing shows how old the
// file is, so it does not count if max-failover-loss-milliseconds is set.
func loadedOldFile(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	older := observed.IsKnownID(in.SyncedReplID) && !i.History().Continues(in.SyncedReplID) && masterBranches(v).includesID(i.ReplID)
	return older && v.Master.Options.MaxFailoverLoss == 0 && TargetsMaster(v.Master, i) && i.MasterLinkDown < 0 && !i.SyncInProgress
}

// isOnlyOneWithKeys reports whether a replica of the master is the only member with keys among those that answer. Nothing tells how old these are, so that it
// does not count where max-failover-loss-milliseconds is set.
func isOnlyOneWithKeys(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	return v.Master.Options.MaxFailoverLoss == 0 && TargetsMaster(v.Master, i) && !i.SyncInProgress && !slices.ContainsFunc(v.Instances(), func(in raftfsm.Instance) bool {
		o, _ := v.Observe(in.Addr)
		return in.Addr != a && v.Responds(in.Addr) && (o.Info == nil || o.Info.Loading || o.Info.Keys != 0)
	})
}

// NoneHasData reports whether nobody else can have any data: each other member answers and has none, had none when it was last read, or is gone and kept
// nothing.
func NoneHasData(v observed.View) bool {
	for _, in := range v.Instances() {
		o, _ := v.Observe(in.Addr)
		if v.Responds(in.Addr) && o.Info != nil && o.Info.Loading || !IsGoneWithoutData(v, in.Addr) && (o.Info == nil || o.Info.Keys != 0) {
			return false
		}
	}
	return true
}

// ReturnedWithData are masters beside the committed one that are back with keys, though it took over because nobody had any. They would lose them.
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

// IsGoneWithoutData reports whether an instance has ended and kept nothing on its disk.
func IsGoneWithoutData(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return o.Down && o.Cause == raftfsm.CauseRefused && o.Info != nil && !o.Info.AOF && o.SavesNothing && !o.Writes.HasDump()
}
