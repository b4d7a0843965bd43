package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// With cross-zone-failover manual, a failed master may wait a long time for an operator, while the
// only copies of its data are in other zones. If it restarted empty meanwhile, those replicas could
// resync before any node noticed. The leader therefore detaches them, even in maintenance mode. They
// keep their offsets, and [topology.MaintainIsolation] takes over from there.

// detachRemoteReplica returns the step that detaches a replica in another zone from a master that is
// down, or nil if none needs that. Call it only if no replica can be promoted automatically. A replica
// that was detached without a record, as v0.14.0 did, gets its record here too.
func detachRemoteReplica(v observed.View) steps.Step {
	m := v.Master
	for _, in := range v.Replicas() {
		if !m.NeedsManualFailover(in.Addr) || v.Memory.Follow.InBackoff(in.Addr, v.Now) {
			continue
		}
		record := !in.Detached
		i, fresh := v.Info(in.Addr)
		isolated := fresh && i.ReplicatesFromUnusedAddr() && i.Keys > 0 && m.IsMember(in.Addr)
		if isolated && record || topology.AwaitsFailedMaster(v, in.Addr) {
			return steps.Isolate{Instance: in.Addr, Detach: record}
		}
	}
	return nil
}

// crossZoneBlocker describes a group in which only cross-zone-failover manual prevents a failover, and returns
// the best replica that an operator could promote. The address is zero if that is not the situation, or if the
// master serves and the replicas in its zone need repair.
func crossZoneBlocker(v observed.View) (Blocker, raftfsm.Addr) {
	m := v.Master
	if m.Options.CrossZoneFailover != raftfsm.CrossZoneManual {
		return Blocker{}, raftfsm.Addr{}
	}
	sel, manual := candidates.Select(v, raftfsm.Addr{}), candidates.SelectRemote(v)
	why := "cross-zone-failover is manual, and no replica in the master's zone can be promoted"
	const unknownZone = "the master's zone is unknown, and cross-zone-failover is manual"
	if m.Zone() == "" {
		why = unknownZone
	}
	for _, c := range sel.Candidates {
		if c.Rejection != candidates.RejectBehindRemote {
			continue
		}
		why = fmt.Sprintf("%s is not promoted, because %s", c.Addr, c.Detail)
		if !manual.OK { // The better copy is unreachable or has priority 0.
			manual = candidates.SelectManual(v, raftfsm.Addr{})
		}
	}
	isLocal := func(in raftfsm.Instance) bool { return !m.NeedsManualFailover(in.Addr) }
	switch {
	case sel.OK || !manual.OK:
	case m.IsODown() || v.MasterIsReplica():
		return Blocker{
			BlockCrossZone,
			fmt.Sprintf("%s; promoting %s would lose %s", why, manual.Best, describeLoss(v, manual.Best)),
		}, manual.Best
	case m.Zone() == "":
		return Blocker{BlockNoReplica, unknownZone}, manual.Best
	case !slices.ContainsFunc(m.Replicas(), isLocal):
		return Blocker{BlockNoReplica, "the master has no replica in its zone, and cross-zone-failover is manual"},
			manual.Best
	}
	return Blocker{}, raftfsm.Addr{}
}

// describeLoss describes the writes that a replica is missing, as far as this node knows. A partitioned master
// may have accepted any amount since it was last read.
func describeLoss(v observed.View, replica raftfsm.Addr) string {
	master, _ := v.Observe(v.Master.Address)
	later := "any unreplicated writes since " + master.InfoAt.UTC().Format("15:04:05 UTC")
	switch missing, known := candidates.MissingWrites(v, replica); {
	case !known:
		return "an unknown amount of unreplicated writes"
	case missing == 0:
		return later
	default:
		return fmt.Sprintf("about %v of earlier writes, and %s", max(missing.Round(time.Second), time.Second), later)
	}
}
