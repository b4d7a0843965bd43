package lineage

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// In synchronous mode, the in-sync set names the processes that have every acknowledged write. The
// functions here check by run ID and replication ID that an instance is still such a process. They
// use no estimates.

// KeepsSyncedData reports whether the INFO i comes from the process that r describes, and that
// process has not replaced its data with another master's.
func KeepsSyncedData(v observed.View, r raftfsm.SyncReplica, i *detector.Info) bool {
	master := v.MasterRecord()
	followedMaster := master.RunID == v.Master.Sync.MasterRunID && i.History().Continues(master.ReplID)
	// A full resync that fails while loading leaves a replica empty, but with its replication ID. Redis
	// reports the offset 1 for a replica without a position.
	flushed := i.Role == raftfsm.RoleReplica && !i.MasterLinkUp && i.Keys == 0 && i.Offset == 1
	return i.RunID == r.RunID && !i.Loading && !flushed && (i.History().Continues(r.ReplID) || followedMaster)
}

// HasAcknowledgedWrites reports whether the instance at a is known to have every acknowledged write: it is
// an intact member of the in-sync set, and is suitable. i is its INFO, and may be nil.
func HasAcknowledgedWrites(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	return IsIntactMember(v, a, i) && Unsuitability(v, a, i).IsZero()
}

// IsIntactMember reports whether the instance at a is a member of the in-sync set and, according to its INFO
// i, still has its data. That data deserves protection even if the member is unsuitable. i may be nil.
func IsIntactMember(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	r, inSet := v.Master.Sync.Replica(a)
	return inSet && !r.Joining && i != nil && KeepsSyncedData(v, r, i)
}

// SyncAllowsAdoption reports whether the instance at a may be adopted as the master. In synchronous
// mode, it must have every acknowledged write. An operator's choice is accepted too, unless a member has
// writes that the instance is missing: the target of FAILOVER ... FORCE takes over however far it lags.
func SyncAllowsAdoption(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return v.Master.Sync == nil || HasAcknowledgedWrites(v, a, o.Info) ||
		promotedByOperator(v, a) && !isBehindAMember(v, o.Info)
}

// isBehindAMember reports whether a member of the in-sync set has writes beyond the point at which the
// instance with the INFO promoted left the master's history.
func isBehindAMember(v observed.View, promoted *detector.Info) bool {
	return slices.ContainsFunc(v.Master.Sync.Members(), func(r raftfsm.SyncReplica) bool {
		i, _ := v.Info(r.Addr)
		return HasAcknowledgedWrites(v, r.Addr, i) && promoted.History().PromotedFrom(i.ReplID) &&
			i.Offset >= promoted.SecondOffset
	})
}

// SyncRejectsSuccessor reports whether the instance at a is the [PromotedSuccessor], and synchronous
// mode does not allow its adoption.
func SyncRejectsSuccessor(v observed.View, a raftfsm.Addr) bool {
	successor, ok := PromotedSuccessor(v)
	return ok && successor == a && !SyncAllowsAdoption(v, a)
}

// promotedByOperator reports whether this node saw the running process at a being promoted, and no
// failover explains that promotion. Replication IDs are not enough, because a replica that restarted
// as a master has the same ones.
func promotedByOperator(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	if o.Info == nil || o.Start == nil || !o.Start.Promoted || isFormerMaster(v, a) || LeftByFailover(v, a) {
		return false
	}
	// The target of an aborted FAILOVER command may wake up as a master. By then, the master has begun another
	// history, and may have acknowledged writes in it.
	if !o.Info.History().Continues(v.MasterRecord().ReplID) {
		return false
	}
	return !slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool {
		return f.To == a && (o.Info.History().PromotedFrom(f.OldReplID) || mayHaveDelayedPromotion(f, o.Info))
	})
}

// mayHaveDelayedPromotion reports whether f was abandoned, and its candidate is still the same process.
// The command that promotes it may then arrive after it has joined a later master's history.
func mayHaveDelayedPromotion(f *raftfsm.Failover, candidate *detector.Info) bool {
	return !f.Switched && IsChosenProcess(f, candidate)
}

// SyncMasterRestarted reports whether the master is in synchronous mode, and is no longer the
// process whose replies the proxies have released.
func SyncMasterRestarted(v observed.View) bool {
	set := v.Master.Sync
	if set == nil || set.MasterRunID == "" {
		return false
	}
	o, _ := v.Observe(v.Master.Address)
	return o.Info != nil && o.Info.RunID != set.MasterRunID
}

// SyncMasterReloadedItsData reports whether a restarted master in synchronous mode has loaded the data of
// the process whose replies the proxies have released. An AOF counts unless this node saw that process
// with more data. An RDB file counts only if its offset reaches this node's last reading of that process.
func SyncMasterReloadedItsData(v observed.View) bool {
	o, _ := v.Observe(v.Master.Address)
	if o.Down || o.Info == nil || o.Info.Loading {
		return false
	}
	s := o.Start
	switch {
	case s.Witnessed() && s.BeforeRunID != v.Master.Sync.MasterRunID:
		return false // An earlier restart may have lost the data.
	case s.Witnessed() && s.Before.Keys == 0:
		return true
	case o.Info.AOF && s.Source != detector.SourceOffsets:
		return s.Source == detector.SourceFile && s.Keys.Total > 0 && !s.HasLessDataThan(s.Before)
	}
	includesLastReading := func(p raftfsm.Position) bool {
		return p.ReplID == s.Before.ReplID && p.Offset >= s.Before.Offset
	}
	return s.Witnessed() && (!s.Estimated && includesLastReading(s.Parent) || includesLastReading(s.Loaded.Position))
}

// SyncCandidateLostData reports whether the candidate of the open failover was chosen as a member
// of the in-sync set, and its INFO i shows that it has restarted, resynced or rejected a command since.
// It may look promoted, but it may be missing acknowledged writes. i may be nil.
//
// A forced failover accepts a restart or a resync, which its record then reports. The record cannot show a
// rejected command, and would promise that no acknowledged write is lost.
func SyncCandidateLostData(v observed.View, i *detector.Info) bool {
	f := v.Master.Failover
	if f == nil || !f.InSync || i == nil {
		return false
	}
	r, inSet := v.Master.Sync.Replica(f.To)
	// Redis keeps only two replication IDs, so a second promotion hides the member's history.
	unchanged := i.Role == raftfsm.RoleMaster && candidateOffset(f) > 1 && promotedAsChosen(f, i)
	if inSet && !unchanged && !KeepsSyncedData(v, r, i) {
		return f.Kind != raftfsm.KindForced
	}
	return inSet && NeedsFullResync(v, f.To, i)
}

// withSyncRestart extends the restart guard's result for a master in synchronous mode. While the
// set has a member, every restart counts as a loss, without a time limit and whatever the master has
// loaded. The exception is a member's partial resync from the new process, which proves that the
// master has all of the member's data.
func withSyncRestart(v observed.View, guard RestartLoss) RestartLoss {
	m := v.Master
	master, _ := v.Info(m.Address)
	if master == nil || !SyncMasterRestarted(v) || len(m.Sync.Members()) == 0 {
		return guard
	}
	if !v.ReadUnderCurrentMaster(m.Address) { // the INFO may be older than the set
		return RestartLoss{Stale: []raftfsm.Addr{m.Address}}
	}
	o, _ := v.Observe(m.Address)
	out := RestartLoss{
		RunID: master.RunID, At: o.Start.At,
		Reason: fmt.Sprintf("%s was restarted, so it may be missing acknowledged writes", m.Address),
		// Replicas outside the set cannot be promoted, but their data may need a quarantine.
		Holders: slices.DeleteFunc(guard.Holders, m.Sync.HasMember),
	}
	for _, r := range m.Sync.Members() {
		member, _ := v.Observe(r.Addr)
		i, _ := v.Info(r.Addr)
		switch {
		case !v.Responds(r.Addr):
		case !readSinceRestart(v, r.Addr) && replyOverdue(v, member):
			out.Skipped = append(out.Skipped, r.Addr)
		case !readSinceRestart(v, r.Addr):
			out.Stale = append(out.Stale, r.Addr)
		case !KeepsSyncedData(v, r, i):
		case master.Role == raftfsm.RoleMaster && i.ReplID == master.ReplID && i.ReplID2 == r.ReplID:
			return RestartLoss{}
		default:
			out.Holders = append(out.Holders, r.Addr)
		}
	}
	return out
}

// NamesMaster reports whether a replica is configured with the master's address or its committed IP
// address. Any other address may lead through a proxy.
func NamesMaster(v observed.View, i *detector.Info) bool {
	master := v.MasterRecord()
	return TargetsMaster(v.Master, i) ||
		master.IP != "" && i.MasterHost == master.IP && i.MasterPort == int(master.Addr.Port)
}
