package topology

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// A full resync cannot be undone, and the choice of a master can be wrong. So an instance with
// significant data that the master never had is quarantined instead of resynced: it replicates from
// [raftfsm.QuarantineAddr] until an operator decides.

// significantDrop is the period of dropped writes beyond which a copy of them is kept, whatever the
// key counts are.
const significantDrop = 10 * time.Second

// QuarantineEnabled reports whether instances of the group may be quarantined.
func QuarantineEnabled(v observed.View) bool {
	return v.Master.Options.Quarantine && v.State.FeatureLevel() >= raftfsm.QuarantineLevel
}

// NextQuarantine returns a Repoint, which the executor turns into a quarantine, for the first
// instance that needs one and satisfies among. It returns a Measure first if an INFO is stale. It
// returns nil if no instance qualifies, quarantine is disabled, the group is suspended or the
// master is not serving.
//
// It does not wait until the cluster is about to repoint the instance, because a replica of a
// restarted master resyncs automatically. For the same reason, such a replica is quarantined even while
// the master is in doubt.
func NextQuarantine(v observed.View, among func(raftfsm.Addr) bool) steps.Step {
	m := v.Master
	master, masterFresh := v.Info(m.Address)
	if !QuarantineEnabled(v) || IsSuspended(m) || !isServing(master) {
		return nil
	}
	inDoubt := v.MasterInDoubt()
	for _, in := range v.Replicas() {
		i, fresh := v.Info(in.Addr)
		if i == nil || !among(in.Addr) {
			continue
		}
		if inDoubt && !lineage.TargetsMaster(m, i) || v.Memory.Follow.InBackoff(in.Addr, v.Now) {
			continue
		}
		q := EvidenceToQuarantine(v, in.Addr, i, master)
		switch {
		case q == nil:
		case fresh && masterFresh:
			return steps.Repoint{
				Actions: []steps.Follow{{Addr: in.Addr, Demote: i.Role == raftfsm.RoleMaster, Reason: q.Reason()}},
			}
		case v.RespondedRecently(in.Addr) && v.RespondedRecently(m.Address):
			return steps.Measure{
				Instances: []raftfsm.Addr{in.Addr, m.Address},
				Reason:    "an instance may have data that the master never had",
				For:       lineage.ReplyTimeout, Urgent: true,
			}
		}
	}
	return nil
}

// EvidenceToQuarantine returns the evidence for quarantining an instance now, or nil if it needs no
// quarantine. Of several copies of one diverged history, only the most complete one is quarantined.
// With cross-zone-failover manual, every copy in another zone is.
func EvidenceToQuarantine(v observed.View, a raftfsm.Addr, i, master *detector.Info) *raftfsm.Quarantine {
	in, member := v.Master.Instance(a)
	if !member || !hasUnprotectedData(v, in, i, master) {
		return nil
	}
	if v.Master.NeedsManualFailover(a) {
		return significantData(v, in, i, master)
	}
	own := copyOf(v, in, i)
	for _, other := range v.Replicas() {
		o, fresh := v.Info(other.Addr)
		if other.Addr == a || !fresh || v.Memory.Follow.InBackoff(other.Addr, v.Now) ||
			significantData(v, other, o, master) == nil {
			continue
		}
		if its := copyOf(v, other, o); its.contains(own) && (!own.contains(its) || other.Addr.Compare(a) < 0) {
			return nil
		}
	}
	return significantData(v, in, i, master)
}

// hasUnprotectedData reports whether an instance has significant data that neither the master nor a
// quarantined instance has. Such an instance must not be resynced. The result is false if
// quarantine is disabled.
func hasUnprotectedData(v observed.View, in raftfsm.Instance, i, master *detector.Info) bool {
	if significantData(v, in, i, master) == nil {
		return false
	}
	return v.Master.NeedsManualFailover(in.Addr) ||
		!slices.ContainsFunc(v.Master.Instances, func(kept raftfsm.Instance) bool {
			o, fresh := v.Info(kept.Addr)
			return kept.Quarantine != nil && fresh && !o.Loading && copyOf(v, kept, o).contains(copyOf(v, in, i))
		})
}

// significantData returns why the data of an instance is worth keeping, or nil if a resync may
// discard the data or quarantine is disabled.
func significantData(v observed.View, in raftfsm.Instance, i, master *detector.Info) *raftfsm.Quarantine {
	if !QuarantineEnabled(v) || !isAtRisk(v, in, i, master) {
		return nil
	}
	c := lineage.Compare(v, in, i)
	q := &raftfsm.Quarantine{Keys: i.Keys, MasterKeys: c.Baseline.Total}
	switch {
	case c.OnlyBehind():
		return nil
	case wouldEmpty(v, i, master) && i.Dataset().Unexpired(c.Baseline) > 0 && !operatorChoseEmptyMaster(v, master):
		q.Cause, q.MasterKeys = raftfsm.QuarantineEmptyMaster, 0
	case in.Waiver == raftfsm.WaiverMasterChosen:
		return nil
	case i.Dataset().HasSignificantlyMore(c.Baseline):
		q.Cause = raftfsm.QuarantineMoreKeys
	case hasDroppedWrites(c, i):
		q.Cause, q.Dropped = raftfsm.QuarantineDroppedWrites, c.Departure.Dropped.Period
	case (i.Priority == 0 || v.Master.NeedsManualFailover(in.Addr)) &&
		slices.Contains(lineage.FindRestartLoss(v).Holders, in.Addr):
		q.Cause = raftfsm.QuarantineMasterRestarted
	case v.Master.Guessed && in.SyncedReplID == "":
		q.Cause = raftfsm.QuarantineGuessedMaster
	default:
		return nil
	}
	return q
}

// hasDroppedWrites reports whether an instance has writes from a significant period that a failover
// dropped. If the leader did not see how long the promoted replica had been disconnected, as after
// a power failure, the period counts as significant once offsets or keys show that the instance is
// ahead. Keys show nothing for a replica whose position is unknown: it may have missed deletions.
func hasDroppedWrites(c lineage.Comparison, i *detector.Info) bool {
	switch dropped := c.Departure.Dropped; {
	case !c.Ahead:
		return false
	case dropped.Known:
		return dropped.Period > significantDrop
	}
	return c.Departure.Failover &&
		(c.Exact || c.Base.Offset >= 0 && i.Dataset().Unexpired(c.Baseline) > c.Baseline.Total)
}

// isAtRisk reports whether an instance of the group has keys, and is going to resync from the
// master. A copy of a live master outside the group is not at risk, because that master has the
// data.
func isAtRisk(v observed.View, in raftfsm.Instance, i, master *detector.Info) bool {
	switch {
	case i.Keys <= 0 || i.Loading || i.History().SameHistory(master.History()):
		return false
	case in.Quarantine != nil || in.Waiver == raftfsm.WaiverDiscarded:
		return false
	case IgnoredForMaintenance(in, i) && !v.Master.NeedsManualFailover(in.Addr):
		return false
	case lineage.TargetsMaster(v.Master, i):
		// If it is connected, it has resynced already, or has not noticed yet that the master
		// restarted.
		return !i.MasterLinkUp && (v.Master.IsMember(in.Addr) || v.Master.Guessed || mayRepoint(v, in, i))
	}
	_, outside := lineage.OutsideMaster(v, in.Addr, i)
	return mayRepoint(v, in, i) && !(outside && i.MasterLinkUp)
}

// dataCopy is the data of one instance, for the choice of the most complete copy.
type dataCopy struct {
	lineage.Comparison
	info *detector.Info
	// guessed is set if only key counts are known of the group's data.
	guessed bool
}

func copyOf(v observed.View, in raftfsm.Instance, i *detector.Info) dataCopy {
	return dataCopy{Comparison: lineage.Compare(v, in, i), info: i, guessed: v.Master.Guessed && in.SyncedReplID == ""}
}

// contains reports whether c is a copy of the same diverged history as d, and at least as complete.
func (c dataCopy) contains(d dataCopy) bool {
	switch {
	case c.info.Keys <= 0:
		return false
	case c.info.History().SameHistory(d.info.History()) && min(c.info.Offset, d.info.Offset) > 1:
		return c.info.Offset >= d.info.Offset
	case c.guessed && d.guessed:
		return c.info.Keys >= d.info.Keys
	case d.OwnWrites || c.Base.ReplID == "" || c.Base.ReplID != d.Base.ReplID:
		return false
	case c.Exact && d.Exact:
		return c.Base.Offset >= d.Base.Offset
	}
	return c.info.Keys >= d.info.Keys &&
		(c.LaterWrites || c.Base.Offset >= d.Base.Offset || d.Base.Offset == raftfsm.EndOfHistory)
}

// quarantineEndReason reports whether, and why, a quarantine no longer protects anything. Only
// proof ends it: the instance is empty or has resynced, or offsets show that the master has all of
// its writes.
func quarantineEndReason(v observed.View, in raftfsm.Instance, i *detector.Info) (raftfsm.QuarantineEnd, bool) {
	master, fresh := v.Info(v.Master.Address)
	switch {
	case i.Keys == 0:
		return raftfsm.EndDataGone, true
	case !fresh || master.Role != raftfsm.RoleMaster || master.Loading:
		return 0, false
	case Follows(v, in.Addr, i, master):
		return raftfsm.EndDataGone, true
	}
	return raftfsm.EndMasterHasData, continuesAfter(master, i)
}
