package candidates

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxSwitchoverLag is how many bytes the candidate of a switchover may be behind. What it lacks it must receive while writes
// are stopped or fewer: 64 MiB are half a second of a link of 1 Gbit/s.
const maxSwitchoverLag = 64 << 20

// CheckPlanned says why a replica cannot be promoted in a switchover; "" where it can: besides what is asked of every
// candidate it must follow the master at this moment, lack little, and not be in the midst of a save. That one comes last: it is
// the only one that goes by itself.
func CheckPlanned(v observed.View, in raftfsm.Instance, o detector.Observation) (code, detail string) {
	if code, detail = checkReplica(v, in, o); code != "" {
		return code, detail
	}
	master, _ := v.Observe(v.Master.Address)
	if !o.Info.MasterLinkUp {
		return RejectLink, "its link to the master is down"
	}
	if master.Info == nil {
		return "", "" // the master is a blocker then
	}
	if !o.Info.History().SameHistory(master.Info.History()) {
		return RejectHistory, fmt.Sprintf("its replication ID is %s, but the master's is %s", observed.ShortID(o.Info.ReplID), observed.ShortID(master.Info.ReplID))
	}
	if line, listed := observed.ReplicaLine(master.Info, in.Addr); listed && line.State != observed.Online {
		return RejectOffline, fmt.Sprintf("the master reports its state as %s", line.State)
	}
	if behind := behindBytes(v, in, o); behind > maxSwitchoverLag {
		return RejectLag, fmt.Sprintf("its replication lag is %d bytes; the limit is %d", behind, int64(maxSwitchoverLag))
	}
	if o.Info.Saving {
		return RejectSaving, "it is saving an RDB file, which could stall it; wait for the save to finish"
	}
	if o.Info.Rewriting {
		return RejectSaving, "it is rewriting its AOF, which could stall it; wait for the rewrite to finish"
	}
	return "", ""
}

// CaughtUp is the check that counts: the candidate has every byte that the old master has. It proves something only once the old
// one takes no more writes, because it is a replica by now.
func CaughtUp(old, candidate *detector.Info) bool {
	return observed.IsKnownID(old.ReplID) && candidate.ReplID == old.ReplID && old.Offset >= 0 && candidate.Offset >= old.Offset
}

// Stage is how far a hand-over has come, by what both instances say of themselves at this moment.
type Stage int

// The stages.
const (
	// StageBegin: the old one is the master, the candidate follows it.
	StageBegin Stage = iota
	// StageDemoted: neither is a master.
	StageDemoted
	// StageDiverged: the two have nothing to do with each other any more.
	StageDiverged
)

// StageOf says how far a hand-over has come whose candidate is not promoted yet, and in words why it cannot go on from there; "" where it can.
func StageOf(v observed.View, f *raftfsm.Failover, old, candidate *detector.Info) (Stage, string) {
	in, _ := v.Master.Instance(f.To)
	switch {
	case candidate.Role != raftfsm.RoleReplica:
		return StageDiverged, fmt.Sprintf("candidate %s reports that it is a master but is not a promoted replica of this group", f.To)
	case old.ReplID != candidate.ReplID || !observed.IsKnownID(old.ReplID):
		return StageDiverged, fmt.Sprintf("candidate %s has replication ID %s, but the master has %s", f.To, observed.ShortID(candidate.ReplID), observed.ShortID(old.ReplID))
	case old.Role == raftfsm.RoleReplica:
		return StageDemoted, ""
	}
	if _, why := checkInfo(v, in, candidate); why != "" {
		return StageBegin, fmt.Sprintf("candidate %s is not eligible for promotion: %s", f.To, why)
	}
	if !candidate.MasterLinkUp {
		return StageBegin, fmt.Sprintf("candidate %s is disconnected from the master", f.To)
	}
	return StageBegin, ""
}

// CheckPromotable says why the instance a cannot be promoted by what it says of itself at this moment; "" where it can. already
// says that it is promoted, from this group.
func CheckPromotable(v observed.View, a raftfsm.Addr, i *detector.Info) (already bool, why string) {
	in, member := v.Master.Instance(a)
	if !member {
		return false, "it does not belong to this group"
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
	return false, why
}
