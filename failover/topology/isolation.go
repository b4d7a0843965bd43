package topology

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// An isolated instance replicates from [raftfsm.QuarantineAddr], so that no resync replaces its data.
// It is either quarantined, until an operator decides, or detached, until the group has a master again.
// Both are committed before the REPLICAOF.

// MaintainIsolation returns the step that an isolated instance needs: another REPLICAOF if a restart
// or an operator has reconfigured it, or the end of its isolation if there is nothing left to protect.
// It returns nil if no isolated instance needs anything.
func MaintainIsolation(v observed.View) steps.Step {
	m := v.Master
	master, masterFresh := v.Info(m.Address)
	masterServes := masterFresh && isServing(master) && !v.MasterInDoubt()
	var reattach []steps.Follow
	for _, in := range m.Instances {
		i, fresh := v.Info(in.Addr)
		if i == nil || i.Loading || v.Memory.Follow.InBackoff(in.Addr, v.Now) {
			continue
		}
		switch end := endQuarantine(v, in); {
		case end != nil && steps.OnlyWaits(end): // see [RecheckQuarantines]
		case end != nil:
			return end
		case keysHaveExpired(v, in):
			return steps.EndQuarantine{Instance: in.Addr, Reason: raftfsm.EndKeysExpired}
		case in.Isolated() && NeedsIsolation(v, in.Addr):
			// Attempts during an outage would only lengthen the backoff, and so delay the command after a restart.
			if lineage.ExpectsReply(v, in.Addr) {
				return steps.Isolate{Instance: in.Addr}
			}
		case !masterServes:
		case in.Detached && fresh && !i.ReplicatesFromUnusedAddr():
			return steps.EndDetachment{Instance: in.Addr}
		default:
			if reason := ReattachReason(v, in.Addr, i, master); reason != "" {
				reattach = append(reattach, steps.Follow{Addr: in.Addr, Reason: reason})
			}
		}
	}
	if len(reattach) == 0 {
		return nil
	}
	return steps.Repoint{Actions: reattach}
}

// RecheckQuarantines returns the step that requests the readings which the end of a quarantine needs, or nil. That is
// not part of [MaintainIsolation], because late readings would then block all later rules.
func RecheckQuarantines(v observed.View) steps.Step {
	for _, in := range v.Master.Instances {
		if step := endQuarantine(v, in); step != nil && steps.OnlyWaits(step) {
			return step
		}
	}
	return nil
}

// endQuarantine returns the step that ends a quarantine which protects nothing, or nil. It requests the readings that
// this needs, because the routine ones of two instances may never be fresh at the same time.
func endQuarantine(v observed.View, in raftfsm.Instance) steps.Step {
	if in.Quarantine == nil || IsSuspended(v.Master) {
		return nil
	}
	i, fresh := v.Info(in.Addr)
	if i == nil || i.Loading {
		return nil
	}
	_, masterFresh := v.Info(v.Master.Address)
	reason, ends := quarantineEndReason(v, in, i)
	switch {
	case !ends:
	case fresh && (masterFresh || !i.HasData()):
		return steps.EndQuarantine{Instance: in.Addr, Reason: reason}
	case v.ExpectsInfo(in.Addr) && v.ExpectsInfo(v.Master.Address):
		return steps.Measure{
			Instances: []raftfsm.Addr{in.Addr, v.Master.Address},
			Reason:    "a quarantine may no longer be needed", For: v.ProbePeriod(),
		}
	}
	return nil
}

// NeedsIsolation reports whether the instance at a is quarantined, detached or the master of an undecided group,
// and must be sent the REPLICAOF now. The step calls it immediately before it sends the command.
func NeedsIsolation(v observed.View, a raftfsm.Addr) bool {
	if _, isDuplicate := v.DuplicateOf(a); isDuplicate {
		return false
	}
	if losesDataWhileUndecided(v, a) {
		return a == v.Master.Address || v.Master.Isolated(a)
	}
	if !v.Master.Quarantined(a) {
		return v.Master.Detached(a) && AwaitsFailedMaster(v, a)
	}
	i, _ := v.Info(a)
	return i != nil && !i.Loading && !i.ReplicatesFromUnusedAddr() && !IsSuspended(v.Master)
}

// AwaitsFailedMaster reports whether the replica at a has data, and would resync from the failed master
// as soon as that master restarted. It is false for a replica that still receives writes, and while the
// group is paused or held.
func AwaitsFailedMaster(v observed.View, a raftfsm.Addr) bool {
	m := v.Master
	i, _ := v.Info(a)
	if !m.IsODown() || m.PausedOrHeld() || !v.HasRecentInfo(a) {
		return false
	}
	return isLinkBroken(i) && i.Role == raftfsm.RoleReplica && i.HasData() && !i.Loading && !i.SyncInProgress &&
		m.IsMember(a) && lineage.NamesMaster(v, i)
}

// isLinkBroken reports whether a replica's link is down, or has carried nothing for too long.
func isLinkBroken(i *detector.Info) bool { return !i.MasterLinkUp || i.IsLinkSilent() }

// ReattachReason returns why the isolated instance at a may replicate from the master again without
// waiting for [Reconcile], or "" if it may not. During a failover, the result is always "".
//
// A detached replica returns once the master has all of its data. The cluster itself detached it, so a
// pause or maintenance mode does not delay that. The same applies to a member of
// a restarted master's in-sync set that is not quarantined, because reconciliation waits for that member.
// Maintenance mode does not delay the return from a quarantine either.
func ReattachReason(v observed.View, a raftfsm.Addr, i, master *detector.Info) string {
	m := v.Master
	if !i.ReplicatesFromUnusedAddr() || i.Loading || !isServing(master) || v.MasterInDoubt() ||
		m.Hold != nil || m.Restored || m.Unverified || m.Failover != nil {
		return ""
	}
	in, _ := m.Instance(a)
	awaited := in.Quarantine == nil && lineage.SyncMasterRestarted(v) && lineage.IsIntactMember(v, a, i)
	released := in.Maintenance != nil && in.Waiver == raftfsm.WaiverDiscarded
	switch {
	case !mayRepoint(v, in, i):
	case released && !IsSuspended(m):
		return "its quarantine has ended"
	case !awaited && !m.Detached(a):
	case i.History().SameHistory(master.History()) || continuesAfter(master, i):
		return "it was detached, and the master has all of its data"
	case awaited && in.Waiver == raftfsm.WaiverDiscarded && !IsSuspended(m):
		return "an operator has discarded its data"
	}
	return ""
}

// isServing reports whether the committed master, whose INFO may be nil, has the master role and is not loading.
func isServing(master *detector.Info) bool {
	return master != nil && master.Role == raftfsm.RoleMaster && !master.Loading
}

// continuesAfter reports whether offsets prove that the master began its replication history, in a
// promotion or from an RDB file, with all of the data of the instance with the INFO i.
func continuesAfter(master, i *detector.Info) bool {
	return i.Offset > 1 && master.History().PromotedFrom(i.ReplID) && master.History().HasAllOf(i.History())
}
