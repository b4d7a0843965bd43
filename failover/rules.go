package failover

import (
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// DependsOnObservations reports, from the state alone, whether a routine probe may change the next
// step for a group.
func DependsOnObservations(m *raftfsm.Master) bool {
	failureSuspected := m.IsODown() || len(m.Votes) > 0
	failoverPending := m.Await != nil || m.Failover != nil
	awaitsConfirmation := m.Enforce || (m.Restored || m.Unverified) && !m.PausedOrHeld()
	pauseExpires := m.Pause != nil && m.Pause.UntilMs != 0
	requiresReplicas := m.Options.Fence || m.Sync != nil
	hasDetached := slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool { return in.Detached })
	if requiresReplicas || failureSuspected || failoverPending || awaitsConfirmation || pauseExpires || hasDetached {
		return true
	}
	if m.PausedOrHeld() {
		return false
	}
	master, _ := m.Instance(m.Address)
	if master.Role != raftfsm.RoleMaster || m.WantsFailback() {
		return true
	}
	for _, in := range m.Instances {
		if in.Maintenance != nil && !m.IsMember(in.Addr) {
			continue
		}
		if in.Addr != m.Address && (in.Role != raftfsm.RoleReplica || in.ReplID != master.ReplID) {
			return true
		}
	}
	return false
}

// IsSettled reports whether a group is healthy and has nothing pending, given its next step. Neither
// the passage of time nor a routine INFO can then change that step or the leader's memory. Only a
// change of the state or of a down status, a master that is unresponsive or overdue, or an INFO that
// [detector.Info.Differs] can.
func IsSettled(v observed.View, next steps.Step) bool {
	m := v.Master
	if rest, ok := next.(steps.Rest); !ok || rest != (steps.Rest{}) {
		return false
	}
	hasException := slices.ContainsFunc(m.Instances, func(in raftfsm.Instance) bool {
		_, limitsToRestore := m.OriginalLimits(in.Addr)
		return in.Maintenance != nil || in.Isolated() || limitsToRestore
	})
	master, _ := v.Observe(m.Address)
	if hasException || m.PausedOrHeld() || DependsOnObservations(m) || master.IsOverdue(v.Now) {
		return false
	}
	// A replica that waits for a retry or for its turn causes no step yet.
	return v.Memory.Roles.SoleMaster && topology.Reconcile(v).Done
}

// Next returns the next step for a group, and never nil. It depends only on the view, so a new
// leader continues wherever the previous one stopped. Update the view's memory with [Remember]
// first.
func Next(v observed.View) steps.Step {
	step := applyRules(v)
	if steps.OnlyWaits(step) || !v.NeedsReachCheck() {
		return step
	}
	// The step may rely on a majority reaching the master. Steps that do not rely on that go first. The
	// voters are asked only now, so that a lasting broken link causes no requests in an idle group.
	refuted := map[raftfsm.Addr]observed.Reach{}
	maps.Copy(refuted, v.Memory.Reach)
	refuted[v.Master.Address] = observed.Reach{At: v.Now}
	v.Memory.Reach = refuted
	if despiteDoubt := applyRules(v); !steps.OnlyWaits(despiteDoubt) {
		return despiteDoubt
	}
	return steps.CheckReach{Instance: v.Master.Address}
}

// applyRules returns the step of the first rule that has one, or else the idle step.
func applyRules(v observed.View) steps.Step {
	for _, rule := range rules {
		step := rule(v)
		if _, appoints := step.(steps.Reappoint); appoints {
			return firstOf(topology.QuarantineBeforeAppointment(v), step)
		}
		if step != nil {
			return step
		}
	}
	return idleStep(v)
}

// rules are evaluated in order, and the first one that returns a step decides. A rule may rely on
// the earlier rules having returned nil. After continueFailover, for example, any open failover has
// switched, and after beginIfDue no failover can begin.
var rules = []func(observed.View) steps.Step{
	// The other rules depend on whether the group is paused.
	endPause,
	// Until the switch, only the open failover reconfigures instances. It may quarantine some.
	continueFailover,
	// A quarantined or detached instance keeps its data whatever happens to the master.
	topology.MaintainIsolation,
	// The later rules may wait for an operator or for the master, but the resyncs that Redis begins do not.
	topology.ProtectCopies,
	// No instance is reconfigured before the group's master is found.
	findMaster,
	// The committed master may have been replaced long ago, so it is neither failed over nor followed.
	holdIfReplicaMoved,
	// An instance that is back from maintenance counts in all later rules.
	endMaintenance,
	topology.EndForeignMaintenance,
	// Clients must not be sent to an unrelated server, whatever the later rules wait for.
	topology.SetAsideUnrelatedMaster,
	// This applies even during a pause, because the cluster itself demoted the master.
	undoStepDown,
	// The evidence that a replica has skipped writes must outlast this leader and the replica's process.
	fence.RecordCompatibility,
	// Which replicas may replace a restarted master depends on whether a member is left.
	fence.DropLostReplicas,
	// This node can do little for instances that it cannot reach.
	transferIfCutOff,
	// A failover takes precedence over the repair of replicas.
	beginIfDue,
	// A master that the restart guard has not replaced may accept writes.
	pauseUntilChecked,
	// The wait must end before the master can fail again.
	endAwait,
	// The state is checked against the instances before any of them is demoted.
	compareRoles,
	// Once the master is settled, this is the most urgent rule: a replica resyncs within seconds.
	quarantine,
	// In synchronous mode, the new master's first reply waits for these replicas.
	repointSyncReplicas,
	// Replies also wait until a failed member is removed.
	fence.MaintainSyncSet,
	// The fence is set up before a replica connects that it may have to count.
	fence.LimitWrites,
	// Once a restored or enforced group matches the state, the normal rules apply again.
	confirmState,
	// Clients of the old master are waiting for the new one.
	moveClients,
	topology.ParkIfUnableToSave,
	// This repoints the replicas, and then ends the failover.
	reconcileReplicas,
	// While the master waits for the target of a FAILOVER command, all of the above still applies.
	abortFailoverCommand,
	// A failover may be due soon.
	prepareFailover,
	// A command from the last failover may still take effect.
	recheckAfterAbort,
	// The end of a quarantine is not urgent, and its readings may be late.
	topology.RecheckQuarantines,
	// The master moves voluntarily only if nothing else needs to be done.
	failBack,
}

// isSuspended reports whether a pause or a hold prevents automatic action, including a failover.
func isSuspended(v observed.View) bool { return v.Master.PausedOrHeld() && !failsOverDespiteHold(v) }

// failsOverDespiteHold reports whether a held group may fail over because its master is down, so
// that the hold no longer protects any writes. This does not apply after a restore, when the
// committed master itself is in doubt.
func failsOverDespiteHold(v observed.View) bool {
	return v.Master.IsODown() && candidates.HoldEndsIfMasterDown(v)
}

// prepareFailover is the rule that keeps the replicas' INFO fresh, and connects to the likely
// candidate, while the master is in doubt.
func prepareFailover(v observed.View) steps.Step {
	// A master that rejects the credentials is alive, and is not failed over.
	if o, _ := v.Observe(v.Master.Address); isSuspended(v) || !v.MasterInDoubt() || o.AuthRejected && !o.Down {
		return nil
	}
	step := steps.Prepare{
		Candidate: candidates.Select(v, raftfsm.Addr{}).Best, Instances: v.ReplicaAddrs(), For: v.ProbePeriod(),
	}
	if v.Master.IsODown() { // only the confirmation of the votes is missing
		step.For = votePollInterval(v)
	}
	if left := timeToGuardCheck(v); left > 0 {
		step.For = min(step.For, left)
	}
	return step
}

// repointSyncReplicas is the rule that repoints the replicas of the in-sync set, ahead of the other
// work after a switch.
func repointSyncReplicas(v observed.View) steps.Step {
	if v.Master.Sync == nil || v.Master.Failover == nil {
		return nil
	}
	actions := slices.DeleteFunc(topology.Reconcile(v).Actions, func(f steps.Follow) bool {
		return !v.Master.Sync.HasMember(f.Addr)
	})
	if len(actions) == 0 {
		return nil
	}
	return steps.Repoint{Actions: actions}
}

// confirmState is the rule that ends the restored or enforced status of a group, once the committed
// master is the only master. It waits while the group is paused or held, a failover is open, or the
// master is in doubt. It does not wait for the replicas to be in sync.
func confirmState(v observed.View) steps.Step {
	m := v.Master
	unconfirmed := (m.Enforce || m.Restored) && !m.PausedOrHeld()
	stable := m.Failover == nil && !v.MasterInDoubt()
	if unconfirmed && stable && isSoleMaster(v) && !topology.EnforcingEmptyMaster(v) {
		return steps.Confirm{}
	}
	return nil
}

// reconcileReplicas is the rule that makes the instances replicate from the master. After a switch,
// it also saves the new master's configuration, and ends the failover once the replicas are in
// sync.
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

// rememberFollow returns the leader's memory of repointing instances, without the progress that was
// recorded for another master or another failover.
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

// idleStep returns the step for a group on which no rule acts. It is a Measure while a failover is
// open, while replicas are still connecting, or when a fenced master is due for a reading.
// Otherwise it is a Rest, which ends no later than the next expiry of a pause or a maintenance, and
// no later than [timeToTransferCheck] and [timeToGuardCheck].
func idleStep(v observed.View) steps.Step {
	m, plan := v.Master, topology.Reconcile(v)
	ask := plan.Stale
	if m.Failover != nil {
		ask = v.AllAddrs()
	}
	if len(ask) > 0 && (m.Failover != nil || !plan.Done && !m.PausedOrHeld()) {
		return watchHomeZone(v,
			steps.Measure{Instances: ask, Reason: "replicas are still connecting or syncing", For: v.ProbePeriod()})
	}
	rest := steps.Rest{Reason: plan.WaitReason, For: timeToNextExpiry(v)}
	for _, left := range []time.Duration{timeToTransferCheck(v), timeToGuardCheck(v)} {
		if left > 0 && (rest.For == 0 || left < rest.For) {
			rest.For = left
		}
	}
	return watchHomeZone(v, fence.WatchLinks(v, rest))
}
