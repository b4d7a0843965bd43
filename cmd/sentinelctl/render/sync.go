package render

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// FailoverLoss describes the writes that a failover lost. It returns "" if the record does not have
// that information. A node of the previous release sends only the size.
func FailoverLoss(f *sentinelv1.Failover) string {
	return cmp.Or(f.GetLossDescription(), Loss(f.GetLossKind(), f.GetLossBytes()))
}

// PredictedLoss describes the writes that a failover would lose now.
func PredictedLoss(e *sentinelv1.ExplainMasterResponse) string {
	switch {
	case e.GetSyncSet() == nil || e.GetWinner() == nil:
		return Loss(e.GetPredictedLossKind(), e.GetPredictedLossBytes())
	case Membership(e.GetSyncSet(), e.GetWinner()) == member:
		return text.NoAcknowledgedLoss
	}
	return text.LossOutsidePromise
}

const member = "member"

// Membership returns the state of the replica at a in an in-sync set: "member", "unsuitable", "joining"
// or "no".
func Membership(set *sentinelv1.SyncSet, a *sentinelv1.Address) string {
	switch r := syncReplicaAt(set, a); {
	case r == nil:
		return "no"
	case r.GetJoining():
		return "joining"
	case r.GetUnsuitable():
		return "unsuitable"
	}
	return member
}

// NeedsManualFailover reports whether cross-zone-failover manual keeps a replica from being promoted
// automatically, and so from joining the in-sync set.
func NeedsManualFailover(m *sentinelv1.Master, in *sentinelv1.Instance) bool {
	return m.GetOptions().GetCrossZoneFailover() == "manual" && (in.GetZone() == "" || in.GetZone() != m.GetZone())
}

// IsSyncMember reports whether the process that was last seen at a is a suitable member of the
// in-sync set of m.
func IsSyncMember(m *sentinelv1.Master, a *sentinelv1.Address) bool {
	r := syncReplicaAt(m.GetSyncSet(), a)
	return r != nil && !r.GetJoining() && !r.GetUnsuitable() && r.GetRunId() == InstanceAt(m, a).GetRunId()
}

// AwaitsMembership reports whether a promotable replica of m will become a suitable member of the in-sync set
// without an operator's help, and is not one yet.
func AwaitsMembership(m *sentinelv1.Master, in *sentinelv1.Instance) bool {
	u := raftfsm.Unsuitability{Code: in.GetUnsuitability().GetCode()}
	return m.GetSyncSet() != nil && !NeedsManualFailover(m, in) && !u.NeedsOperator() &&
		!IsSyncMember(m, in.GetAddress())
}

// syncReplicaAt returns the entry of the set for the replica at a, or nil.
func syncReplicaAt(set *sentinelv1.SyncSet, a *sentinelv1.Address) *sentinelv1.SyncReplica {
	for _, r := range set.GetReplicas() {
		if proto.Equal(r.GetAddress(), a) {
			return r
		}
	}
	return nil
}

// SyncSet lists the replicas of an in-sync set, and marks those that are joining or unsuitable.
func SyncSet(set *sentinelv1.SyncSet) string {
	var all []string
	for _, r := range set.GetReplicas() {
		all = append(all, client.HostPort(r.GetAddress())+" ("+Membership(set, r.GetAddress())+")")
	}
	if len(all) == 0 {
		return "empty"
	}
	return strings.Join(all, ", ")
}
