package fence

import (
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// MinimumSuspended reports whether a newly promoted master accepts writes without replicas, although the
// operator's own min-replicas-to-write requires some. It uses no memory, so a new leader gets the same answer.
func MinimumSuspended(v observed.View) bool {
	master, _ := v.Info(v.Master.Address)
	return master != nil && master.Role == raftfsm.RoleMaster && isBelowMinimum(v.Master, master) &&
		awaitsFirstReplica(v) && !lineage.WasRestarted(v)
}

// RejectsWrites reports whether a master has fewer replicas in sync than its min-replicas-to-write. INFO shows only
// whether that setting is 0, so a higher number is known only if the fence has set it.
func RejectsWrites(m *raftfsm.Master, master *detector.Info) bool {
	required := 1
	if m.Fence != nil {
		required = max(required, len(m.Fence.Replicas))
	}
	return master.LimitsWrites && master.GoodReplicas < required
}

// MayRejectWrites reports whether a master is missing a replica, and has a min-replicas-to-write of unknown size.
func MayRejectWrites(m *raftfsm.Master, master *detector.Info) bool {
	return master.LimitsWrites && m.Fence == nil && master.GoodReplicas < len(m.Replicas())
}

// isBelowMinimum reports whether the master requires no replica, although the operator's own settings do.
func isBelowMinimum(m *raftfsm.Master, master *detector.Info) bool {
	return m.OwnMinimum(m.Address) > 0 && !master.LimitsWrites
}

// awaitsFirstReplica reports whether a master with the option fence has neither a fence nor a replica in sync.
// Replicas that cannot be promoted and those in maintenance mode count too.
func awaitsFirstReplica(v observed.View) bool {
	m := v.Master
	if !m.Options.Fence || m.Fence != nil {
		return false
	}
	master, _ := v.Info(m.Address)
	return master == nil || master.Role != raftfsm.RoleMaster ||
		!slices.ContainsFunc(m.Replicas(), func(in raftfsm.Instance) bool { return isInSync(v, master, in, normalLag) })
}

// rememberPromotion returns the next value of [observed.Fence.PromotedRunID].
func rememberPromotion(v observed.View) string {
	switch {
	case !awaitsFirstReplica(v):
		return ""
	case v.MasterChanged() && !v.Memory.Master.Addr.IsZero() && hasRecordedLimits(v, v.Master.Address):
		// The master that was found for an unverified group is not new, and has no record yet.
		return v.MasterRecord().RunID
	}
	return v.Memory.Fence.PromotedRunID
}

// needsMinimumSaved reports whether the step that restores the operator's minimum must also save it, because
// another client may have sent CONFIG REWRITE while it was suspended. A failover's own save is enough if it is
// still to come.
func needsMinimumSaved(v observed.View, master *detector.Info) bool {
	m := v.Master
	savePending := m.Failover != nil && v.Memory.Follow.SavedEpoch != m.Failover.Epoch
	return m.Epoch > 0 && isBelowMinimum(m, master) && !savePending
}
