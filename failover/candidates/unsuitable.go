package candidates

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// unsuitableReason explains the rejection of an unsuitable replica. It returns "" for a suitable one. i is as in
// [lineage.Unsuitability].
func unsuitableReason(v observed.View, a raftfsm.Addr, i *detector.Info) string {
	u := lineage.Unsuitability(v, a, i)
	if u.IsZero() {
		return ""
	}
	return "it may be missing acknowledged writes, because " + u.Detail
}

// OnlyUnsuitableAfter returns the reasons if all instances that could join the in-sync set would be unsuitable
// after a switchover to the replica at address to. It returns "" if one would be suitable, or if none could join.
func OnlyUnsuitableAfter(v observed.View, to raftfsm.Addr) string {
	if v.Master.Sync == nil {
		return ""
	}
	master := lineage.CurrentCompatibility(v, to, nil)
	var reasons []string
	suitable := PossibleMembers(v.Master, to, func(in raftfsm.Instance) bool {
		if o, _ := v.Observe(in.Addr); !MayJoinSyncSet(v.Master, in, o) {
			return false
		}
		u := lineage.CurrentCompatibility(v, in.Addr, nil).Unsuitability(master)
		if !u.IsZero() {
			reasons = append(reasons, in.Addr.String()+": "+u.Detail)
		}
		return u.IsZero()
	})
	if suitable > 0 || len(reasons) == 0 {
		return ""
	}
	return text.JoinFirstFew(reasons, "; ")
}

// CheckFailback is [CheckHarmless] for a failback. It also rejects a replica that would have only unsuitable
// replicas, because no operator is there to upgrade them. A failback is not urgent, so it waits for a save.
func CheckFailback(v observed.View, in raftfsm.Instance, o *detector.Observation) (code, detail string) {
	if code, detail = CheckHarmless(v, in, o); code != "" {
		return code, detail
	}
	if why := OnlyUnsuitableAfter(v, in.Addr); why != "" {
		return RejectNoMember, "none of its replicas could be promoted automatically (" + why + ")"
	}
	if why := SavingReason(v, in.Addr); why != "" {
		return RejectSaving, why
	}
	return "", detail
}
