package failover

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// adoptableSuccessor returns the instance that is already promoted, if it may become the master without an operator.
// It does not check maintenance mode, which does not prevent the adoption of a manual promotion.
func adoptableSuccessor(v observed.View) (raftfsm.Addr, bool) {
	successor, ok := eligibleSuccessor(v)
	return successor, ok && !mayHaveOnlyLeftoverFile(v, successor)
}

// eligibleSuccessor is [adoptableSuccessor] regardless of the age of the instance's data.
func eligibleSuccessor(v observed.View) (raftfsm.Addr, bool) {
	successor, ok := lineage.PromotedSuccessor(v)
	return successor, ok && !v.DownByQuorum(successor) &&
		lineage.SyncAllowsAdoption(v, successor) && !isUnadoptableAfterRestart(v, successor)
}

func mayHaveOnlyLeftoverFile(v observed.View, a raftfsm.Addr) bool {
	return candidates.HasOnlyLeftoverFile(v, a) || candidates.MayHaveOnlyLeftoverFile(v, a)
}

// adoptionNeedsOperator reports whether cross-zone-failover, replica-priority or a data restore forbids adopting the
// instance at a unless an operator has promoted it.
func adoptionNeedsOperator(v observed.View, a raftfsm.Addr) bool {
	in, _ := v.Master.Instance(a)
	i, _ := v.Info(a)
	return v.Master.NeedsManualFailover(a) || candidates.PriorityOf(in, i) == 0 || lineage.WouldUndoRestore(v, a)
}

// isUnadoptableAfterRestart reports whether an instance that only an operator may promote has the
// master role because of a restart.
func isUnadoptableAfterRestart(v observed.View, a raftfsm.Addr) bool {
	in, _ := v.Master.Instance(a)
	i, _ := v.Info(a)
	return adoptionNeedsOperator(v, a) && candidates.IsMasterByRestart(in, i)
}

// adoptAbortedCandidate returns the step that adopts the candidate of a failover that was aborted during this outage,
// if its promotion took effect after all, and the best remaining replica lags too far for an immediate failover. The
// candidate must not have restarted, and must have all data of that replica. Otherwise the result is nil.
func adoptAbortedCandidate(v observed.View, sel candidates.Selection) steps.Step {
	m := v.Master
	f := m.LatestFailover()
	abortedInThisOutage := f != nil && wasAborted(v, f.Epoch) && f.ODownAtMs == m.ODownAtMs
	if !abortedInThisOutage || m.Hold != nil || candidates.PlanAwait(v, sel.Best) == nil {
		return nil
	}
	if successor, ok := adoptableSuccessor(v); !ok || successor != f.To || m.InMaintenance(successor) {
		return nil
	}
	promoted, _ := m.Instance(f.To)
	promotedInfo, _ := v.Info(f.To)
	best, _ := m.Instance(sel.Best)
	bestInfo, _ := v.Info(sel.Best)
	sameProcess := lineage.IsChosenProcess(f, promotedInfo)
	if !sameProcess || describeMissingData(v, promoted, promotedInfo, best, bestInfo) != "" {
		return nil
	}
	return steps.Adopt{
		Address: f.To,
		Reason:  fmt.Sprintf("an aborted failover already promoted it, and %s is missing too many writes", sel.Best),
	}
}

// adoptExternalPromotion handles a master that is down and has already been replaced by an
// operator, or by the Sentinels that managed the group until now. Clients already write to the
// promoted instance, and a second promotion would lose those writes, so the step adopts it. If
// another member has data that the promoted instance never had, the step holds the group instead.
// The result is nil if there was no such promotion.
func adoptExternalPromotion(v observed.View) steps.Step {
	successor, ok := eligibleSuccessor(v)
	if !ok || lineage.LeftByFailover(v, successor) || !isUsedAsMaster(v, successor) {
		return nil
	}
	i, _ := v.Info(successor)
	in, _ := v.Master.Instance(successor)
	for _, other := range v.Replicas() {
		o, fresh := v.Info(other.Addr)
		if o == nil || !fresh || other.Addr == successor || o.ReplID == i.ReplID {
			continue
		}
		if missing := describeMissingData(v, in, i, other, o); missing != "" {
			return steps.Hold{Reason: fmt.Sprintf("replica %s was promoted while %s was down, but %s has %s",
				successor, v.Master.Address, other.Addr, missing)}
		}
	}
	// Such an instance still causes the hold above, because its replicas would otherwise resync from it.
	if mayHaveOnlyLeftoverFile(v, successor) {
		return nil
	}
	return steps.Adopt{
		Address: successor,
		Reason:  fmt.Sprintf("it was already promoted from a replica to master, and %s is down", v.Master.Address),
	}
}

// isUsedAsMaster reports whether a promoted instance has accepted writes, or another member
// replicates from it. A replica that was merely restarted as a master also looks promoted, but
// meets neither condition. Its offset rises nevertheless if keys expire.
func isUsedAsMaster(v observed.View, successor raftfsm.Addr) bool {
	i, _ := v.Info(successor)
	if i == nil {
		return false
	}
	unwritten := i.Untouched && !i.AOF // The rewrite of an AOF hides earlier writes.
	if i.Offset >= i.SecondOffset && !unwritten {
		return true
	}
	for _, other := range v.Replicas() {
		o, fresh := v.Info(other.Addr)
		if o == nil || !fresh || other.Addr == successor || o.Role != raftfsm.RoleReplica {
			continue
		}
		at, err := o.MasterAddr()
		if err == nil && at == successor || o.MasterLinkUp && o.ReplID == i.ReplID {
			return true
		}
	}
	return false
}

// describeMissingData describes the data that the member other (with INFO o) has and the promoted
// successor (with INFO i) never had. It returns "" if there is none. Data that cannot be compared
// counts as missing. If both instances have a history that the master has lost, their offsets are
// compared in that history.
func describeMissingData(
	v observed.View,
	successor raftfsm.Instance,
	i *detector.Info,
	other raftfsm.Instance,
	o *detector.Info,
) string {
	own, its := lineage.Classify(v, successor, i), lineage.Classify(v, other, o)
	otherOffset, promotedOffset := its.Shared, own.Shared
	switch {
	case its.Relation == lineage.None:
		return ""
	case its.Relation == lineage.Orphaned && own.Relation == lineage.Orphaned && o.ReplID == i.ReplID2:
		otherOffset, promotedOffset = o.Offset, i.SecondOffset-1
	case its.Relation == lineage.Orphaned || own.Relation == lineage.Orphaned || own.Relation == lineage.None:
		return "data that cannot be compared with the promoted instance's data"
	}
	if otherOffset <= promotedOffset {
		return ""
	}
	return fmt.Sprintf("%d bytes of writes that the promoted instance never received", otherOffset-promotedOffset)
}
