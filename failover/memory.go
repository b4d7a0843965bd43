package failover

import (
	"maps"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/history"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Remember is the memory after one more look at the group. The maps are carried over, or replaced, never changed.
func Remember(v observed.View) observed.Memory {
	m, mem := v.Master, v.Memory
	f := m.Failover
	followFailover(v, &mem)
	if mem.Head != m.Address {
		mem.Repointed, mem.Fence.Own, mem.Absence = nil, nil, observed.Absence{} // they were told to follow another, and it was another that was away
		mem.Head, mem.HeadSince = m.Address, v.Now
	}
	mem.Led = observed.Since(true, mem.Led, v.Now)
	mem.Last.Reread = reread(v, mem)
	mem.Fence = fence.Remember(v, mem.Fence)
	mem.DownSince = observed.Since(m.IsODown(), mem.DownSince, v.Now)
	mem.ReplicaSince = observed.Since(v.MasterIsReplica(), mem.ReplicaSince, v.Now)
	mem.MinoritySince = observed.Since(inMinority(v), mem.MinoritySince, v.Now)
	if !m.IsODown() && (f == nil || f.Switched) && !v.MasterIsReplica() {
		mem.Attempts = observed.Attempts{Avoid: mem.Attempts.Avoid}
	}
	mem.Absence = absence(v, mem.Absence)
	stillAlone := mem.Alone && mem.Absence.Ended.Equal(v.Memory.Absence.Ended)
	if m.Resting() {
		mem.Rested = v.Now
	}
	v.Memory.Absence, v.Memory.Rested = mem.Absence, mem.Rested
	mem.Alone = !m.Resting() && !mem.Absence.Away && (stillAlone || alone(v))
	return mem
}

// followFailover brings the memory of the open failover up to date. A failover that replaces the one last seen continues its chain.
func followFailover(v observed.View, mem *observed.Memory) {
	f := v.Master.Failover
	switch {
	case f == nil && mem.Open.Epoch != 0:
		if gaveUp(v, mem.Open.Epoch) {
			mem.Attempts.Again = v.Now.Add(min(time.Second<<min(mem.Attempts.Aborted, 10), observed.FailoverTimeout(v.Master.Options)))
			mem.Attempts.Aborted++
		}
		mem.Open.Epoch, mem.Open.Since, mem.Open.ChainSince, mem.Open.SwitchedSince = 0, time.Time{}, time.Time{}, time.Time{}
		mem.Last.Ended, mem.Last.Reread = v.Now, nil
	case f != nil:
		if mem.Open.Epoch != f.Epoch {
			if f.Replaces == 0 || f.Replaces != mem.Open.Epoch {
				mem.Open.ChainSince = v.Now
			}
			mem.Open.Epoch, mem.Open.Since, mem.Open.SwitchedSince, mem.Open.OldMaster, mem.Open.Unsaved = f.Epoch, v.Now, time.Time{}, nil, 0
		}
		mem.Open.SwitchedSince = observed.Since(f.Switched, mem.Open.SwitchedSince, v.Now)
	}
}

// gaveUp reports whether the failover with the epoch was the last one, automatic, and ended without a switch.
func gaveUp(v observed.View, epoch uint64) bool {
	h := v.Master.History
	if len(h) == 0 {
		return false
	}
	last := h[len(h)-1]
	return last.Epoch == epoch && !last.Switched && last.Kind == raftfsm.KindAutomatic
}

// absence is the memory of the master's last one after one more look at it.
func absence(v observed.View, a observed.Absence) observed.Absence {
	primary := v.Master.Address
	o, _ := v.Observe(primary)
	switch {
	case o.Down, v.Silent(primary), len(history.Masters(v)) > 0 && !v.AnsweredLately(primary):
		a.Away, a.Heard = true, o.LastReply
	case o.Info == nil || o.Info.Loading || a.Away && !o.InfoAt.After(a.Heard):
	case a.Away, a.RunID != "" && a.RunID != o.Info.RunID:
		a = observed.Absence{RunID: o.Info.RunID, Restarted: a.RunID != "" && a.RunID != o.Info.RunID, Seen: a.Seen, Had: a.Had, Back: o.Info, Ended: o.InfoAt}
	default:
		a.RunID = o.Info.RunID
		if a.Ended.IsZero() || v.Now.Sub(a.Ended) > history.GuardTime {
			a.Seen, a.Had = o.LastReply, o.Info.Keys
		}
	}
	return a
}

// reread returns when each instance of [pending] was first read since the failover ended.
func reread(v observed.View, mem observed.Memory) map[raftfsm.Addr]time.Time {
	instances := pending(v)
	if len(instances) == 0 {
		return nil
	}
	known := mem.Last.Reread
	for _, a := range instances {
		o, seen := v.Observe(a)
		if _, once := known[a]; once || !seen || !o.InfoAt.After(mem.Led) || !o.InfoAt.After(mem.Last.Ended) {
			continue
		}
		known = maps.Clone(known)
		if known == nil {
			known = map[raftfsm.Addr]time.Time{}
		}
		known[a] = o.InfoAt
	}
	return known
}
