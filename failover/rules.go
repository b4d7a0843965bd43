package failover

import (
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// DependsOnObservations reports, from the state alone, whether a group must be looked at when observations change, and not only when the
// state does.
func DependsOnObservations(m *raftfsm.Master) bool {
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
	return idleStep(v)
}

// rules are asked in this order, and the first one that has something to do decides. What a rule may rely on is what those before it have left: after
// beforeSwitch no failover is before its switch, after begin none is due.
var rules = []func(observed.View) steps.Step{
	endPause,                       // all others ask whether the group is paused
	continueFailover,               // the committed master is the truth until then, and the open failover alone gives orders
	topology.MaintainQuarantine,    // a quarantined instance keeps its data whatever happens to the master
	findMaster,                     // nobody gets an order before the master of the group was found
	endMaintenance,                 // who is back counts for all that follows
	topology.EndForeignMaintenance, // likewise
	undoStepDown,                   // also of a paused group: the cluster itself has left it without a master
	beginIfDue,                     // a failover comes before all care for the replicas
	pauseUntilChecked,              // a master that the restart guard has not replaced may take writes
	endAwait,                       // the next death is another matter
	compareRoles,                   // before anybody is demoted on the word of the state
	quarantine,                     // once the master is settled, and before anything else: a replica resyncs within seconds
	limitWrites,                    // before a replica follows that the fence may have to count
	confirmState,                   // what was restored or enforced is as committed: the same rules hold again as everywhere
	moveClients,                    // they wait for the new master
	reconcileReplicas,              // whom replicas follow, and then the end of the failover
	prepareFailover,                // what a failover needs that may come soon
	recheckAfterAbort,              // a command that the last failover sent may still take effect
}

// isSuspended reports whether a group is left alone, also if its master dies.
func isSuspended(v observed.View) bool { return v.Master.Resting() && !failsOverDespiteHold(v) }

// failsOverDespiteHold reports whether the group is held and fails over all the same: its master is down, so that the hold protects nobody's writes any more. After
// a restore the committed master itself is in doubt.
func failsOverDespiteHold(v observed.View) bool {
	return v.Master.IsODown() && candidates.HoldEndsIfMasterDown(v)
}

// failoverImminent reports whether a failover may be due soon: the master is silent, or somebody holds it down.
func failoverImminent(v observed.View) bool {
	m := v.Master
	return !isSuspended(v) && (m.IsODown() || v.State.DownVotes(m, m.Address) > 0 || v.Unresponsive(m.Address))
}

// prepareFailover keeps what is known of the replicas fresh where a failover is imminent.
func prepareFailover(v observed.View) steps.Step {
	if !failoverImminent(v) {
		return nil
	}
	step := steps.Prepare{Candidate: candidates.Select(v, raftfsm.Addr{}).Best, Instances: v.ReplicaAddrs(), For: v.ProbePeriod()}
	if v.Master.IsODown() { // only votes have to be confirmed
		step.For = votePollInterval(v)
	}
	return step
}

// limitWrites keeps the fence, but not while the master may be lost: its replicas may be on the other side.
func limitWrites(v observed.View) steps.Step {
	if failoverImminent(v) {
		return nil
	}
	return fence.LimitWrites(v)
}

// confirmState returns the end of a restore, or of an order to enforce the state, once the instances are as committed.
func confirmState(v observed.View) steps.Step {
	m := v.Master
	if (m.Enforce || m.Restored) && !m.Resting() && m.Failover == nil && len(m.VotesAgainst(m.Address)) == 0 && isSoleMaster(v) && !topology.EnforcingEmptyMaster(v) {
		return steps.Confirm{}
	}
	return nil
}

// reconcileReplicas has the instances follow the master, and ends the failover once they do.
func reconcileReplicas(v observed.View) steps.Step {
	f, plan := v.Master.Failover, topology.Reconcile(v)
	switch {
	case f != nil && needsConfigSave(v, f) && !plan.Demotes():
		return steps.Save{Failover: f}
	case len(plan.Actions) > 0:
		return steps.Repoint{Actions: plan.Actions}
	case plan.Alternative != nil:
		return plan.Alternative
	case f != nil:
		return finishFailover(v, plan)
	}
	return nil
}

// rememberFollow forgets what was done for another master, or in another failover.
func rememberFollow(v observed.View) observed.Follow {
	mem := v.Memory.Follow
	if v.MasterChanged() {
		mem.RepointedAt = nil
	}
	if f := v.Master.Failover; f != nil && f.Epoch != v.Memory.Open.Epoch {
		mem.OldMaster, mem.SaveFailures = nil, 0
	}
	return mem
}

// idleStep returns when to look again where nothing can be done.
func idleStep(v observed.View) steps.Step {
	m, plan := v.Master, topology.Reconcile(v)
	ask := plan.Stale
	if m.Failover != nil {
		ask = v.AllAddrs()
	}
	if len(ask) > 0 && (m.Failover != nil || !plan.Done && !m.Resting()) {
		return steps.Measure{Instances: ask, Reason: "replicas are still connecting or syncing", For: v.ProbePeriod()}
	}
	return fence.WatchLinks(v, steps.Rest{Reason: plan.WaitReason, For: timeToNextExpiry(v)})
}
