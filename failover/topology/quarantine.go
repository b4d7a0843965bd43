package topology

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// An instance whose data [discard.Decide] keeps is quarantined instead of resynced: it replicates from
// [raftfsm.QuarantineAddr] until an operator decides.

// NextQuarantine returns a Repoint, which its procedure turns into a quarantine, for the first
// instance that needs one and satisfies among. It returns a Measure first if an INFO is not recent. It
// returns nil if no instance qualifies, quarantine is disabled, the group is suspended or the
// master serves neither clients nor empty resyncs.
//
// It does not wait until the cluster is about to repoint the instance, because a replica of a
// restarted master resyncs automatically. For the same reason, such a replica is quarantined even while
// the master is in doubt.
func NextQuarantine(v observed.View, among func(raftfsm.Addr) bool) steps.Step {
	master, _ := v.Info(v.Master.Address)
	if !isServing(master) && !servesEmptyResyncs(master) {
		return nil
	}
	inDoubt := v.MasterInDoubt() || !isServing(master)
	return firstQuarantine(v, func(a raftfsm.Addr, i *detector.Info) bool {
		return among(a) && (!inDoubt || resyncsAutomatically(v, a, i))
	})
}

// servesEmptyResyncs reports whether the committed master has become a connected replica without data. Its own
// replicas resync from it, although it does not have the master role.
func servesEmptyResyncs(master *detector.Info) bool {
	return master != nil && master.MasterLinkUp && !master.Loading && !master.HasData()
}

// QuarantineBeforeAppointment is [NextQuarantine] for a committed master that is about to be promoted again. Its
// replicas resync as soon as it is a master.
func QuarantineBeforeAppointment(v observed.View) steps.Step {
	return firstQuarantine(v, func(a raftfsm.Addr, i *detector.Info) bool { return resyncsAutomatically(v, a, i) })
}

func firstQuarantine(v observed.View, among func(raftfsm.Addr, *detector.Info) bool) steps.Step {
	m := v.Master
	master, _ := v.Info(m.Address)
	if !v.Master.Options.Quarantine || IsSuspended(m) || master == nil {
		return nil
	}
	for _, in := range reachableFirst(v) {
		i, _ := v.Info(in.Addr)
		if i == nil || !among(in.Addr, i) || !canQuarantine(v, in.Addr) {
			continue
		}
		q := EvidenceToQuarantine(v, in.Addr, i, master)
		if q == nil {
			continue
		}
		switch copies := staleCopies(v, in, i); {
		case len(copies) > 0:
			return steps.Measure{
				Instances: copies, Reason: "a quarantined instance may have the data of another instance",
				For: lineage.ReplyTimeout, Urgent: true,
			}
		case v.HasRecentInfo(in.Addr) && v.HasRecentInfo(m.Address):
			return steps.Repoint{
				Actions: []steps.Follow{{Addr: in.Addr, Demote: i.Role == raftfsm.RoleMaster, Reason: q.Reason()}},
			}
		case lineage.ExpectsReply(v, in.Addr) && lineage.ExpectsReply(v, m.Address):
			return steps.Measure{
				Instances: []raftfsm.Addr{in.Addr, m.Address},
				Reason:    "an instance may have data that the master never had",
				For:       lineage.ReplyTimeout, Urgent: true,
			}
		}
	}
	return nil
}

// staleCopies returns the quarantined instances that would let the instance in resync, if their readings were fresh.
// The age of a reading must not take back a repoint that has relied on it.
func staleCopies(v observed.View, in raftfsm.Instance, i *detector.Info) (stale []raftfsm.Addr) {
	for _, kept := range v.Master.Instances {
		k, fresh := v.Info(kept.Addr)
		if kept.Quarantine != nil && k != nil && !fresh && !k.Loading && v.ExpectsInfo(kept.Addr) &&
			lineage.ExpectsReply(v, kept.Addr) && replacesCopy(v, kept, k, in, i) {
			stale = append(stale, kept.Addr)
		}
	}
	return stale
}

// reachableFirst returns the replicas, with those that may have died at the end.
func reachableFirst(v observed.View) []raftfsm.Instance {
	var first, last []raftfsm.Instance
	for _, in := range v.Replicas() {
		if lineage.MayHaveDied(v, in.Addr) {
			last = append(last, in)
		} else {
			first = append(first, in)
		}
	}
	return append(first, last...)
}

// canQuarantine reports whether neither a failed command nor an open failover delays a quarantine.
func canQuarantine(v observed.View, a raftfsm.Addr) bool {
	return !v.Memory.Follow.InBackoff(a, v.Now) && v.State.MayQuarantine(v.Master, a)
}

// EvidenceToQuarantine returns the evidence for quarantining an instance now, or nil if it needs no
// quarantine. If another instance needs one too and contains its data, that instance goes first. A master
// with the replica role is judged as if it had been promoted.
func EvidenceToQuarantine(v observed.View, a raftfsm.Addr, i, master *detector.Info) *raftfsm.Quarantine {
	in, member := v.Master.Instance(a)
	if !member {
		return nil
	}
	if master.Role == raftfsm.RoleReplica {
		v = lineage.AfterPromotion(v, v.Master.Address, raftfsm.Dropped{})
		promoted, _ := v.Observe(v.Master.Address)
		master = promoted.Info
	}
	q := dataToKeep(v, in, i, master)
	goesFirst := func(other raftfsm.Instance) bool {
		o, fresh := v.Info(other.Addr)
		if fresh && i.Role == raftfsm.RoleMaster && o.History().SameHistory(i.History()) {
			return false // A replica seems to be ahead of its own master only if it was read later.
		}
		return other.Addr != a && fresh && canQuarantine(v, other.Addr) && !lineage.MayHaveDied(v, other.Addr) &&
			dataToKeep(v, other, o, master) != nil && replacesCopy(v, other, o, in, i) &&
			(breaksTie(other.Addr, o, a, i) || !replacesCopy(v, in, i, other, o))
	}
	if q == nil || slices.ContainsFunc(v.Replicas(), goesFirst) {
		return nil
	}
	return q
}

// breaksTie reports whether the instance at a, with the INFO i, is handled before an instance with the same data. A
// master goes first, because only its writes can be saved to a file.
func breaksTie(a raftfsm.Addr, i *detector.Info, other raftfsm.Addr, o *detector.Info) bool {
	if i.Role != o.Role {
		return i.Role == raftfsm.RoleMaster
	}
	return a.Compare(other) < 0
}

// dataToKeep returns the evidence if an instance must not resync from the master. It returns nil if the
// instance may, or is not going to.
func dataToKeep(v observed.View, in raftfsm.Instance, i, master *detector.Info) *raftfsm.Quarantine {
	if !v.Master.Options.Quarantine || !facesResync(v, in, i, master) {
		return nil
	}
	e := lineage.EvidenceForResync(lineage.WithMasterInfo(v, master), in, i)
	e.Waiver, e.MasterEmpty = lineage.WaiverOf(v, in, master), e.MasterEmpty && !operatorChoseEmptyMaster(v, master)
	if lineage.TargetsMaster(v.Master, i) && isResyncApproved(v, in.Addr) {
		e.MasterEmpty = false // Clients have emptied the master since that decision, as they do with a queue.
	}
	if isNewReplica(v, in, i) {
		e.Waiver = raftfsm.WaiverDiscarded
	}
	_, outside := lineage.OutsideMaster(v, in.Addr, i)
	e.SavedElsewhere = e.SavedElsewhere || outside && i.MasterLinkUp ||
		slices.ContainsFunc(v.Master.Instances, func(kept raftfsm.Instance) bool {
			o, fresh := v.Info(kept.Addr)
			return kept.Quarantine != nil && fresh && !o.Loading && replacesCopy(v, kept, o, in, i)
		})
	return discard.Quarantine(e)
}

// facesResync reports whether an instance of the group is going to resync from the master, automatically or
// because the cluster repoints it.
func facesResync(v observed.View, in raftfsm.Instance, i, master *detector.Info) bool {
	switch {
	case in.Quarantine != nil || i.Loading || i.History().SameHistory(master.History()):
		return false
	case lineage.TargetsMaster(v.Master, i):
		return !isConnected(v, in.Addr, i, master) && !hidesOffsetInApprovedResync(v, in.Addr, i) &&
			!(lineage.MaintainedByCluster(in) && lineage.IsForeign(v, in, i))
	}
	// Maintenance mode only stops the cluster from repointing an instance.
	detached := i.ReplicatesFromUnusedAddr() && v.Master.Detached(in.Addr)
	reconnects := detached || resyncsAutomatically(v, in.Addr, i)
	return mayRepoint(v, in, i) && (reconnects || !IgnoredForMaintenance(in, i))
}

// isResyncApproved reports whether this leader has repointed the replica at a to the master, and both have kept
// running since.
func isResyncApproved(v observed.View, a raftfsm.Addr) bool {
	master, _ := v.Observe(v.Master.Address)
	replica, _ := v.Observe(a)
	at, repointed := v.Memory.Follow.RepointedAt[a]
	return repointed && !master.Outage.Last.After(at) && !replica.Outage.Last.After(at) && !v.MasterIsReplica()
}

// hidesOffsetInApprovedResync reports whether Redis 6 no longer reports the offset on which the decision to repoint
// the replica at a rested.
func hidesOffsetInApprovedResync(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	return i.SyncInProgress && i.HasNoPosition() && isResyncApproved(v, a)
}

// isConnected reports whether the replica at a has a link to the master's current process. The replica's own
// report is not enough: a host that is reset closes no connection, so the old link stays up until TCP notices.
func isConnected(v observed.View, a raftfsm.Addr, i, master *detector.Info) bool {
	line, _ := observed.ReplicaLine(master, a)
	return i.MasterLinkUp &&
		(line.State == observed.Online || lineage.HasResynced(lineage.WithMasterInfo(v, master), i))
}

// resyncsAutomatically reports whether the replica at a connects to the master without a command, directly or
// through another replica.
func resyncsAutomatically(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	master, _ := v.Observe(v.Master.Address)
	_, listed := observed.ReplicaLine(master.Info, a)
	return i.Role == raftfsm.RoleReplica && (listed || lineage.NamesMaster(v, i) || lineage.FollowsReplica(v, i))
}

// isNewReplica reports whether an operator has attached a server to the master that was never part of the group.
func isNewReplica(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	return lineage.TargetsMaster(v.Master, i) && !v.Master.IsMember(in.Addr) && !v.Master.Guessed &&
		!mayRepoint(v, in, i)
}

// replacesCopy reports whether offsets prove that the instance kept, with the INFO k, has every write of the
// instance in, with the INFO i. With cross-zone-failover manual, no copy replaces another, because each site must
// be able to take over on its own. Neither does an instance in maintenance mode, which may soon be restarted.
func replacesCopy(
	v observed.View,
	kept raftfsm.Instance,
	k *detector.Info,
	in raftfsm.Instance,
	i *detector.Info,
) bool {
	switch {
	case v.Master.Options.CrossZoneFailover == raftfsm.CrossZoneManual, kept.Maintenance != nil, !k.HasData():
		return false
	case i.Writable: // Its offset does not show the writes of its own clients.
		return false
	case k.History().SameHistory(i.History()) && min(k.Offset, i.Offset) > 1:
		return k.Offset >= i.Offset
	}
	return lineage.Compare(v, kept, k).Contains(lineage.Compare(v, in, i))
}

// quarantineEndReason reports whether, and why, a quarantine no longer protects anything. Only
// proof ends it: the instance is empty or has resynced, or offsets show that the master or a file has
// all of its writes. The caller checks that the readings are fresh.
func quarantineEndReason(v observed.View, in raftfsm.Instance, i *detector.Info) (raftfsm.QuarantineEnd, bool) {
	master, _ := v.Info(v.Master.Address)
	switch {
	case i.Keys == 0 && !i.HasData():
		return raftfsm.EndDataGone, true
	case master == nil || master.Role != raftfsm.RoleMaster || master.Loading:
		return 0, false
	case i.History().SameHistory(master.History()) && master.ReplID == v.MasterRecord().ReplID:
		// It has resynced, even if it was isolated just afterwards. The record rules out an INFO of the master's
		// previous process.
		return raftfsm.EndDataGone, true
	case lineage.IsSavedInFile(v, in, i):
		return raftfsm.EndWritesSaved, true
	}
	// This end grants no waiver, so the instance would be quarantined again unless the decision agrees.
	return raftfsm.EndMasterHasData, continuesAfter(master, i) &&
		discard.Decide(lineage.EvidenceForResync(v, in, i)) != discard.None
}
