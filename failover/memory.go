package failover

import (
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Remember returns the memory after one more look at the group. The function for each part stands beside its rule. Maps are carried over or replaced, never changed.
func Remember(v observed.View) observed.Memory {
	master := rememberMaster(v)
	return observed.Memory{
		Master:   master,
		Open:     rememberOpen(v),
		Search:   v.Memory.Search,
		Attempts: rememberAttempts(v),
		Roles:    rememberRoles(v, master.Absence),
		Fence:    fence.Remember(v),
		Move:     v.Memory.Move,
		Check:    v.Memory.Check,
		Follow:   rememberFollow(v),
		Last:     rememberLast(v),
	}
}

func rememberMaster(v observed.View) observed.Master {
	mem := v.Memory.Master
	if v.MasterIsNew() {
		mem.Addr, mem.Since, mem.Absence, mem.HadKeys = v.Master.Address, v.Now, observed.Absence{}, ""
	}
	if i, fresh := v.Info(v.Master.Address); fresh && i.Role == raftfsm.RoleMaster && i.Keys > 0 {
		mem.HadKeys = i.RunID
	}
	mem.DownSince = observed.Since(v.Master.IsODown(), mem.DownSince, v.Now)
	mem.ReplicaSince = observed.Since(v.MasterIsReplica(), mem.ReplicaSince, v.Now)
	mem.MinoritySince = observed.Since(inMinority(v), mem.MinoritySince, v.Now)
	mem.Absence = absence(v, mem.Absence)
	return mem
}

// rememberOpen notes when the open failover was first seen. One that replaces the one last seen continues its chain.
func rememberOpen(v observed.View) observed.Open {
	f, mem := v.Master.Failover, v.Memory.Open
	switch {
	case f == nil:
		return observed.Open{}
	case f.Epoch == mem.Epoch:
	case f.Replaces != 0 && f.Replaces == mem.Epoch:
		mem = observed.Open{Epoch: f.Epoch, Since: v.Now, ChainSince: mem.ChainSince}
	default:
		mem = observed.Open{Epoch: f.Epoch, Since: v.Now, ChainSince: v.Now}
	}
	mem.SwitchedSince = observed.Since(f.Switched, mem.SwitchedSince, v.Now)
	return mem
}

// justEnded reports whether the failover has ended that was open at the last look.
func justEnded(v observed.View) bool { return v.Master.Failover == nil && v.Memory.Open.Epoch != 0 }

// absence returns the memory of the master's last one after one more look at it.
func absence(v observed.View, a observed.Absence) observed.Absence {
	primary := v.Master.Address
	o, _ := v.Observe(primary)
	switch {
	case o.Down, v.Silent(primary), len(lineage.Masters(v)) > 0 && !v.AnsweredLately(primary):
		a.Away, a.Heard = true, o.LastReply
	case o.Info == nil || o.Info.Loading || a.Away && !o.InfoAt.After(a.Heard):
	case a.Away, a.RunID != "" && a.RunID != o.Info.RunID:
		a = observed.Absence{RunID: o.Info.RunID, Back: o.Info, Ended: o.InfoAt}
	default:
		a.RunID = o.Info.RunID
	}
	return a
}
