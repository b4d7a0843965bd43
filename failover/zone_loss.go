package failover

import (
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// BlockZoneUnknown means that the loss of a zone cannot be predicted, because the master has no zone.
const BlockZoneUnknown = "zone_unknown"

// ZoneLoss describes a group after all nodes and instances in a zone have failed.
type ZoneLoss struct {
	// Promoted is the replica that would replace the master. It is zero if there would be no failover.
	Promoted raftfsm.Addr
	// Quorum describes the voters that would be left.
	Quorum QuorumCheck
	// Blockers explain why the group would have no master that accepts writes. If there are none, it
	// survives.
	Blockers []Blocker
	// MayRejectWrites is true if the group survives only if its min-replicas-to-write, whose value is
	// unknown, is low enough for the replicas that would be left.
	MayRejectWrites bool
}

// WithoutZone predicts the loss of a zone. It applies the same rules as [Explain] to a view in which the
// zone's nodes and instances are down.
func WithoutZone(v observed.View, zone string) ZoneLoss {
	m := v.Master
	v.Reachable = NodesOutside(v.State, v.Reachable, zone)
	for _, in := range m.Replicas() {
		if in.Zone == zone {
			v = withInstanceDown(v, in.Addr)
		}
	}
	loss, master := ZoneLoss{Quorum: quorumCheckOf(v, m.Options.Quorum)}, m.Address
	switch {
	case m.Zone() == "":
		loss.Blockers = []Blocker{{BlockZoneUnknown, fmt.Sprintf("the zone of master %s is unknown", m.Address)}}
		return loss
	case m.Zone() == zone || m.IsODown() || v.MasterIsReplica():
		if loss.Promoted, loss.Blockers = predictSuccessor(v, zone); len(loss.Blockers) > 0 {
			return loss
		}
		master = loss.Promoted
	}
	if why := writeObstacle(v, master, zone, loss.Quorum.MajorityOK); why != "" {
		loss.Blockers = []Blocker{{BlockWritesRefused, why}}
		return loss
	}
	losesInstance := slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool { return in.Zone == zone })
	loss.MayRejectWrites = losesInstance && hasUnknownWriteLimit(v, master)
	return loss
}

// hasUnknownWriteLimit reports whether an instance has a min-replicas-to-write that the fence has not
// recorded. INFO shows only that the setting is not 0.
func hasUnknownWriteLimit(v observed.View, a raftfsm.Addr) bool {
	_, recorded := v.Master.OriginalLimits(a)
	i, _ := v.Info(a)
	return !recorded && i != nil && i.LimitsWrites
}

// NodesOutside returns the Raft server IDs of the reachable nodes outside a zone, and never nil. If
// reachable is nil, as on a follower, all nodes are assumed to be reachable.
func NodesOutside(st *raftfsm.State, reachable []string, zone string) []string {
	left := []string{}
	for _, s := range st.Servers() {
		if st.NodeZone(s.ID) != zone && (reachable == nil || slices.Contains(reachable, s.ID)) {
			left = append(left, s.ID)
		}
	}
	return left
}

// predictSuccessor returns the instance that would replace the master if it failed now, or the blockers.
func predictSuccessor(v observed.View, zone string) (raftfsm.Addr, []Blocker) {
	if !slices.ContainsFunc(v.Master.Replicas(), func(in raftfsm.Instance) bool { return in.Zone != zone }) {
		return raftfsm.Addr{}, append(groupBlockers(v), Blocker{BlockNoReplica, "no replica is outside zone " + zone})
	}
	if b, remote := crossZoneBlocker(viewWithMasterDown(v)); !remote.IsZero() {
		return raftfsm.Addr{}, append(groupBlockers(v), b)
	}
	e := Explain(v)
	// That the replicas in the lost zone are down needs no mention.
	blockers := slices.DeleteFunc(e.Failover, func(b Blocker) bool { return b.Code == BlockReplicaDown })
	if len(blockers) > 0 {
		return raftfsm.Addr{}, blockers
	}
	if adopt, is := predict(v).(steps.Adopt); is {
		return adopt.Address, nil
	}
	return e.Choice.Best, nil
}

// writeObstacle returns why the instance that is the master after the loss of a zone would not
// acknowledge writes, or "" if it would.
func writeObstacle(v observed.View, master raftfsm.Addr, zone string, majority bool) string {
	m := v.Master
	var replicas, members uint32
	for _, in := range v.Replicas() {
		_, inSet := m.Sync.Replica(in.Addr)
		switch {
		case in.Zone == zone && !majority && (inSet || m.Fence.Includes(in.Addr)):
			return fmt.Sprintf(
				"the master's writes depend on replica %s, and that cannot be changed without a Raft majority",
				in.Addr,
			)
		case in.Addr == master || !v.Responds(in.Addr):
		case inSet:
			replicas, members = replicas+1, members+1
		default:
			replicas++
		}
	}
	minimum := m.OwnMinimum(master)
	if hasUnknownWriteLimit(v, master) {
		minimum = 1 // the lowest possible value
	}
	switch {
	case m.Options.SyncReplication == raftfsm.SyncStrict && members == 0:
		return fmt.Sprintf(
			"%s would have no member in its in-sync set, so sync-replication strict would stop all replies",
			master,
		)
	case replicas < minimum && !(m.Options.Fence && master != m.Address && replicas == 0):
		// The fence lets a new master accept writes until its first replica connects.
		return fmt.Sprintf("%s would have %s, fewer than its min-replicas-to-write", master,
			text.Count(int(replicas), "replica"))
	}
	return ""
}
