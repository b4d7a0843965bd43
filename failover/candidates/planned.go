package candidates

import (
	"cmp"
	"fmt"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxSwitchoverLag is the highest replication lag, in bytes, that the candidate of a switchover may
// have. The candidate must catch up while writes are paused, and 64 MiB take half a second at 1
// Gbit/s.
const maxSwitchoverLag = 64 << 20

// CheckPlanned returns the rejection code and the explanation if a replica cannot be promoted in a
// switchover. The code is "" if it can. In addition to the checks of every failover, the replica
// must be connected to the master, have little lag, be close enough for [MaxPause], and be able to keep a
// member of its in-sync set in strict mode.
func CheckPlanned(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	code, detail = checkHandover(v, in, o)
	if why := noMemberReason(v, in.Addr); why != "" && code == "" {
		return RejectNoMember, why
	}
	return code, detail
}

// CheckHarmless is [CheckPlanned] for a switchover that no operator watches, such as a failback. It also
// rejects a replica that has [Harms].
func CheckHarmless(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	if code, detail = CheckPlanned(v, in, o); code != "" {
		return code, detail
	}
	if harms := Harms(v, in.Addr); len(harms) > 0 {
		return RejectHarmful, DescribeHarms(harms)
	}
	return "", detail
}

// checkPlannedForced is [CheckPlanned] for a forced switchover. If the replica could keep no member of
// its in-sync set, that is only a warning: a detail without a code.
func checkPlannedForced(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	if code, detail = checkHandover(v, in, o); code != "" {
		return code, detail
	}
	return "", noMemberReason(v, in.Addr)
}

// checkHandover is the part of [CheckPlanned] that an operator cannot override.
func checkHandover(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	if code, detail = checkReplica(v, in, o); code != "" {
		return code, detail
	}
	master, _ := v.Observe(v.Master.Address)
	if o.CannotSave() {
		return RejectDown, detector.ReplyMisconf.Fault()
	}
	if !o.Info.MasterLinkUp {
		return RejectLink, "its link to the master is down"
	}
	if master.Info == nil {
		return "", "" // the master is then reported as a blocker
	}
	if !o.Info.History().SameHistory(master.Info.History()) {
		return RejectHistory, fmt.Sprintf("its replication ID is %s, but the master's is %s",
			observed.ShortID(o.Info.ReplID), observed.ShortID(master.Info.ReplID))
	}
	if line, listed := observed.ReplicaLine(master.Info, in.Addr); listed && line.State != observed.Online {
		return RejectOffline, fmt.Sprintf("the master reports its state as %s", line.State)
	}
	if behind := behindBytes(v, in, o); behind > maxSwitchoverLag {
		return RejectLag,
			fmt.Sprintf("its replication lag is %d bytes; the limit is %d", behind, int64(maxSwitchoverLag))
	}
	if why := RouteOf(v.Master, master, o).TooFarReason(); why != "" {
		return RejectTooFar, why
	}
	return "", ""
}

// SavingReason describes the background save that could stall the replica at a, or returns "" if there is none.
func SavingReason(v observed.View, a raftfsm.Addr) string {
	switch i, _ := v.Info(a); {
	case i == nil:
	case i.Saving:
		return "it is saving an RDB file, which could stall it"
	case i.Rewriting:
		return "it is rewriting its AOF, which could stall it"
	}
	return ""
}

// CaughtUp reports whether the candidate has every byte that the old master has. This proves that
// nothing is lost only after the old master has become a replica and accepts no more writes.
func CaughtUp(old, candidate *detector.Info) bool {
	return observed.IsKnownID(old.ReplID) && candidate.ReplID == old.ReplID && old.Offset >= 0 &&
		candidate.Offset >= old.Offset
}

// Stage is the progress of a handover, according to the current INFO of both instances.
type Stage int

// The stages of a handover.
const (
	// StageBegin means that the old master still has the master role.
	StageBegin Stage = iota
	// StageDemoted means that the old master has stepped down, so neither instance is a master.
	StageDemoted
	// StageDiverged means that the candidate is no longer a replica with the old master's history.
	StageDiverged
)

// StageOf returns the stage of a handover whose candidate is not promoted yet. It also returns why
// the handover cannot continue, or "" if it can.
func StageOf(v observed.View, f *raftfsm.Failover, old, candidate *detector.Info) (Stage, string) {
	switch {
	case candidate.Role != raftfsm.RoleReplica:
		return StageDiverged,
			fmt.Sprintf("candidate %s reports that it is a master but is not a promoted replica of this group", f.To)
	case old.ReplID != candidate.ReplID || !observed.IsKnownID(old.ReplID):
		return StageDiverged, fmt.Sprintf("candidate %s has replication ID %s, but the master has %s", f.To,
			observed.ShortID(candidate.ReplID), observed.ShortID(old.ReplID))
	case old.Role == raftfsm.RoleReplica:
		return StageDemoted, ""
	}
	if _, why := CheckPromotable(v, f.To, candidate); why != "" {
		return StageBegin, fmt.Sprintf("candidate %s is not eligible for promotion: %s", f.To, why)
	}
	if !candidate.MasterLinkUp {
		return StageBegin, fmt.Sprintf("candidate %s is disconnected from the master", f.To)
	}
	return StageBegin, ""
}

// CheckPromotable returns why the instance at address a cannot be promoted according to the INFO i,
// or "" if it can. It does not check maintenance mode, quarantine, down votes or the fence. The
// result already is true if the instance has already been promoted from this group.
func CheckPromotable(v observed.View, a raftfsm.Addr, i *detector.Info) (already bool, why string) {
	in, member := v.Master.Instance(a)
	if !member {
		return false, "it does not belong to this group"
	}
	if lineage.SyncCandidateLostData(v, i) {
		return false, cmp.Or(unsuitableReason(v, a, i),
			"it has restarted or resynced, so it may be missing acknowledged writes")
	}
	if i.Role == raftfsm.RoleMaster && lineage.PromotedFromGroup(v, in, i) {
		return true, ""
	}
	if f := v.Master.Failover; f != nil && f.To == a && IsForcedToNamed(f) {
		code, why := checkNamedData(v, in, i)
		if code == "" {
			why = ""
		}
		return false, why
	}
	_, why = checkInfo(v, in, i)
	if f := v.Master.Failover; why == "" && f != nil && f.Kind == raftfsm.KindAutomatic {
		why = syncObstacle(v, a, i)
	}
	return false, why
}
