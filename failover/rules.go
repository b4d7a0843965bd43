package failover

import (
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// NeedsCare reports, from the state alone, whether a group must be looked at when observations change, and not only when the
// state does.
func NeedsCare(m *raftfsm.Master) bool {
	if m.Options.Fence || m.Await != nil || m.Failover != nil || m.IsODown() || len(m.Votes) > 0 || m.Enforce || (m.Restored || m.Unverified) && !m.Resting() || m.Pause != nil && m.Pause.UntilMs != 0 {
		return true
	}
	if m.Resting() {
		return false
	}
	master, _ := m.Instance(m.Address)
	if master.Role != raftfsm.RoleMaster {
		return true
	}
	for _, in := range m.Instances {
		if in.Maintenance != nil && (in.Role != raftfsm.RoleMaster || !m.Belongs(in.Addr)) {
			continue
		}
		if in.Addr != m.Address && (in.Role != raftfsm.RoleReplica || in.ReplID != master.ReplID) {
			return true
		}
	}
	return false
}

// Next returns what to do now about a group. It is derived from the state and the observations alone, so that a new leader goes
// on wherever the last one stopped.
func Next(v observed.View) steps.Step {
	for _, rule := range rules {
		if step := rule(v); step != nil {
			return step
		}
	}
	return lookAgain(v)
}

// rules are asked in this order, and the first one that has something to do decides. What a rule may rely on is what those before it have left: after
// beforeSwitch no failover is before its switch, after begin none is due.
var rules = []func(observed.View) steps.Step{
	endPause,          // all others ask whether the group is paused
	beforeSwitch,      // the committed master is the truth until then, and the open failover alone gives orders
	topology.Isolate,  // a quarantined instance keeps its data whatever happens to the master
	findMaster,        // nobody gets an order before the master of the group was found
	endMaintenance,    // who is back counts for all that follows
	topology.Return,   // likewise
	undoStepDown,      // also of a paused group: the cluster itself has left it without a master
	begin,             // a failover comes before all care for the replicas
	pauseUntilChecked, // a master that the restart guard has not replaced may take writes
	endAwait,          // the next death is another matter
	compareRoles,      // before anybody is demoted on the word of the state
	quarantine,        // once the master is settled, and before anything else: a replica resyncs within seconds
	limitWrites,       // before a replica follows that the fence may have to count
	confirm,           // what was restored or enforced is as committed: the same rules hold again as everywhere
	moveClients,       // they wait for the new master
	follow,            // whom replicas follow, and then the end of the failover
	prepare,           // what a failover needs that may come soon
	readPending,       // a command that the last failover sent may still take effect
}

// resting reports whether a group is left alone, also if its master dies.
func resting(v observed.View) bool { return v.Master.Resting() && !mayLeaveHold(v) }

// mayLeaveHold reports whether the group is held and fails over all the same: its master is down, so that the hold protects nobody's writes any more. After
// a restore the committed master itself is in doubt.
func mayLeaveHold(v observed.View) bool { return v.Master.IsODown() && candidates.HoldEnds(v) }

// imminent reports whether a failover may be due soon: the master is silent, or somebody holds it down.
func imminent(v observed.View) bool {
	m := v.Master
	return !resting(v) && (m.IsODown() || v.State.DownVotes(m, m.Address) > 0 || v.Silent(m.Address))
}

// prepare keeps what is known of the replicas fresh where a failover is imminent.
func prepare(v observed.View) steps.Step {
	if !imminent(v) {
		return nil
	}
	step := steps.Prepare{Candidate: candidates.Select(v, raftfsm.Addr{}).Best, Instances: v.ReplicaAddrs(), For: v.ProbePeriod()}
	if v.Master.IsODown() { // only votes have to be confirmed
		step.For = confirming(v)
	}
	return step
}

// limitWrites keeps the fence, but not while the master may be lost: its replicas may be on the other side.
func limitWrites(v observed.View) steps.Step {
	if imminent(v) {
		return nil
	}
	return fence.LimitWrites(v)
}

// confirm returns the end of a restore, or of an order to enforce the state, once the instances are as committed.
func confirm(v observed.View) steps.Step {
	m := v.Master
	if (m.Enforce || m.Restored) && !m.Resting() && m.Failover == nil && len(m.VotesAgainst(m.Address)) == 0 && alone(v) && !topology.Enforcing(v) {
		return steps.Confirm{}
	}
	return nil
}

// follow has the instances follow the master, and ends the failover once they do.
func follow(v observed.View) steps.Step {
	f, plan := v.Master.Failover, topology.Reconcile(v)
	switch {
	case f != nil && unsaved(v, f) && !plan.Demotes():
		return steps.Save{Failover: f}
	case len(plan.Actions) > 0:
		return steps.Repoint{Actions: plan.Actions}
	case plan.Instead != nil:
		return plan.Instead
	case f != nil:
		return finish(v, plan)
	}
	return nil
}

// rememberFollow forgets what was done for another master, or in another failover.
func rememberFollow(v observed.View) observed.Follow {
	mem := v.Memory.Follow
	if v.MasterIsNew() {
		mem.Repointed = nil
	}
	if f := v.Master.Failover; f != nil && f.Epoch != v.Memory.Open.Epoch {
		mem.OldMaster, mem.Unsaved = nil, 0
	}
	return mem
}

// lookAgain returns when to look again where nothing can be done.
func lookAgain(v observed.View) steps.Step {
	m, plan := v.Master, topology.Reconcile(v)
	ask := plan.Stale
	if m.Failover != nil {
		ask = v.Members()
	}
	if len(ask) > 0 && (m.Failover != nil || !plan.Done && !m.Resting()) {
		return steps.Measure{Instances: ask, Reason: "replicas are still connecting or syncing", For: v.ProbePeriod()}
	}
	return fence.WatchLinks(v, steps.Rest{Reason: plan.Waiting, For: rest(v)})
}
