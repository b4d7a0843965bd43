package lineage

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// OtherMasters returns the members other than the committed one that say they are masters.
func OtherMasters(v observed.View) []raftfsm.Addr {
	var out []raftfsm.Addr
	for _, in := range v.Replicas() {
		if i, _ := v.Info(in.Addr); i != nil && i.Role == raftfsm.RoleMaster && !IsForeign(v, in, i) {
			out = append(out, in.Addr)
		}
	}
	return out
}

// PromotedSuccessor returns the one other member that is a master, by a fresh reading, and was promoted from this group since the last switch.
func PromotedSuccessor(v observed.View) (raftfsm.Addr, bool) {
	masters := OtherMasters(v)
	if len(masters) != 1 || !IsPromoted(v, masters[0]) || isFormerMaster(v, masters[0]) {
		return raftfsm.Addr{}, false
	}
	return masters[0], true
}

// IsPromoted reports whether an instance was seen to be a master that began its history where it left this group's.
func IsPromoted(v observed.View, a raftfsm.Addr) bool {
	i, fresh := v.Info(a)
	in, member := v.Master.Instance(a)
	if i == nil || !fresh || !member || i.Role != raftfsm.RoleMaster {
		return false
	}
	return PromotedFromGroup(v, in, i)
}

// PromotedFromGroup reports whether the history of an instance was begun where the group's was left. The group's is the committed master's, or, where
// that has come over to the new one already and gone on there, the one that it left itself.
func PromotedFromGroup(v observed.View, in raftfsm.Instance, i *detector.Info) bool {
	id, second := i.ReplID, i.ReplID2
	if !observed.IsKnownID(second) || id == second {
		return false
	}
	f, master := v.Master.Failover, v.MasterRecord()
	if second == in.ReplID && (observed.IsKnownID(in.KeptReplID) || f != nil && f.To == in.Addr) {
		return true // it was promoted after a restart, which had left it with a history that nobody else knows, or is the candidate
	}
	if f != nil && f.To == in.Addr && promotedAsChosen(f, i) {
		return true // the state may not have its history: that of an unconfirmed instance is not committed
	}
	return second == master.ReplID || second == master.ReplID2 && id == master.ReplID || second == in.SyncedReplID || (f != nil && second == f.OldReplID)
}

// promotedAsChosen reports whether the candidate of a failover left its history in the process, and at the offset, at which it was chosen. A replica without a
// history reports offset 1 in place of 0.
func promotedAsChosen(f *raftfsm.Failover, i *detector.Info) bool {
	return slices.ContainsFunc(f.Candidates, func(c raftfsm.Candidate) bool {
		return c.Addr == f.To && c.RunID == i.RunID && max(c.Offset, 1) == max(i.SecondOffset-1, 1)
	})
}

// isFormerMaster reports whether an instance is an old master as it was before a failover took the mastership from it: it too was
// promoted from this group, once. To adopt it would undo that failover, and lose what was written since.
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

// LeftByFailover reports whether it is this cluster's own doing that an instance is a master beside the committed one: it is the old
// master of a failover and was not brought back since, or a candidate that the last failover abandoned. What it says of
// its histories is the proof: the roles that the state knows come and go.
func LeftByFailover(v observed.View, a raftfsm.Addr) bool {
	return ReplacedAsMaster(v, a) || isAbandonedCandidate(v, a)
}

// ReplacedAsMaster reports whether an instance lost the mastership in a failover and has had no data since of what came after it: it
// was in sync with none of the later masters, and was not promoted out of their histories.
func ReplacedAsMaster(v observed.View, a raftfsm.Addr) bool {
	i, _ := v.Info(a)
	in, _ := v.Master.Instance(a)
	later := []string{v.MasterRecord().ReplID}
	for _, f := range v.Failovers() {
		if !f.Switched || f.From != a {
			later = append(later, f.OldReplID)
			continue
		}
		return i != nil && (in.Role == raftfsm.RoleMaster && isStillMaster(f, i) || !slices.ContainsFunc(later, func(id string) bool {
			return observed.IsKnownID(id) && (in.SyncedReplID == id || i.History().Continues(id))
		}))
	}
	return false
}

// isStillMaster reports whether the old master of a failover has been a master ever since. Its histories alone do not tell where the failover went back to
// its own predecessor, which had never been demoted.
func isStillMaster(f *raftfsm.Failover, old *detector.Info) bool {
	return old.Role == raftfsm.RoleMaster && (observed.IsKnownID(f.OldReplID) && old.ReplID == f.OldReplID || f.LostRunID != "" && old.RunID == f.LostRunID && !observed.IsKnownID(old.ReplID2))
}

// isAbandonedCandidate reports whether an instance is a candidate that was promoted and given up, by the last failover or by one since the switch before that.
// Nobody was ever sent to it: one that holds what was written since is somebody else's doing, and would lose it. Nor is it abandoned where the master came back without
// the data that it has, or where a later failover has chosen a master with less.
func isAbandonedCandidate(v observed.View, a raftfsm.Addr) bool {
	i, _ := v.Info(a)
	failovers := v.Failovers()
	if i == nil || len(failovers) == 0 {
		return false
	}
	master, _ := v.Info(v.Master.Address)
	last := true // f is the last failover, or was replaced by that
	for n, f := range failovers {
		if n > 0 && f.Switched {
			return false
		}
		last = last && (n == 0 || failovers[n-1].Replaces == f.Epoch)
		if !f.Switched && f.To == a {
			if f.LostRunID != "" && EmptyWhileOthersHaveKeys(v, a, i) {
				return true // it has copied the loss that it was to make good, and has nothing to lose
			}
			return i.History().PromotedFrom(f.OldReplID) && i.SecondOffset > candidateOffset(f) && i.Offset < i.SecondOffset &&
				!hasWhatMasterLost(i, master, f.OldReplID) && (last || hasAllUpToBranch(master, i))
		}
	}
	return false
}

// hasAllUpToBranch reports whether the master has all that another instance had when its present history began, by a promotion or a restart.
func hasAllUpToBranch(master, other *detector.Info) bool {
	return master != nil && master.History().HasAllOf(detector.History{ReplID: other.ReplID2, Offset: other.SecondOffset - 1})
}

// candidateOffset returns the offset at which the candidate of a failover was chosen; -1 for unknown.
func candidateOffset(f *raftfsm.Failover) int64 {
	for _, c := range f.Candidates {
		if c.Addr == f.To {
			return c.Offset
		}
	}
	return -1
}

// HasAllData reports whether the committed master, though a replica, holds data of the group and no less of it than any sibling.
func HasAllData(v observed.View, master *detector.Info) bool {
	if master.MasterLinkUp || master.SyncInProgress || master.Loading || master.AsyncLoading || !observed.IsKnownID(master.ReplID) {
		return false
	}
	own := master.History()
	if own.ReplID != v.MasterRecord().ReplID || master.Keys == 0 && v.NoWritesSinceStart(v.Master.Address, master) {
		return false
	}
	for _, in := range v.Replicas() {
		if o, _ := v.Observe(in.Addr); !v.Responds(in.Addr) {
			if o.Info != nil && o.Info.History().SameHistory(own) && o.Info.Offset > own.Offset {
				return false
			}
			continue
		}
		i, fresh := v.Info(in.Addr)
		if IsForeign(v, in, i) || i != nil && i.Keys == 0 && v.NoWritesSinceStart(in.Addr, i) && !i.MasterLinkUp && i.MasterLinkDown < 0 { // it has had nothing since its start
			continue
		}
		if i == nil || !fresh || !own.HasAllOf(i.History()) {
			return false
		}
	}
	return true
}

// OnlyOtherMasterWithData returns the one member beside the committed master that says it is a master, and has data; false where it must not be adopted. One that was
// restarted and has no key does not count.
func OnlyOtherMasterWithData(v observed.View) (raftfsm.Addr, bool) {
	masters := slices.DeleteFunc(OtherMasters(v), func(a raftfsm.Addr) bool {
		i, fresh := v.Info(a)
		return fresh && i.Keys == 0 && !i.Loading && v.NoWritesSinceStart(a, i)
	})
	if len(masters) != 1 || v.DownByQuorum(masters[0]) || v.Master.InMaintenance(masters[0]) || !v.Master.Belongs(masters[0]) {
		return raftfsm.Addr{}, false
	}
	i, fresh := v.Info(masters[0])
	return masters[0], fresh && i.Keys > 0
}

// IsOtherMaster reports whether an instance says that it is a master, and is not the committed one. It is demoted before anything else is asked of it.
func IsOtherMaster(v observed.View, a raftfsm.Addr) bool {
	i, _ := v.Info(a)
	return a != v.Master.Address && i != nil && i.Role == raftfsm.RoleMaster
}

// LastAbortedFailover returns the last failover of the group, where it was from the committed master and ended without a switch; else nil.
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

// SteppedDownInAbortedFailover reports whether the committed master is a replica because it gave way to the candidate of the last failover, which ended
// without a switch under a leader that did not come to the rest. There is nothing to wait for: it has what it had.
func SteppedDownInAbortedFailover(v observed.View, master *detector.Info) bool {
	f := LastAbortedFailover(v)
	if f == nil {
		return false
	}
	at, err := raftfsm.NewAddr(master.MasterHost, master.MasterPort)
	return err == nil && at == f.To &&
		observed.IsKnownID(f.OldReplID) && master.ReplID == f.OldReplID && master.Offset >= f.OldOffset && !master.SyncInProgress && !master.Loading
}
