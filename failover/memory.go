package failover

import (
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Remember returns the leader's memory, updated from the view. Call it before each call to [Next].
// The function that updates a part of the memory is next to the rule that uses it. Maps are reused
// or replaced but never modified, because other views may share them.
func Remember(v observed.View) observed.Memory {
	master, sync := rememberMaster(v), fence.RememberAcks(v)
	return observed.Memory{
		Master:       master,
		Open:         rememberOpenFailover(v),
		Reach:        v.Memory.Reach,
		UnreachedAt:  rememberUnreached(v),
		Counts:       v.Memory.Counts,
		Search:       v.Memory.Search,
		Attempts:     rememberAttempts(v),
		Roles:        rememberRoles(v, master.Absence),
		Fence:        fence.Remember(v),
		Sync:         sync,
		Stalls:       fence.RememberStalls(v, sync),
		Move:         rememberMove(v),
		WritePause:   v.Memory.WritePause,
		Follow:       rememberFollow(v),
		LastFailover: rememberLastFailover(v),
		Failback:     rememberFailback(v),
	}
}

// rememberMaster returns the leader's updated memory of the committed master. It includes since
// when the master has been objectively down or a replica, its last absence, and the run ID with
// which it last had keys.
func rememberMaster(v observed.View) observed.Master {
	mem := v.Memory.Master
	if v.MasterChanged() {
		mem.Addr, mem.Since, mem.Absence, mem.RunIDWithKeys = v.Master.Address, v.Now, observed.Absence{}, ""
	}
	if i, _ := v.Info(v.Master.Address); i != nil && i.Role == raftfsm.RoleMaster && i.Keys > 0 {
		mem.RunIDWithKeys = i.RunID
	}
	mem.DownSince = observed.TrueSince(v.Master.IsODown(), mem.DownSince, v.Now)
	mem.ReplicaSince = observed.TrueSince(v.MasterIsReplica(), mem.ReplicaSince, v.Now)
	mem.MinoritySince = observed.TrueSince(inMinority(v, v.Master.Address) && !v.Master.IsODown(),
		mem.MinoritySince, v.Now)
	mem.FailoverCommandSince = observed.TrueSince(runsFailoverCommand(v), mem.FailoverCommandSince, v.Now)
	mem.VotedDownRivalSince = observed.TrueSince(hasVotedDownRival(v), mem.VotedDownRivalSince, v.Now)
	mem.Absence = rememberAbsence(v, mem.Absence)
	return mem
}

// rememberOpenFailover records when the open failover was first seen. A failover that replaces the
// previous one keeps the start time of the chain.
func rememberOpenFailover(v observed.View) observed.OpenFailover {
	f, mem := v.Master.Failover, v.Memory.Open
	switch {
	case f == nil:
		return observed.OpenFailover{}
	case f.Epoch == mem.Epoch:
	case f.Replaces != 0 && f.Replaces == mem.Epoch:
		mem = observed.OpenFailover{Epoch: f.Epoch, Since: v.Now, ChainSince: mem.ChainSince}
	default:
		mem = observed.OpenFailover{Epoch: f.Epoch, Since: v.Now, ChainSince: v.Now}
	}
	mem.SwitchedSince = observed.TrueSince(f.Switched, mem.SwitchedSince, v.Now)
	return mem
}

// failoverJustEnded reports whether the failover that was open at the last update of the memory has
// ended.
func failoverJustEnded(v observed.View) bool {
	return v.Master.Failover == nil && v.Memory.Open.Epoch != 0
}

// rememberAbsence updates the record of the master's last absence. An absence ends with the first
// INFO after the master has returned and loaded its data. A changed run ID counts as an absence
// too.
func rememberAbsence(v observed.View, a observed.Absence) observed.Absence {
	primary := v.Master.Address
	o, _ := v.Observe(primary)
	switch {
	case o.Down, v.Unresponsive(primary), len(lineage.OtherMasters(v)) > 0 && !v.RespondedRecently(primary):
		a.Ongoing, a.LastReply = true, o.LastReply
	case o.Info == nil || o.Info.Loading || a.Ongoing && !o.InfoAt.After(a.LastReply):
	case a.Ongoing, a.RunID != "" && a.RunID != o.Info.RunID:
		a = observed.Absence{RunID: o.Info.RunID, FirstInfo: o.Info, EndedAt: o.InfoAt}
	default:
		a.RunID = o.Info.RunID
	}
	return a
}
