package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// With cross-zone-failover manual, a failed master may wait a long time for an operator, while the
// only copies of its data are in other zones. If it restarted empty meanwhile, those replicas could
// resync before any node noticed. The leader therefore detaches them. They keep their offsets, and
// are repointed or quarantined like any other instance once there is a master.

// deadLinkSilence is how long a replica must have received nothing before its link counts as broken,
// although it reports the link as up. An idle master sends a PING every 10 s.
const deadLinkSilence = 12 * time.Second

// detachRemoteReplica returns the step that detaches a replica in another zone from a master that is
// down, or nil if none needs that. Call it only if no replica can be promoted automatically.
func detachRemoteReplica(v observed.View) steps.Step {
	for _, in := range v.Replicas() {
		if MustDetach(v, in.Addr) && !v.Memory.Follow.InBackoff(in.Addr, v.Now) {
			return steps.Detach{Instance: in.Addr}
		}
	}
	return nil
}

// MustDetach reports whether the instance at a is a replica in another zone that would resync from the
// failed master as soon as that master restarted. A replica that still receives writes stays attached.
func MustDetach(v observed.View, a raftfsm.Addr) bool {
	m := v.Master
	i, fresh := v.Info(a)
	if !m.IsODown() || !m.NeedsManualFailover(a) || m.PausedOrHeld() || m.InMaintenance(a) || !fresh {
		return false
	}
	disconnected := !i.MasterLinkUp || i.MasterLastIO > deadLinkSilence
	return disconnected && i.Role == raftfsm.RoleReplica && i.Keys > 0 && !i.Loading && !i.SyncInProgress &&
		m.IsMember(a) && lineage.NamesMaster(v, i)
}

// crossZoneBlocker describes a group without a candidate in which an operator could promote a replica
// in another zone, and returns that replica. The address is zero if that is not the situation, or if
// the master serves and the replicas in its zone need repair.
func crossZoneBlocker(v observed.View) (Blocker, raftfsm.Addr) {
	m := v.Master
	if m.Options.CrossZoneFailover != raftfsm.CrossZoneManual {
		return Blocker{}, raftfsm.Addr{}
	}
	sel, remote := candidates.Select(v, raftfsm.Addr{}), candidates.SelectRemote(v)
	isLocal := func(in raftfsm.Instance) bool { return !m.NeedsManualFailover(in.Addr) }
	switch {
	case sel.OK || !remote.OK:
	case m.IsODown() || v.MasterIsReplica():
		why := "no replica in the master's zone can be promoted"
		for _, c := range sel.Candidates {
			if c.Rejection == candidates.RejectBehindRemote {
				why = fmt.Sprintf("%s in the master's zone has significantly less data", c.Addr)
			}
		}
		return Blocker{BlockCrossZone, fmt.Sprintf("cross-zone-failover is manual, and %s; promoting %s would lose %s",
			why, remote.Best, describeLoss(v, remote))}, remote.Best
	case !slices.ContainsFunc(m.Replicas(), isLocal):
		return Blocker{BlockNoReplica, "the master has no replica in its zone, and cross-zone-failover is manual"},
			remote.Best
	}
	return Blocker{}, raftfsm.Addr{}
}

// describeLoss describes the writes that the selected replica is missing, as far as this node knows.
func describeLoss(v observed.View, sel candidates.Selection) string {
	switch missing, known := candidates.MissingWrites(v, sel.Best); {
	case !known:
		return "an unknown amount of unreplicated writes"
	case missing == 0:
		return "any unreplicated writes (none are known)"
	case lossOf(sel).Bytes > 0:
		return fmt.Sprintf("about the last %v of writes (at least %d bytes)", max(missing.Round(time.Second), time.Second),
			lossOf(sel).Bytes)
	default:
		return fmt.Sprintf("about the last %v of writes", max(missing.Round(time.Second), time.Second))
	}
}

// isRemoteRestartedAsMaster reports whether an instance that only an operator may promote has the
// master role because of a restart.
func isRemoteRestartedAsMaster(v observed.View, a raftfsm.Addr) bool {
	in, _ := v.Master.Instance(a)
	i, _ := v.Info(a)
	return v.Master.NeedsManualFailover(a) && (in.RoleBefore == raftfsm.RoleReplica || i != nil && i.Restarted(in.RunID))
}
