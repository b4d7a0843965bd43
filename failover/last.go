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

// instancesToRecheck returns the instances at which a command of the last failover may still wait. These are both sides of a failover that ended without a switch,
// and the candidates that it gave up before another became the master.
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
	return out
}

// recheckAfterAbort reads these instances again: the master may still step down, and a candidate become a master. A command waits in the connection of a
// process that stands still, and is executed once that goes on, after the failover has ended; an earlier leader may send one late where it
// cannot be locked out; and what was read before this leadership says nothing of what the last one did. Each is read twice, because the first answer of a
// process that goes on may come before the command is executed. One that is down, or tells us nothing, is not waited for.
func recheckAfterAbort(v observed.View) steps.Step {
	var out []raftfsm.Addr
	for _, a := range instancesToRecheck(v) {
		_, member := v.Master.Instance(a)
		o, seen := v.Observe(a)
		first, once := v.Memory.LastFailover.FirstReadAt[a]
		if member && seen && o.Info != nil && !o.Down && !o.AuthRejected && !(once && o.InfoAt.Sub(first) >= v.ProbePeriod()/2) {
			out = append(out, a)
		}
	}
	if len(out) == 0 {
		return nil
	}
	return steps.Measure{Instances: out, Reason: "re-checking the instances that an aborted failover may have changed", For: v.ProbePeriod()}
}

// rememberLastFailover notes when each instance of [instancesToRecheck] was first read since the failover ended.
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

// undoStepDown makes a master of the committed one where a person has paused the group and it stepped down in a switchover that was
// given up: that was this cluster's own doing.
func undoStepDown(v observed.View) steps.Step {
	m := v.Master
	master, fresh := v.Info(m.Address)
	if m.Pause == nil || m.Hold != nil || !fresh || master.Role != raftfsm.RoleReplica || len(lineage.OtherMasters(v)) > 0 || !lineage.SteppedDownInAbortedFailover(v, master) {
		return nil
	}
	return steps.Reappoint{Reason: "the switchover was aborted, and " + m.Address.String() + " is still a replica"}
}
