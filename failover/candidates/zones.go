package candidates

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// zoneRank orders the zones of replicas. A lower value is preferred.
type zoneRank int

const (
	homeZone zoneRank = iota
	masterZone
	otherZone // includes an unknown zone
	drainedZone
)

func zoneRankOf(v observed.View, zone string) zoneRank {
	switch {
	case v.State.ZoneDrain(zone) != nil:
		return drainedZone
	case raftfsm.SameZone(zone, v.Master.Options.HomeZone):
		return homeZone
	case raftfsm.SameZone(zone, v.Master.Zone()):
		return masterZone
	}
	return otherZone
}

// zoneReason explains why the zone of best is preferred to that of c.
func zoneReason(best, c contender) string {
	switch {
	case c.zone == drainedZone:
		return "its zone is drained"
	case best.zone == homeZone:
		return fmt.Sprintf("it is not in the home zone, but %s is", best.Addr)
	}
	return fmt.Sprintf("it is not in the master's zone, but %s is", best.Addr)
}

// rankPreferredZonesAsMembers lets a switchover move the master to a preferred zone, although
// cross-zone-failover manual keeps the replicas there out of the in-sync set. Unless the master's zone
// is drained, the preferred zone must have enough eligible replicas to form a new set.
func rankPreferredZonesAsMembers(v observed.View, eligible []contender) {
	m := v.Master
	if m.Sync == nil {
		return
	}
	isEligible := func(in raftfsm.Instance) bool {
		return slices.ContainsFunc(eligible, func(c contender) bool { return c.Addr == in.Addr })
	}
	current := zoneRankOf(v, m.Zone())
	for i, c := range eligible {
		canFormSet := PossibleMembers(m, c.Addr, isEligible) >= MembersWantedInZone(m.Options)
		if m.NeedsManualFailover(c.Addr) && c.zone < current && (canFormSet || current == drainedZone) {
			eligible[i].ranksAsMember = true
		}
	}
}

// predictedToLoseNothing reports whether v is a prediction for a group with zones, and the replica at a
// keeps up with the master. While the master takes writes, the offsets of such replicas show only which was
// read last. They are equal once the master has failed.
func predictedToLoseNothing(v observed.View, a raftfsm.Addr) bool {
	master, _ := v.Observe(v.Master.Address)
	o, _ := v.Observe(a)
	if !v.Predicted || !usesZones(v.Master) || master.Info == nil || !o.Info.MasterLinkUp ||
		!o.Info.History().SameHistory(master.Info.History()) {
		return false
	}
	line, listed := observed.ReplicaLine(master.Info, a)
	acknowledges := listed && line.Lag <= time.Second && o.Info.MasterLastIO <= time.Second
	return o.Info.Offset >= master.Info.Offset || acknowledges && !IsLagging(v, o)
}

// usesZones reports whether a replica of m can be preferred for its zone.
func usesZones(m *raftfsm.Master) bool { return m.Zone() != "" || m.Options.HomeZone != "" }

// checkZone returns the rejection code and the explanation if cross-zone-failover manual forbids an
// automatic failover to a replica. The code is "" if it does not.
func checkZone(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	const manual = ", and cross-zone-failover is manual"
	switch m := v.Master; {
	case m.Options.CrossZoneFailover != raftfsm.CrossZoneManual:
		return "", ""
	case m.Zone() == "":
		return RejectZone, "the master's zone is unknown" + manual
	case in.Zone == "":
		return RejectZone, "its zone is unknown" + manual
	case in.Zone != m.Zone():
		return RejectZone, "it is in zone " + in.Zone + manual
	}
	for _, remote := range v.Replicas() {
		if v.Master.NeedsManualFailover(remote.Addr) && promotionLosesDataOf(v, in, o, remote) {
			return RejectBehindRemote,
				fmt.Sprintf("it has significantly less data than %s, which is in another zone%s", remote.Addr, manual)
		}
	}
	return "", ""
}

// promotionLosesDataOf reports whether, after a promotion of the replica in with the observation o, the replica
// other would have data that must be kept, and would have been the better choice.
func promotionLosesDataOf(v observed.View, in raftfsm.Instance, o *detector.Observation, other raftfsm.Instance) bool {
	seen, _ := v.Observe(other.Addr) // Its data still exists while it is unreachable.
	masterServes := v.Predicted || !v.Master.IsODown() && v.RespondedRecently(v.Master.Address)
	stillReplicating := masterServes && o.Info.MasterLinkUp && !IsLagging(v, o)
	if seen.Info == nil || stillReplicating || lineage.IsIntactMember(v, in.Addr, o.Info) ||
		lineage.Classify(v, other, seen.Info).Relation > lineage.Classify(v, in, o.Info).Relation {
		return false
	}
	// The mere possibility of unobserved writes is worth a quarantine, but not an outage.
	dropped := observedDroppedWrites(v, in.Addr)
	missingOnBoth, _ := MissingWrites(v, other.Addr)
	dropped.Period = max(dropped.Period-missingOnBoth, 0)
	e := lineage.EvidenceOf(lineage.AfterPromotion(v, in.Addr, dropped), other, seen.Info)
	e.MasterEmpty = false // A queue is often empty. Its last few keys are worth a quarantine, but not an outage.
	return discard.Decide(e) == discard.None
}

// SelectRemote chooses among the replicas that cross-zone-failover manual leaves to an operator.
func SelectRemote(v observed.View) Selection {
	return SelectWith(v, raftfsm.Addr{},
		func(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
			if !v.Master.NeedsManualFailover(in.Addr) {
				return RejectZone, "it is in the master's zone"
			}
			return checkReplica(v, in, o)
		})
}
