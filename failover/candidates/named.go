package candidates

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// SelectNamed is [Select] for a forced failover, in which the operator names the replica and
// accepts the loss. It rejects the replica only if the promotion is impossible or would lose
// everything. Any other objection appears as a warning in the candidate's Detail.
func SelectNamed(v observed.View, to raftfsm.Addr) Selection {
	return SelectWith(v, to, checkNamed)
}

// checkNamed returns the rejection code and the explanation if a forced failover cannot promote a
// replica. It replaces [checkReplica] in [SelectNamed]. A replica that is down, in maintenance mode
// or without a fresh INFO is still rejected. A detail without a code is a warning.
func checkNamed(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	if code, detail = checkReachable(v, in, o); code != "" {
		return code, detail
	}
	return checkNamedData(v, in, o.Info)
}

// checkNamedData is the part of [checkNamed] that examines the replica's INFO. It returns a
// rejection code only if the replica does not belong to the group, is loading or resyncing, did not
// complete its last resync, or is empty while others have keys. A quarantine or any other objection
// of [checkInfo] is a warning: a detail without a code.
func checkNamedData(v observed.View, in raftfsm.Instance, i *detector.Info) (code, detail string) {
	objection, detail := checkInfo(v, in, i)
	// Clients may have deleted the keys that the master has loaded from an old file.
	replacesOldFile := objection == "" && v.MasterIsReplica()
	if in.Quarantine != nil {
		detail = "it is quarantined, and promoting it replaces the data of all other instances"
	}
	linkBroke := i.Role == raftfsm.RoleReplica && !i.MasterLinkUp && i.MasterLinkDown >= 0
	switch {
	case !lineage.BelongsToGroup(v, in, i) && !(i.Keys > 0 && lineage.TargetsMaster(v.Master, i)):
		return RejectHistory, "the master lists it as a replica, but it has never been seen with the master's data"
	case i.Loading || i.AsyncLoading:
		return RejectLoading, "it is loading its data"
	case i.SyncInProgress:
		return RejectSyncing, "a full resync is replacing its data"
	case lineage.EmptyWhileOthersHaveKeys(v, in.Addr, i) && !replacesOldFile:
		return RejectNeverSynced, "it is empty, but other instances have data"
	case linkBroke && i.HasNoPosition() && lineage.MasterOffset(v, i) > 1:
		return RejectNeverSynced, "its last full resync did not complete"
	}
	return "", detail
}

// IsForcedToNamed reports whether f is a forced failover to a replica that the operator named.
func IsForcedToNamed(f *raftfsm.Failover) bool {
	return f.Kind == raftfsm.KindForced && HasNamedCandidate(f)
}

// HasNamedCandidate reports whether f is a manual failover or switchover that has no alternative to
// its candidate: every other replica was rejected because the operator did not ask for it. With
// only one replica, it is true even if the operator named none.
func HasNamedCandidate(f *raftfsm.Failover) bool {
	for _, c := range f.Candidates {
		if c.Addr != f.To && c.Rejection != RejectNotAsked {
			return false
		}
	}
	return f.Kind != raftfsm.KindAutomatic
}

// Reselect repeats the selection for an open failover, with the checks that apply to its kind. The
// result may prefer another replica to f.To. A switchover gets the checks of [SelectManual], not
// [CheckPlanned].
func Reselect(v observed.View, f *raftfsm.Failover) Selection {
	switch {
	case IsForcedToNamed(f):
		return SelectNamed(v, f.To)
	case f.Kind != raftfsm.KindAutomatic:
		return SelectManual(v, raftfsm.Addr{})
	}
	return Select(v, raftfsm.Addr{})
}
