package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// OtherMasters returns the instances, other than the committed master, whose last INFO shows the
// master role, even if that INFO is stale. Down, quarantined and foreign instances are left out.
func OtherMasters(v observed.View) []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Replicas() {
		if i, _ := v.Info(in.Addr); i != nil && i.Role == raftfsm.RoleMaster && !IsForeign(v, in, i) {
			out = append(out, in.Addr)
		}
	}
	return out
}

// PromotedSuccessor returns the only other master of the group, if a fresh INFO shows that it was
// promoted from this group since the last switch.
func PromotedSuccessor(v observed.View) (raftfsm.Addr, bool) {
	masters := OtherMasters(v)
	if len(masters) != 1 || !IsPromoted(v, masters[0]) || isFormerMaster(v, masters[0]) {
		return raftfsm.Addr{}, false
	}
	return masters[0], !WouldUndoRestore(v, masters[0])
}

// IsPromoted reports whether a fresh INFO shows that an instance is a master whose history branches
// off from the group's history.
func IsPromoted(v observed.View, a raftfsm.Addr) bool {
	i, fresh := v.Info(a)
	in, member := v.Master.Instance(a)
	if i == nil || !fresh || !member || i.Role != raftfsm.RoleMaster {
		return false
	}
	return PromotedFromGroup(v, in, i)
}

// PromotedFromGroup reports whether the history of an instance branches off from the group's
// history. It does not check the instance's role. The group's history is that of the committed
// master. If the committed master already replicates from the promoted instance, the group's
// history is the one that the committed master left.
func PromotedFromGroup(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	id, second := i.ReplID, i.ReplID2
	if !observed.IsKnownID(second) || id == second {
		return false
	}
	f, master := v.Master.Failover, v.MasterRecord()
	if second == in.ReplID && (observed.IsKnownID(in.KeptReplID) || f != nil && f.To == in.Addr) {
		// it was promoted after a restart had given it a history of its own, or it is the candidate
		return true
	}
	chosenBy := f
	if f == nil && v.MasterIsReplica() { // The master's return from a safe restart can abort a failover.
		chosenBy = LastAbortedFailover(v)
	}
	if chosenBy != nil && chosenBy.To == in.Addr && promotedAsChosen(chosenBy, i) {
		return true // the state does not record the history of an unconfirmed instance
	}
	masterJoinedIt := second == master.ReplID2 && id == master.ReplID
	fromOldMaster := f != nil && second == f.OldReplID
	return second == master.ReplID || masterJoinedIt || second == in.SyncedReplID || fromOldMaster
}

// promotedAsChosen reports whether the candidate of a failover was promoted in the process that was chosen,
// and has received no data since. Usually, its offset proves that. A replica without a history reports offset 1,
// but continues from 0 or, since Redis 8, from the offset of its AOF. If such a replica has no backlog, it has
// completed no sync. That does not rule out a failed full resync, which can leave it empty.
func promotedAsChosen(f *raftfsm.Failover, i *detector.Info) bool {
	sameOffset := max(candidateOffset(f), 1) == max(i.SecondOffset-1, 1)
	neverSynced := candidateOffset(f) <= 1 && i.BacklogFrom == 0
	return IsChosenProcess(f, i) && (sameOffset || neverSynced)
}

// IsChosenProcess reports whether an INFO comes from the process that a failover chose as its candidate.
func IsChosenProcess(f *raftfsm.Failover, i *detector.Info) bool {
	return slices.ContainsFunc(f.Candidates, func(c raftfsm.Candidate) bool {
		return c.Addr == f.To && c.RunID == i.RunID
	})
}

// isFormerMaster reports whether an instance is an old master that still has its history from
// before a failover replaced it. It may look like a successor, because it was once promoted from
// this group too. Adopting it would undo the failover and lose the writes made since.
func isFormerMaster(v observed.View, a raftfsm.Addr) bool {
	i, _ := v.Info(a)
	for _, f := range v.Failovers() {
		if !f.Switched || f.From != a || i == nil || !observed.IsKnownID(f.OldReplID) {
			continue
		}
		if f.OldReplID == i.ReplID || f.OldReplID == i.ReplID2 {
			return true
		}
	}
	return false
}

// LeftByFailover reports whether a second master is the result of this cluster's own failovers or restores.
// That is the case for an old master that has not rejoined the group, and for an abandoned
// candidate. The evidence is the instance's replication IDs, because the roles in the state are
// transient.
func LeftByFailover(v observed.View, a raftfsm.Addr) bool {
	in, _ := v.Master.Instance(a)
	i, _ := v.Info(a)
	return ReplacedAsMaster(v, a) || isAbandonedCandidate(v, a) || HasReplacedData(v, in, i)
}

// ReplacedAsMaster reports whether a failover replaced an instance as the master, and the instance
// has received no later data: it was never in sync with a later master, and was not promoted from a
// later master's history. The instance may be a replica by now. The result is false if it is down
// or has not been read.
func ReplacedAsMaster(v observed.View, a raftfsm.Addr) bool {
	i, _ := v.Info(a)
	in, _ := v.Master.Instance(a)
	later := []string{v.MasterRecord().ReplID}
	for _, f := range v.Failovers() {
		if !f.Switched || f.From != a {
			later = append(later, f.OldReplID)
			continue
		}
		// A later master reports the instance's own history again if it restarts from a file that it saved as a replica.
		later = slices.DeleteFunc(later, func(id string) bool { return id == f.OldReplID })
		return i != nil && (in.Role == raftfsm.RoleMaster && isStillMaster(f, i) ||
			!slices.ContainsFunc(later, func(id string) bool {
				return observed.IsKnownID(id) && (in.SyncedReplID == id || i.History().Continues(id))
			}))
	}
	return false
}

// StartedAsReplicaOfReplaced reports whether the instance in, with the INFO i, has just started, and is about to resync
// from source, an old master that was replaced before the instance last had the group's data. That happens if
// configuration files still have the roles from before a failover.
func StartedAsReplicaOfReplaced(v observed.View, in raftfsm.Instance, i *detector.Info, source raftfsm.Addr) bool {
	s, _ := v.Info(source)
	neverConnected := !i.MasterLinkUp && i.MasterLinkDown < 0
	if !neverConnected || !ReplacedAsMaster(v, source) || s.Role != raftfsm.RoleMaster {
		return false
	}
	history := i.ReplID
	if i.HasNoPosition() {
		history = in.SyncedReplID
	}
	hasLaterData := in.Addr == v.Master.Address || branches(v.Master.Lineage).beganAfter(source, history)
	return hasLaterData && !s.History().HasAllOf(i.History())
}

// isStillMaster reports whether the old master of a failover is still a master with the data that it had
// then, perhaps after a restart from its RDB file. [ReplacedAsMaster] needs this if the failover went back to an
// earlier master that was never demoted, because the histories alone are then ambiguous.
func isStillMaster(f *raftfsm.Failover, old *detector.Info) bool {
	sameHistory := old.History().Continues(f.OldReplID)
	sameLossyProcess := f.LostRunID != "" && old.RunID == f.LostRunID && !observed.IsKnownID(old.ReplID2)
	return old.Role == raftfsm.RoleMaster && (sameHistory || sameLossyProcess)
}

// isAbandonedCandidate reports whether an instance was promoted by a failover that never switched
// to it, and is safe to demote. It considers the last failover, and the earlier ones back to the
// previous switch.
//
// Clients were never sent to such a candidate. If the candidate has accepted writes anyway, the
// result is false, because a demotion would lose them. The result is also false if the master came
// back without data that the candidate has, or if a later failover chose a master with less data.
func isAbandonedCandidate(v observed.View, a raftfsm.Addr) bool {
	i, _ := v.Info(a)
	failovers := v.Failovers()
	if i == nil || len(failovers) == 0 {
		return false
	}
	master, _ := v.Info(v.Master.Address)
	last := true // f is the last failover, or part of its chain of replacements
	for n, f := range failovers {
		if n > 0 && f.Switched {
			return false
		}
		last = last && (n == 0 || failovers[n-1].Replaces == f.Epoch)
		if !f.Switched && f.To == a {
			if f.LostRunID != "" && EmptyWhileOthersHaveKeys(v, a, i) {
				// it has resynced from the master that lost its data, so it has nothing to lose
				return true
			}
			unwritten := i.Offset < i.SecondOffset
			if promotedFromLaterMaster(f, i, master) {
				return unwritten
			}
			promotedByFailover := i.History().PromotedFrom(f.OldReplID) && i.SecondOffset > candidateOffset(f)
			return promotedByFailover && unwritten &&
				!hasWhatMasterLost(i, master, f.OldReplID) && (last || hasAllUpToBranch(master, i))
		}
	}
	return false
}

// promotedFromLaterMaster reports whether the candidate of f was promoted from the master's current
// history, and that history differs from the old master's in f. That happens if the promotion is delayed
// until the candidate has received that history, for example through the old master. The master then has
// all the data that the candidate had at its promotion.
func promotedFromLaterMaster(f *raftfsm.Failover, candidate, master *detector.Info) bool {
	return master != nil && master.Role == raftfsm.RoleMaster && master.ReplID != f.OldReplID &&
		candidate.History().PromotedFrom(master.ReplID)
}

// hasAllUpToBranch reports whether the master has all the data that another instance had when a
// promotion or a restart began that instance's current history. That is also the case if the master was
// promoted from that history.
func hasAllUpToBranch(master, other *detector.Info) bool {
	if master == nil {
		return false
	}
	branch := detector.History{ReplID: other.ReplID2, Offset: other.SecondOffset - 1}
	return master.History().HasAllOf(branch) || master.History().PromotedFrom(other.ReplID)
}

// candidateOffset returns the offset at which the candidate of a failover was chosen, or -1 if it
// is unknown.
func candidateOffset(f *raftfsm.Failover) int64 { return chosenCandidate(f).Offset }

// chosenCandidate returns the measurements of a failover's candidate. They are -1 if the failover has recorded none.
func chosenCandidate(f *raftfsm.Failover) raftfsm.Candidate {
	for _, c := range f.Candidates {
		if c.Addr == f.To {
			return c
		}
	}
	return raftfsm.Candidate{Offset: -1, AgeMs: -1, BehindBytes: -1, BehindMs: -1}
}

// HasAllData reports whether the committed master, which has become a disconnected replica, still
// has the group's data and at least as much of it as every other instance. A responding instance
// without a fresh INFO makes the result false. An instance that does not respond is judged by its
// last INFO, if any.
func HasAllData(v observed.View, master *detector.Info) bool {
	resyncing := master.SyncInProgress || master.Loading || master.AsyncLoading
	if master.MasterLinkUp || resyncing || !observed.IsKnownID(master.ReplID) {
		return false
	}
	own := master.History()
	if own.ReplID != v.MasterRecord().ReplID || master.Keys == 0 && v.NoWritesSinceStart(v.Master.Address, master) {
		return false
	}
	for _, in := range v.Replicas() {
		if !v.Responds(in.Addr) {
			if wasLastSeenAhead(v, in, master) {
				return false
			}
			continue
		}
		i, fresh := v.Info(in.Addr)
		neverConnected := i != nil && !i.MasterLinkUp && i.MasterLinkDown < 0
		emptySinceStart := neverConnected && i.Keys == 0 && v.NoWritesSinceStart(in.Addr, i)
		if IsForeign(v, in, i) || emptySinceStart || HasReplacedData(v, in, i) {
			continue
		}
		if i == nil || !fresh || !own.HasAllOf(i.History()) && !hasEarlierHistory(v, in, i, master) {
			return false
		}
		if i.HasNoPosition() && own.SameHistory(i.History()) && i.Keys > 0 && ReplacedAsMaster(v, in.Addr) {
			return false // It has lost its offset in an interrupted resync, but it wrote that whole history.
		}
	}
	return true
}

// hasEarlierHistory reports whether the data of the committed master, which has become a replica, belongs to a later
// history than that of an instance with the INFO i. After a restart, only the lineage shows that, because an RDB file
// has a single replication ID.
func hasEarlierHistory(v observed.View, in raftfsm.Instance, i, master *detector.Info) bool {
	promoted := AfterPromotion(v, v.Master.Address, raftfsm.Dropped{})
	c, l := Compare(promoted, in, i), masterBranches(promoted)
	placed := !master.HasNoPosition() && (c.precision == exact || c.precision == lastRead) && c.own != announcedWrites
	n := l.departure(c.base.ReplID)
	return placed && n >= 0 && n < len(l)-1 && (c.wasReplaced() || c.outcome == included)
}

// wasLastSeenAhead reports whether the last INFO of an unresponsive instance shows writes that the committed master,
// which has become a replica, no longer has.
func wasLastSeenAhead(v observed.View, in raftfsm.Instance, master *detector.Info) bool {
	o, _ := v.Observe(in.Addr)
	switch {
	case o.Info == nil, HasReplacedData(v, in, o.Info):
		return false
	case o.Info.History().SameHistory(master.History()):
		return o.Info.Offset > master.Offset
	}
	c := Compare(AfterPromotion(v, v.Master.Address, raftfsm.Dropped{}), in, o.Info)
	return c.position(o.Info) == discard.Ahead && c.successor.RunID == master.RunID && !c.wasReplaced()
}

// OnlyOtherMasterWithData returns the only other member that reports the master role and has keys.
// It returns false if there is no such member, or if that member has a stale INFO, is in
// maintenance mode or is considered down by a quorum. Masters that are empty since their restart
// are ignored.
func OnlyOtherMasterWithData(v observed.View) (raftfsm.Addr, bool) {
	masters := slices.DeleteFunc(OtherMasters(v), func(a raftfsm.Addr) bool {
		i, fresh := v.Info(a)
		return fresh && i.Keys == 0 && !i.Loading && v.NoWritesSinceStart(a, i)
	})
	if len(masters) != 1 || v.DownByQuorum(masters[0]) || v.Master.InMaintenance(masters[0]) ||
		!v.Master.IsMember(masters[0]) {
		return raftfsm.Addr{}, false
	}
	i, fresh := v.Info(masters[0])
	return masters[0], fresh && i.Keys > 0
}

// IsOtherMaster reports whether an instance reports the master role although it is not the
// committed master. Unlike [OtherMasters], it does not exclude quarantined or foreign instances.
func IsOtherMaster(v observed.View, a raftfsm.Addr) bool {
	i, _ := v.Info(a)
	return a != v.Master.Address && i != nil && i.Role == raftfsm.RoleMaster
}

// LastAbortedFailover returns the group's last failover if it tried to replace the committed master
// and ended without a switch. It returns nil otherwise, and while a failover is open.
func LastAbortedFailover(v observed.View) *raftfsm.Failover {
	m := v.Master
	if m.Failover != nil || len(m.History) == 0 {
		return nil
	}
	f := m.History[len(m.History)-1]
	if f.Switched || f.From != m.Address {
		return nil
	}
	return f
}

// SteppedDownInAbortedFailover reports whether the committed master is a replica only because it
// stepped down for the candidate of the last failover, which was aborted by a leader that did not
// finish the rollback. The master still has its data, so it can be promoted immediately.
func SteppedDownInAbortedFailover(v observed.View, master *detector.Info) bool {
	f := LastAbortedFailover(v)
	if f == nil {
		return false
	}
	at, err := master.MasterAddr()
	targetsCandidate := err == nil && at == f.To
	parked := master.ReplicatesFromUnusedAddr() && !RestartedAsReplica(v.MasterRecord(), master)
	keptItsData := observed.IsKnownID(f.OldReplID) && master.ReplID == f.OldReplID && master.Offset >= f.OldOffset
	return (parked || targetsCandidate) && keptItsData && !master.SyncInProgress && !master.Loading
}

// RestartedAsReplica reports whether a master with the given record has got the replica role in i through a restart. It
// then has the data of a file, or none.
func RestartedAsReplica(record raftfsm.Instance, i *detector.Info) bool {
	return i.RunID != record.RunID || record.RoleBefore == raftfsm.RoleMaster
}

// HasHandedOver reports whether the replica at a stepped down in the last switch, and has exactly the data
// that its successor was promoted with. It is then as good as any replica that has not been repointed yet.
func HasHandedOver(v observed.View, a raftfsm.Addr, i *detector.Info) bool {
	master := v.MasterRecord()
	if i.Role != raftfsm.RoleReplica || i.SyncInProgress || i.Loading ||
		i.ReplID != master.ReplID2 || i.Offset != master.SecondOffset-1 {
		return false
	}
	for _, f := range v.Failovers() {
		if f.Switched {
			return f.From == a && f.To == master.Addr && (f.HandedOver() || f.Kind == raftfsm.KindPlanned)
		}
	}
	return false
}
