package lineage

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A master that restarts with less data than it had responds like a healthy one. Its replicas
// reconnect and resync from it, and then the data is gone everywhere. The restart guard therefore
// replaces such a master with a replica that still has the data.

// GuardWindow is how long the guard may act after the master serves again. By then the replicas
// have resynced, unless something prevents it.
const GuardWindow = 10 * time.Second

// ReplyTimeout is how long the guard waits for a replica's reply if another replica has the lost
// data. A disk-based resync can begin after that time.
const ReplyTimeout = 100 * time.Millisecond

// RestartLoss describes a restart in which the committed master lost data.
type RestartLoss struct {
	RunID string    // the new process; "" if there is no such restart
	At    time.Time // when the new process began to serve
	// Reason describes the loss for the operator.
	Reason string
	// Holders are the instances that have the lost data.
	Holders []raftfsm.Addr
	// Stale are the replicas that must be read before anything is decided. Skipped are the replicas
	// that the guard does not wait for: see [skippedReplicas].
	Stale, Skipped []raftfsm.Addr
}

// FindRestartLoss checks whether the committed master restarted without data that a replica still
// has. If not, the result has no RunID, but may still list stale replicas that could reveal such a
// loss. Stricter rules apply in synchronous mode: see [withSyncRestart].
func FindRestartLoss(v observed.View) RestartLoss { return withSyncRestart(v, findGuardedLoss(v)) }

// findGuardedLoss is [FindRestartLoss] by the evidence of the restart guard. The result is zero if
// the guard is disabled or [InGuardWindow] is false for another reason.
func findGuardedLoss(v observed.View) RestartLoss {
	if !InGuardWindow(v) {
		return RestartLoss{}
	}
	m := v.Master
	master, _ := v.Observe(m.Address)
	open := ReplacesLossyMaster(v, m.Failover)
	out := RestartLoss{RunID: master.Info.RunID, At: master.Start.At}
	// the holder with the most keys, and the best holder that could take over now
	var most, ready *detector.Info
	for _, in := range v.Replicas() {
		o, _ := v.Observe(in.Addr)
		available := v.Responds(in.Addr) && o.Info != nil && in.Maintenance == nil && m.IsMember(in.Addr)
		if !available || o.Info.Role != raftfsm.RoleReplica && !ReplacedAsMaster(v, in.Addr) {
			continue
		}
		inSync := open || o.InSyncUntil(master.Start.Exited)
		if !hasDataLostByMaster(v, in, o.Info, inSync) {
			continue
		}
		out.Holders = append(out.Holders, in.Addr)
		promotable := o.Info.Role == raftfsm.RoleReplica && m.MayEverPromote(in.Addr, o.Info.Priority) &&
			(inSync || o.Info.SyncInProgress)
		if !readSinceRestart(v, in.Addr) {
			out.Stale = append(out.Stale, in.Addr)
		} else if promotable && !replyOverdue(v, o) && (ready == nil || o.Info.Offset > ready.Offset) {
			ready = o.Info
		}
		if most == nil || o.Info.Keys > most.Keys {
			most, out.Reason = o.Info,
				fmt.Sprintf("%s was restarted and came back with %s", m.Address,
					describeLoss(master, in.Addr, o.Info))
		}
	}
	if most == nil {
		return RestartLoss{Stale: unreadSinceRestart(v)}
	}
	if _, fresh := v.Info(m.Address); !fresh && !open && v.Now.Sub(out.At) > GuardWindow {
		out.Stale = append(out.Stale, m.Address) // It may have begun to accept writes.
	}
	if ready != nil && !open {
		out.Skipped = skippedReplicas(v, ready)
		out.Stale = slices.DeleteFunc(out.Stale, func(a raftfsm.Addr) bool { return slices.Contains(out.Skipped, a) })
	}
	return out
}

// GuardEnabled reports whether the restart guard, which replaces a master that restarted without
// its data, applies to the group. It is off for a restored group, and while the master is
// in maintenance mode.
func GuardEnabled(v observed.View) bool {
	m := v.Master
	return m.Options.RestartGuard && !m.Restored && !m.InMaintenance(m.Address)
}

// InGuardWindow reports whether the restart guard is enabled and may act now. It may act for
// [GuardWindow] after a restarted master has loaded its data. There is no time limit while the
// guard's failover is open, or if the master came back empty and accepts no writes: it is a disconnected
// replica, or has too few replicas for min-replicas-to-write, which a quarantine would make permanent.
func InGuardWindow(v observed.View) bool {
	m := v.Master
	master, _ := v.Info(m.Address)
	switch {
	case !GuardEnabled(v) || master == nil || master.Loading:
		return false
	case master.Role != raftfsm.RoleMaster:
		// a replica accepts no writes, so there is no time limit
		disconnected := !master.MasterLinkUp && !master.SyncInProgress
		return disconnected && len(OtherMasters(v)) == 0 &&
			(ReplacesLossyMaster(v, m.Failover) || CameBackEmpty(v, master))
	}
	o, _ := v.Observe(m.Address)
	inTime := v.Now.Sub(o.Start.At) <= GuardWindow || m.Options.Quarantine && EmptyMasterRejectsWrites(v)
	return ReplacesLossyMaster(v, m.Failover) || inTime && WasRestarted(v)
}

// EmptyMasterRejectsWrites reports whether the committed master came back empty, and accepts no writes until a
// replica has resynced from it. A quarantine of its only replica would then stop the group.
func EmptyMasterRejectsWrites(v observed.View) bool {
	master, _ := v.Info(v.Master.Address)
	return CameBackEmpty(v, master) && master.LimitsWrites && master.GoodReplicas == 0
}

// WasRestarted reports whether the master's present history began with a restart, not with a
// promotion. A node that has only just started learns of a promotion from the state.
func WasRestarted(v observed.View) bool {
	master, _ := v.Observe(v.Master.Address)
	return !master.Start.Promoted && !slices.ContainsFunc(v.Failovers(), func(f *raftfsm.Failover) bool {
		return f.Switched && IsChosenProcess(f, master.Info)
	})
}

// hasDataLostByMaster reports whether an instance has data that must be kept from the restarted master, and is
// a better master. That takes an in-sync replica, an empty master or offsets, because a replica that was
// disconnected may have more keys only because it missed their deletion.
func hasDataLostByMaster(v observed.View, in raftfsm.Instance, i *detector.Info, inSync bool) bool {
	master, _ := v.Observe(v.Master.Address)
	bothEmpty := !i.HasData() && master.Start.Keys.Total == 0
	unwanted := discard.IsWaived(WaiverOf(v, in, master.Info), master.Start.Keys.Total == 0) ||
		MayHaveReplacedData(v, in, i)
	if i.Loading || bothEmpty || unwanted || HasResynced(v, i) {
		return false
	}
	if master.Info.Role != raftfsm.RoleMaster {
		return i.Keys > master.Info.Keys
	}
	e := EvidenceOf(v, in, i)
	e.InSyncSet = false // see [withSyncRestart]
	if !i.HasData() {   // The master has brought back keys that clients had deleted.
		return inSync && e.Position == discard.Ahead
	}
	if inSync && mayHaveWritesMissingFromFile(v, in, i) {
		return true
	}
	descends := Compare(v, in, i).base.ReplID == master.Start.Parent.ReplID && !AOFHasWritesMissedBy(v, in.Addr) &&
		!MasterFileOutranks(v, in.Addr)
	startedEmpty := master.Start.Source == detector.SourceNothing ||
		master.Start.Source == detector.SourceUnproven && !master.Start.Estimated
	return discard.Decide(e) == discard.None && (inSync || startedEmpty || descends && e.Position == discard.Ahead)
}

// mayHaveWritesMissingFromFile reports whether the master has loaded a file that has no position and is often out of
// date, and the running replica in, with the INFO i, could take over. That file is an RDB file of Redis 6, or an AOF
// whose last writes may not have reached the disk. The RDB file may instead have the writes of a partition, so
// [EvidenceOf] keeps it after a long loss of contact.
func mayHaveWritesMissingFromFile(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	master, _ := v.Observe(v.Master.Address)
	s := master.Start
	promotable := v.Master.MayEverPromote(in.Addr, i.Priority) && !v.Master.NeedsManualFailover(in.Addr)
	switch {
	case !s.Estimated || s.Promoted || !promotable || i.ReplID != s.Before.ReplID:
		return false
	case !s.Loaded.AOF:
		return true
	}
	// A master that was partitioned has writes that the replica is missing, although the link seemed to be up.
	emptyBase := min(s.Loaded.AOFBaseSize, emptyBaseSize)
	replicated := aofSizeAt(i.Offset, s.Before, master.Writes.AOFShare(), master.Info.Version, emptyBase)
	rewritten := s.Loaded.AOFBaseSize > max(s.Before.AOFBaseSize, emptyBaseSize)
	return s.TimedOut && !rewritten && s.Loaded.AOFSize <= replicated
}

// HasResynced reports whether a replica has the data of the master's new process. Redis changes its
// replication ID for the first replica, so the replica may show an ID that this node has not read
// from the master yet.
func HasResynced(v observed.View, i *detector.Info) bool {
	master, _ := v.Observe(v.Master.Address)
	// A master that has restarted as a replica has the ID of its RDB file, however old that file is.
	record := v.MasterRecord()
	committed := record.RunID == master.Info.RunID && record.Role == raftfsm.RoleMaster && record.ReplID == i.ReplID
	unknown := i.MasterLinkUp && !masterBranches(v).includesID(i.ReplID) && i.ReplID != master.Start.Before.ReplID
	return i.History().Continues(master.Info.ReplID) || committed || unknown
}

// readSinceRestart reports whether an instance has a recent INFO that was read after the master's
// new process began to serve.
func readSinceRestart(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	master, _ := v.Observe(v.Master.Address)
	return v.HasRecentInfo(a) && !o.InfoAt.Before(master.Start.At) && o.InfoAt.After(master.Start.Exited)
}

// IsConfirmedHolder reports whether a reading from after the master's restart shows that the instance at a has the data
// which the master lost. That reading need not be fresh. Only a resync can change the data since, and the promotion
// checks for that.
func IsConfirmedHolder(v observed.View, a raftfsm.Addr) bool {
	return slices.Contains(FindRestartLoss(v).Holders, a) && readSinceRestart(v, a)
}

// unreadSinceRestart returns the replicas that respond and were last read before the master's new
// process began to serve. They may have received the lost writes after that reading.
func unreadSinceRestart(v observed.View) []raftfsm.Addr {
	master, _ := v.Observe(v.Master.Address)
	return slices.DeleteFunc(v.ReplicaAddrs(), func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		return o.Info == nil || !ExpectsReply(v, a) || replyOverdue(v, o) || !o.InfoAt.Before(master.Start.At)
	})
}

// ExpectsReply reports whether an instance is likely to respond to a probe now. Unlike
// [observed.View.RespondedRecently], it stays true if this node has delayed its routine probe, which it
// does when it is short of CPU time. It is therefore no proof that the instance is alive.
func ExpectsReply(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	lastProbeSucceeded := v.Responds(a) && !o.LastAnyReply.After(o.LastReply) && !replyOverdue(v, o)
	return v.RespondedRecently(a) || lastProbeSucceeded && !v.Unresponsive(a)
}

// replyOverdue reports whether this node has no connection to an instance, or has waited
// [ReplyTimeout] for its reply.
func replyOverdue(v observed.View, o *detector.Observation) bool {
	return !o.Connected || !o.LastPingSent.IsZero() && v.Now.Sub(o.LastPingSent) >= ReplyTimeout
}

// MayHaveDied reports whether the instance at a has no recent INFO from after the master's start, and is
// disconnected or slow to respond. The protection of other replicas must not wait for it.
func MayHaveDied(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return replyOverdue(v, o) && !readSinceRestart(v, a)
}

// skippedReplicas returns the replicas that have not responded since the restart, and that the
// guard does not wait for. Such a replica may have died with the master, and by the time it is
// considered down, the others have resynced. The guard does wait for a replica that was seen to be
// ahead of the ready replica, until the resync of the ready replica begins.
func skippedReplicas(v observed.View, ready *detector.Info) []raftfsm.Addr {
	return slices.DeleteFunc(v.ReplicaAddrs(), func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		if o.Info == nil || o.Info.Role != raftfsm.RoleReplica {
			return true
		}
		worthWaitingFor := !ready.SyncInProgress && o.Info.ReplID == ready.ReplID && o.Info.Offset > ready.Offset
		return !MayHaveDied(v, a) || worthWaitingFor
	})
}

// describeLoss contrasts what a restarted master loaded with what the replica at address a has.
func describeLoss(o *detector.Observation, a raftfsm.Addr, replica *detector.Info) string {
	master := o.Start
	switch {
	case loadedOnlyExpiredKeys(o):
		return fmt.Sprintf("an AOF whose keys have expired; %s may have newer keys", a)
	case master.Keys.Total >= replica.Keys && master.Loaded.Libraries < replica.Libraries:
		return fmt.Sprintf("%d function libraries; %s has %d", master.Loaded.Libraries, a, replica.Libraries)
	case master.Keys.Total < replica.Keys:
		return fmt.Sprintf("%d keys; %s has %d", master.Keys.Total, a, replica.Keys)
	case master.Source == detector.SourceOffsets:
		return fmt.Sprintf("an older RDB file; %s is ahead of it", a)
	case master.IsOutdated():
		return fmt.Sprintf("an outdated file; %s has newer data", a)
	case master.Estimated && !replica.Dataset().Exceeds(master.Loaded.Baseline()):
		return fmt.Sprintf("a file of unknown age; %s was in sync", a)
	}
	return fmt.Sprintf("%d KiB of data; %s has %d KiB", master.Loaded.Size>>10, a, replica.Size>>10)
}

// HasNoneOfLostData reports whether [FindRestartLoss] finds a loss, and the instance is not among
// the holders of the lost data. It is false if the master has lost nothing.
func HasNoneOfLostData(v observed.View, a raftfsm.Addr) bool {
	lost := FindRestartLoss(v)
	return lost.RunID != "" && !slices.Contains(lost.Holders, a)
}

// MasterLostCandidateData reports whether the master restarted during the open failover f, without
// data that the candidate has. The candidate may already be promoted. If [CameBackEmpty] is true,
// so is the result, whatever the candidate has.
func MasterLostCandidateData(v observed.View, f *raftfsm.Failover) bool {
	master, _ := v.Info(v.Master.Address)
	candidate, _ := v.Info(f.To)
	if master == nil || CameBackEmpty(v, master) {
		return master != nil
	}
	if SyncMasterRestarted(v) && IsIntactMember(v, f.To, candidate) {
		return true
	}
	in, _ := v.Master.Instance(f.To)
	restarted := master.Role == raftfsm.RoleMaster && !master.Loading && master.ReplID != f.OldReplID
	return restarted && candidate != nil && hasDataLostByMaster(v, in, candidate, f.Dropped.None())
}

// ReplacesLossyMaster reports whether f is a failover that has not switched yet, and that replaces
// the committed master's current process because that process lost data. A master that is down or
// unread is assumed to still be that process. The result is false if f is nil.
func ReplacesLossyMaster(v observed.View, f *raftfsm.Failover) bool {
	if f == nil || f.Switched || f.LostRunID == "" {
		return false
	}
	master, _ := v.Info(v.Master.Address)
	return master == nil || master.RunID == f.LostRunID
}

// FailoverRescuesData reports whether an open or due failover serves to rescue data that the
// committed master has lost. An automatic failover that is already open can qualify even if
// restart-guard is off.
func FailoverRescuesData(v observed.View) bool {
	f := v.Master.Failover
	automaticOpen := f != nil && !f.Switched && f.Kind == raftfsm.KindAutomatic
	return GuardReplacesMaster(v) || automaticOpen && MasterLostCandidateData(v, f)
}

// GuardReplacesMaster reports whether the restart guard is replacing the committed master, or is
// about to. Only such an automatic failover may promote a replica that the fence no longer counts.
func GuardReplacesMaster(v observed.View) bool {
	return ReplacesLossyMaster(v, v.Master.Failover) || FindRestartLoss(v).RunID != ""
}

// ResyncedAfterLoss reports whether a replica has resynced from a master that lost its data.
func ResyncedAfterLoss(v observed.View, i *detector.Info) bool {
	master, _ := v.Info(v.Master.Address)
	return master != nil && i.ReplID == master.ReplID && FailoverRescuesData(v)
}

// StillHasLostData reports whether a replica that is resyncing from a master that lost its data
// still has its own copy. It keeps that copy until it begins to load the new data. Redis before 7.0
// hides the offset during that time. The same applies to a member of the in-sync set, whose copy has
// every acknowledged write.
func StillHasLostData(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	hasData := i.HasData() || i.Offset > 1
	return i.SyncInProgress && hasData &&
		(IsIntactMember(v, in.Addr, i) || i.History().Continues(in.SyncedReplID) && FailoverRescuesData(v))
}

// CandidateIsEmpty reports whether the candidate of a restart-guard failover lost its data before
// it was promoted. A candidate that is still at the offset at which it was chosen is legitimately
// empty: its keys were deleted after the master's last save.
// So is a member of the in-sync set that has kept its replication history.
func CandidateIsEmpty(v observed.View, f *raftfsm.Failover, promoted *detector.Info) bool {
	unchanged := candidateOffset(f) > 1 && promoted.SecondOffset-1 == candidateOffset(f)
	return f.LostRunID != "" && !promoted.HasData() && !unchanged && !IsIntactMember(v, f.To, promoted)
}

// InSync reports whether a replica was connected and responsive until a reference time, and has not
// restarted since. That time is the start of the master's ongoing outage, or else its last exit if
// the restart guard's window is still open, or else now.
func InSync(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	master, _ := v.Observe(v.Master.Address)
	switch {
	case master.Outage.Ongoing:
		return o.InSyncUntil(master.Outage.Since)
	case InGuardWindow(v):
		return o.InSyncUntil(master.Start.Exited)
	}
	return o.InSyncUntil(v.Now)
}
