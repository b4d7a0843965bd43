package failover

import (
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// instancesToRecheck returns the instances at which a command of the last failover may still take
// effect. These are the master and the candidate of a failover that ended without a switch, and any
// candidates that its chain abandoned, unless they have been forgotten. It returns nil while a failover is open.
func instancesToRecheck(v observed.View) []raftfsm.Addr {
	failovers := v.Failovers()
	if v.Master.Failover != nil || len(failovers) == 0 {
		return nil
	}
	var out []raftfsm.Addr
	if f := lineage.LastAbortedFailover(v); f != nil {
		out = append(out, f.From)
	}
	epoch := failovers[0].Epoch
	for _, f := range failovers {
		if f.Epoch != epoch {
			break
		}
		if !f.Switched && f.To != v.Master.Address && !slices.Contains(out, f.To) {
			out = append(out, f.To)
		}
		epoch = f.Replaces
	}
	return slices.DeleteFunc(out, func(a raftfsm.Addr) bool { return v.Master.InstanceRef(a) == nil })
}

// recheckAfterAbort is the rule that requests INFO from [instancesToRecheck], because the master
// may still step down or a candidate may still become a master. A frozen process executes a queued
// command when it resumes, even after the failover has ended. A former leader that could not be
// locked out may send a command late. And an INFO from before this leadership does not show what
// the last leader did.
//
// Each instance is read twice, because a process that resumes may send its first reply before it
// executes the command. The rule does not wait for instances that are down or cannot be read.
func recheckAfterAbort(v observed.View) steps.Step {
	var out []raftfsm.Addr
	for _, a := range instancesToRecheck(v) {
		o, seen := v.Observe(a)
		first, once := v.Memory.LastFailover.FirstReadAt[a]
		readable := seen && o.Info != nil && !o.Down && !o.AuthRejected
		readTwice := once && o.InfoAt.Sub(first) >= v.ProbePeriod()/2
		if readable && !readTwice {
			out = append(out, a)
		}
	}
	if len(out) == 0 {
		return nil
	}
	return steps.Measure{
		Instances: out, Reason: "re-checking the instances that an aborted failover may have changed",
		For: v.ProbePeriod(),
	}
}

// rememberLastFailover returns the leader's updated record of when each of [instancesToRecheck] was
// first read after the last failover ended. The record starts over whenever a failover ends. v is
// not modified.
func rememberLastFailover(v observed.View) observed.LastFailover {
	mem := v.Memory.LastFailover
	if mem.Since.IsZero() || failoverJustEnded(v) {
		return observed.LastFailover{Since: v.Now}
	}
	instances := instancesToRecheck(v)
	if len(instances) == 0 {
		mem.FirstReadAt = nil
	}
	for _, a := range instances {
		o, _ := v.Observe(a)
		if _, once := mem.FirstReadAt[a]; !once && o.InfoAt.After(mem.Since) {
			reread := map[raftfsm.Addr]time.Time{a: o.InfoAt}
			maps.Copy(reread, mem.FirstReadAt)
			mem.FirstReadAt = reread
		}
	}
	return mem
}

// undoStepDown is the rule that promotes the committed master of a paused group again if it stepped
// down in a switchover that was then aborted. The pause does not prevent this, because the cluster
// itself left the group without a master.
func undoStepDown(v observed.View) steps.Step {
	m := v.Master
	master, fresh := v.Info(m.Address)
	onlyPaused := m.Pause != nil && m.Hold == nil
	isReplica := fresh && master.Role == raftfsm.RoleReplica
	if !onlyPaused || !isReplica || len(lineage.OtherMasters(v)) > 0 ||
		!lineage.SteppedDownInAbortedFailover(v, master) {
		return nil
	}
	return steps.Reappoint{Reason: "the switchover was aborted, and " + m.Address.String() + " is still a replica"}
}
