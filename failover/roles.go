package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// compareRoles is the rule that compares the committed state with the roles and data that the
// instances report. It handles a committed master that has become a replica, and adopts or holds if
// there is an unexpected second master. It returns nil if the instances match the state, or if the
// difference is one that reconciliation may safely fix, such as an old master after a failover.
func compareRoles(v observed.View) steps.Step {
	m := v.Master
	if isSuspended(v) || v.MasterInDoubt() {
		return nil
	}
	masters := lineage.OtherMasters(v)
	period := v.ProbePeriod()
	master, fresh := v.Info(m.Address)
	if master == nil || master.Loading {
		return nil
	}
	unexplained := slices.ContainsFunc(masters, func(a raftfsm.Addr) bool { return !topology.IsDemotionDue(v, a) })
	if !fresh && (unexplained || len(masters) > 0 && master.Role != raftfsm.RoleMaster || v.MasterIsReplica()) {
		return steps.Measure{
			Instances: []raftfsm.Addr{m.Address},
			Reason:    "the instances report roles that differ from the cluster state", For: period,
		}
	}
	if master.Role == raftfsm.RoleReplica {
		return handleMasterAsReplica(v, master, masters)
	}
	if m.Enforce || master.Role != raftfsm.RoleMaster {
		return nil
	}
	if all := divergedSinceBackup(v, master); len(all) > 0 {
		if !fresh {
			return steps.Measure{
				Instances: []raftfsm.Addr{m.Address},
				Reason:    "the instances report replication histories that differ from the cluster state", For: period,
			}
		}
		return topology.HoldIfFresh(
			v,
			all,
			fmt.Sprintf(
				"%s may have writes that the recorded master %s never had: another instance may have been promoted after the restored state was saved",
				observed.JoinAddrs(all),
				m.Address,
			),
		)
	}
	if all := lineage.ReturnedWithData(v, master); len(all) > 0 {
		return topology.HoldIfFresh(v, all,
			fmt.Sprintf(
				"%s came back with keys that the recorded master %s never had; that master was promoted while no instance was known to have data",
				observed.JoinAddrs(all),
				m.Address,
			))
	}
	if v.Memory.Roles.SoleMaster {
		return nil
	}
	var rivals []raftfsm.Addr
	for _, a := range masters {
		in, _ := m.Instance(a)
		o, _ := v.Observe(a)
		unused := (o.Info.Keys == 0 || in.Unconfirmed) && v.NoWritesSinceStart(a, o.Info)
		// With an AOF, the expiry of the loaded keys looks like writes.
		nothingToLose := unused || !o.Info.HasData() && in.RoleBefore == raftfsm.RoleReplica
		if lineage.LeftByFailover(v, a) || lineage.RestartedAsMaster(v, a, master) || nothingToLose {
			continue
		}
		// Reconciliation does not act on a stale INFO either, and replies may wait for a later rule.
		if _, fresh := v.Info(a); !fresh && o.UnresponsiveFor(v.Now) >= cutOffAfter {
			continue
		}
		// A hold would suspend the restart guard, and let the other replicas resync from an empty master.
		if isUnadoptableAfterRestart(v, a) && topology.EvidenceToQuarantine(v, a, o.Info, master) != nil {
			continue
		}
		// the restart of an unconfirmed instance is never committed
		if !in.Unconfirmed && (o.Info.Restarted(in.RunID) || o.Info.Restarted(o.FirstReading.RunID)) {
			return steps.Measure{
				Instances: []raftfsm.Addr{a},
				Reason:    "an instance restarted, and its role change is not committed yet", For: period,
			}
		}
		rivals = append(rivals, a)
	}
	if len(rivals) == 0 {
		return nil
	}
	if step := adoptPromotedDuringOutage(v, rivals); step != nil {
		return step
	}
	return topology.HoldIfFresh(v, rivals,
		fmt.Sprintf(
			"split-brain: %s and the recorded master %s both report that they are masters, and both accept writes",
			observed.JoinAddrs(rivals), m.Address,
		))
}

// rememberRoles returns the updated [observed.Roles]. SoleMaster stays set until the master is
// absent, or the group is paused or held. The argument absence is the already updated record of the
// master's last absence.
func rememberRoles(v observed.View, absence observed.Absence) observed.Roles {
	if v.Master.PausedOrHeld() {
		return observed.Roles{SuspendedAt: v.Now, EmptyMasterRunID: topology.RememberEmptyMaster(v)}
	}
	mem := v.Memory.Roles
	mem.EmptyMasterRunID = topology.RememberEmptyMaster(v)
	still := mem.SoleMaster && absence.EndedAt.Equal(v.Memory.Master.Absence.EndedAt)
	v.Memory.Master.Absence = absence
	mem.SoleMaster = !absence.Ongoing && (still || isSoleMaster(v))
	return mem
}

// isSoleMaster reports whether the committed master has the master role and no other responding
// instance does. Only readings from after the master's last absence and the group's last pause or
// hold count. In a restored group, an instance that does not respond may be the true master, unless
// the committed master has listed it since the restore.
func isSoleMaster(v observed.View) bool {
	m := v.Master
	for _, in := range v.Instances() {
		o, ok := v.Observe(in.Addr)
		primary := in.Addr == m.Address
		switch {
		case !primary && !v.Responds(in.Addr):
			if m.Restored && !m.Enforce && in.Unconfirmed && in.Maintenance == nil {
				return false
			}
		case !ok || o.Info == nil || v.Now.Sub(o.InfoAt) > observed.IdleInfoAge ||
			o.InfoAt.Before(v.Memory.Master.Absence.EndedAt), o.InfoAt.Before(v.Memory.Roles.SuspendedAt):
			return false
		case !primary && lineage.IsForeign(v, in, o.Info):
		case (o.Info.Role == raftfsm.RoleMaster) != primary:
			return false
		}
	}
	return v.Responds(m.Address)
}

// divergedSinceBackup returns the replicas of a restored group that may have data which the
// committed master never had, and that replicate from another instance. Their master may have been
// promoted after the backup and be unreachable now. Repointing them would discard that data.
func divergedSinceBackup(v observed.View, master *detector.Info) []raftfsm.Addr {
	if !v.Master.Restored {
		return nil
	}
	var out []raftfsm.Addr
	for _, in := range v.Replicas() {
		i, _ := v.Info(in.Addr)
		if i == nil || i.Role != raftfsm.RoleReplica || topology.IgnoredForMaintenance(in, i) {
			continue
		}
		own, its := master.History(), i.History()
		at, err := i.MasterAddr()
		switch {
		case err == nil && at == v.Master.Address, its.SameHistory(own), own.HasAllOf(its):
		case lineage.FollowsReplica(v, i), its.Related(own):
			out = append(out, in.Addr)
		}
	}
	return out
}

// adoptPromotedDuringOutage returns the step that adopts a second master which was promoted while
// the committed master was away. Neither the returned master nor a replica may have data that the
// promoted instance is missing. It may return a Measure first. It returns nil if the adoption is
// not safe, and an operator must then choose.
func adoptPromotedDuringOutage(v observed.View, rivals []raftfsm.Addr) steps.Step {
	away := v.Memory.Master.Absence
	justBack := away.FirstInfo != nil && v.Now.Sub(away.EndedAt) <= topology.ConnectTimeout
	master, _ := v.Observe(v.Master.Address)
	if len(rivals) != 1 || !justBack && !master.Untouched() {
		return nil
	}
	if stale := v.StaleAddrs(); len(stale) > 0 {
		return steps.Measure{
			Instances: stale, Reason: "the master is back, and another instance is also a master", For: v.ProbePeriod(),
		}
	}
	next, ok := lineage.PromotedSuccessor(v)
	if !ok || v.DownByQuorum(next) || isUnadoptableAfterRestart(v, next) {
		return nil
	}
	promoted, _ := v.Info(next)
	// Unless a member was promoted, proxies may have released replies since the readings below.
	if v.Master.Sync != nil && !lineage.HasAcknowledgedWrites(v, next, promoted) {
		return nil
	}
	if !(justBack && hasNothingPastPromotion(away.FirstInfo, promoted)) && !masterUnusedSinceRestart(v, master, next) {
		return nil
	}
	for _, in := range v.Replicas() {
		if i, _ := v.Info(in.Addr); i != nil && i.ReplID == promoted.ReplID2 && i.Offset >= promoted.SecondOffset {
			return nil
		}
	}
	return steps.Adopt{
		Address: next,
		Reason: fmt.Sprintf(
			"it was promoted while %s was down, and the old master came back with no unreplicated writes",
			v.Master.Address,
		),
	}
}

// masterUnusedSinceRestart reports whether the master has accepted no write since its restart, and
// loaded no more data than a manually promoted replica that is in use. This needs no memory of the
// outage, so it also works if the nodes start after the master.
func masterUnusedSinceRestart(v observed.View, master *detector.Observation, successor raftfsm.Addr) bool {
	in, _ := v.Master.Instance(successor)
	promoted, _ := v.Info(successor)
	restarted := !master.Start.Promoted && promoted.ReplID2 != master.Info.ReplID
	if !restarted || !master.Untouched() || in.RoleBefore == raftfsm.RoleReplica || !isUsedAsMaster(v, successor) {
		return false
	}
	if loaded := master.Start.Parent; loaded.ReplID != "" {
		return promoted.History().HasAllOf(detector.History{ReplID: loaded.ReplID, Offset: max(loaded.Offset, 0)})
	}
	return !master.Info.Dataset().HasSignificantlyMore(raftfsm.KeyCount{Total: promoted.Keys}) // an AOF has no offsets
}

// hasNothingPastPromotion reports whether a master came back without keys, or with no data past the
// point at which the promoted instance branched off. The argument back must be the master's first
// INFO after its return, because PINGs raise the offset in any later INFO.
//
// A master that loaded an RDB file has begun a new history, and its previous history ends where the
// file does. An AOF stores no history, so data from an AOF cannot be compared.
func hasNothingPastPromotion(back, promoted *detector.Info) bool {
	had := back.History()
	if had.ReplID2 == promoted.ReplID2 && had.Offset < had.SecondOffset {
		had.ReplID, had.Offset = had.ReplID2, had.SecondOffset-1
	}
	return back.Keys == 0 || promoted.History().HasAllOf(had)
}

// restartedAsReplicaWait is how long the leader waits before it acts on a master that has become a
// replica through a restart. The wait is short, because the role comes from a configuration file
// and not from an operator's command.
const restartedAsReplicaWait = time.Second

// voteWithdrawalWait is how long the leader waits for the down votes against a second master that
// responds again to be withdrawn. Clients are sent to a replica during that time.
const voteWithdrawalWait = 10 * time.Second

// hasVotedDownRival reports whether the committed master is a replica, and another master responds to this node
// although a quorum has voted it down.
func hasVotedDownRival(v observed.View) bool {
	return v.MasterIsReplica() && slices.ContainsFunc(lineage.OtherMasters(v), v.DownByQuorum)
}

// racedFailoverWait is how long the leader waits before it acts on a master that was demoted
// manually during a failover, or within racedFailoverWindow of its end. That command was meant for
// the previous roles. A new master is read at least every 2 s, so writes fail for less than 3 s.
const racedFailoverWait, racedFailoverWindow = 500 * time.Millisecond, 10 * time.Second

// demotionRacedFailover reports whether the master became a replica during a failover, or within
// racedFailoverWindow after one.
func demotionRacedFailover(v observed.View) bool {
	all := v.Failovers()
	return v.Master.Failover != nil ||
		len(all) > 0 && v.Memory.Master.ReplicaSince.Sub(time.UnixMilli(all[0].EndedAtMs)) < racedFailoverWindow
}

// handleMasterAsReplica returns the step for a committed master that reports the replica role, and
// never returns nil. The argument masters lists the other instances that report the master role. A
// master that was promoted from this group is adopted. Any other master normally causes a hold,
// unless an operator has enforced the committed master, which is then promoted again. If there is
// no other master, [appointMaster] decides after a wait.
func handleMasterAsReplica(v observed.View, master *detector.Info, masters []raftfsm.Addr) steps.Step {
	m := v.Master
	if v.MasterRecord().Role != raftfsm.RoleReplica {
		return steps.Rest{Reason: "the master's role is not committed yet"}
	}
	if successor, ok := adoptableSuccessor(v); ok && !operatorDecidedAgainst(v, successor) {
		return steps.Adopt{
			Address: successor,
			Reason:  fmt.Sprintf("it was promoted from a replica to master, and %s is now a replica", m.Address),
		}
	}
	if !slices.ContainsFunc(masters, func(a raftfsm.Addr) bool { return !awaitsDemotion(v, a, master) }) {
		// ignore all or none, because next to a third master an old master may have the most data
		masters = nil
	}
	if step := handleSwappedRoles(v, master, masters); step != nil {
		return step
	}
	if slices.ContainsFunc(masters, v.DownByQuorum) && !m.Enforce &&
		v.Now.Sub(v.Memory.Master.VotedDownRivalSince) < voteWithdrawalWait {
		return steps.Measure{
			Instances: masters, Reason: "an instance responds again, so its down votes may soon be withdrawn",
			For: v.ProbePeriod(),
		}
	}
	if isOnlyMasterOfEmptyGroup(v, master, masters) {
		return steps.Adopt{
			Address: masters[0],
			Reason:  fmt.Sprintf("%s has restarted as a replica, and no instance has any data", m.Address),
		}
	}
	lostChosenData := lineage.EmptyWhileOthersHaveKeys(v, m.Address, master) || lineage.WouldUndoRestore(v, m.Address)
	if len(masters) > 0 && (!m.Enforce || lostChosenData) {
		return topology.HoldIfFresh(v, masters,
			fmt.Sprintf("%s, and the recorded master %s reports that it is a replica",
				describeUnadopted(v, masters), m.Address))
	}
	if step := abortFailoverCommand(v); step != nil { // Until then, Redis rejects a promotion.
		return step
	}
	if len(masters) > 0 && !master.SyncInProgress {
		return steps.Reappoint{
			Reason: fmt.Sprintf("an operator chose it as the master instead of %s", observed.JoinAddrs(masters)),
		}
	}
	if lineage.SteppedDownInAbortedFailover(v, master) {
		return steps.Reappoint{Reason: fmt.Sprintf("the failover was aborted, and %s is still a replica", m.Address)}
	}
	gracePeriod := m.Options.DownAfter // an operator may be in the middle of a manual switchover
	if restartedAsReplica(v) {
		gracePeriod = min(gracePeriod, restartedAsReplicaWait)
	}
	if demotionRacedFailover(v) {
		gracePeriod = min(gracePeriod, racedFailoverWait)
	}
	if wait := v.Now.Sub(v.Memory.Master.ReplicaSince); wait < gracePeriod {
		return steps.Measure{
			Instances: v.AllAddrs(), Reason: "the master reports that it is a replica",
			For: min(v.ProbePeriod(), gracePeriod-wait),
		}
	}
	at, _ := master.MasterAddr()
	if owner, known := v.State.Owner(at); known && owner.Name != m.Name && v.MasterRecord().Replaced {
		return planFailover(v, v.Memory.Master.ReplicaSince,
			fmt.Sprintf("a different Redis process now runs at %s and is a replica of %s, which belongs to master %s",
				m.Address, at, owner.Name), "")
	}
	// A replica whose readings are merely late may have more data than the master.
	stale, waited := v.StaleAddrs(), v.Now.Sub(v.Memory.Master.ReplicaSince)
	awaitsLate := slices.ContainsFunc(stale, v.ExpectsInfo) && waited < observed.FailoverTimeout(m.Options)
	if len(stale) > 0 && waited < 2*m.Options.DownAfter || awaitsLate {
		return steps.Measure{Instances: stale, Reason: "the master reports that it is a replica", For: v.ProbePeriod()}
	}
	if move, moved := lineage.MasterMoved(v); moved && !m.Enforce {
		return topology.HoldIfFresh(v, nil, describeMove(move))
	}
	return appointMaster(v, v.Memory.Master.ReplicaSince, fmt.Sprintf("%s reports that it is a replica", m.Address))
}

// isOnlyMasterOfEmptyGroup reports whether the committed master has made a safe restart, one other member is a master,
// and fresh readings show that no instance has any data. A hold would then protect nothing.
func isOnlyMasterOfEmptyGroup(v observed.View, master *detector.Info, masters []raftfsm.Addr) bool {
	m := v.Master
	if len(masters) != 1 || !restartedAsReplica(v) || !master.ReplicatesFromUnusedAddr() || m.Sync != nil || m.Enforce {
		return false
	}
	mayHaveData := func(in raftfsm.Instance) bool {
		i, fresh := v.Info(in.Addr)
		return !fresh || i.Loading || i.HasData()
	}
	a := masters[0]
	return m.IsMember(a) && !m.InMaintenance(a) && !v.DownByQuorum(a) && !adoptionNeedsOperator(v, a) &&
		!slices.ContainsFunc(m.Instances, mayHaveData)
}

// restartedAsReplica reports whether a committed master with the replica role got that role through a restart, and
// not from an operator.
func restartedAsReplica(v observed.View) bool {
	return v.MasterRecord().RoleBefore == raftfsm.RoleMaster
}

// operatorDecidedAgainst reports whether an operator has just ended a hold in favor of the committed master, and not
// of the instance at a. The instance's waiver shows that. A restart of the master ends the waiver, because the data must
// be compared again, but it does not reverse the choice.
func operatorDecidedAgainst(v observed.View, a raftfsm.Addr) bool {
	in, _ := v.Master.Instance(a)
	return v.Master.Enforce && (in.Waiver == raftfsm.WaiverMasterChosen || restartedAsReplica(v))
}

// describeUnadopted names the other instances that report the master role, and the reason why none is adopted.
func describeUnadopted(v observed.View, masters []raftfsm.Addr) string {
	names := observed.JoinAddrs(masters)
	switch {
	case len(masters) > 1:
		return names + " report that they are masters"
	case lineage.SyncRejectsSuccessor(v, masters[0]):
		return names + " reports that it is a master but may be missing acknowledged writes"
	}
	return names + " reports that it is a master but is not a promoted replica of this group"
}

// awaitsDemotion reports whether the second master at address a is left over from a failover, and
// no operator has failed back to it. That requires that the committed master, whose INFO is master,
// has made a safe restart, or replicates from another member and does not have the history of a.
func awaitsDemotion(v observed.View, a raftfsm.Addr, master *detector.Info) bool {
	i, _ := v.Info(a)
	at, _ := master.MasterAddr()
	_, member := v.Master.Instance(at)
	targetsOther := member && at != a && !master.History().SameHistory(i.History())
	restartedSafely := master.ReplicatesFromUnusedAddr() && restartedAsReplica(v)
	return (targetsOther || restartedSafely) && lineage.LeftByFailover(v, a)
}

// handleSwappedRoles returns the step for a restart that has swapped the roles: as their
// configuration files dictate, the committed master now replicates from another member that has the
// master role. That member is adopted once the resync has finished. If it is empty or has replaced data,
// or an operator has decided against it, the committed master is promoted again instead.
// The result is nil if this is not the situation, or if [adoptionNeedsOperator].
func handleSwappedRoles(v observed.View, master *detector.Info, masters []raftfsm.Addr) steps.Step {
	at, err := master.MasterAddr()
	targetsOtherMaster := err == nil && len(masters) == 1 && masters[0] == at
	if !restartedAsReplica(v) || !targetsOtherMaster || !v.Master.IsMember(at) || v.DownByQuorum(at) {
		return nil
	}
	i, fresh := v.Info(at)
	switch {
	case !fresh:
		return steps.Measure{
			Instances: []raftfsm.Addr{at}, Reason: "the roles changed after a restart", For: v.ProbePeriod(),
		}
	case lineage.WouldUndoRestore(v, v.Master.Address):
		return nil
	case lineage.WouldUndoRestore(v, at) && candidates.ReappointRelation(v, master) != lineage.None:
		return steps.Reappoint{
			Reason: fmt.Sprintf("it was restarted as a replica of %s, which has the data that a restore replaced", at),
		}
	case lineage.EmptyWhileOthersHaveKeys(v, at, i):
		return steps.Reappoint{Reason: fmt.Sprintf("it was restarted as a replica of %s, which has no data", at)}
	case operatorDecidedAgainst(v, at) && master.HasData() && !master.InSync():
		return steps.Reappoint{Reason: fmt.Sprintf("an operator chose it as the master instead of %s", at)}
	case adoptionNeedsOperator(v, at):
		return nil
	case master.InSync() && master.History().SameHistory(i.History()):
		return steps.Adopt{
			Address: at, Reason: fmt.Sprintf("after a restart it is the master, and %s is its in-sync replica",
				v.Master.Address),
		}
	case v.Now.Sub(v.Memory.Master.ReplicaSince) < observed.FailoverTimeout(v.Master.Options):
		return steps.Measure{
			Instances: v.AllAddrs(),
			Reason:    fmt.Sprintf("the master restarted as a replica of %s and is resyncing from it", at),
			For:       v.ProbePeriod(),
		}
	}
	return nil
}

// appointMaster returns the step for a group that has had no master since the given time, because
// the committed master responds but reports the replica role. The committed master is promoted
// again unless a replica has better data, in which case the group fails over. The step may first
// wait, up to failover-timeout, for an instance that may have more data. An instance with the data
// of a master outside the group is never promoted automatically.
func appointMaster(v observed.View, since time.Time, reason string) steps.Step {
	master, _ := v.Info(v.Master.Address)
	own, sel := candidates.ReappointRelation(v, master), candidates.Select(v, raftfsm.Addr{})
	if !sel.OK && own > lineage.FromAOF {
		sel = candidates.SelectRemote(v) // Outdated data must not replace a better copy in another zone.
	}
	best, _ := v.Info(sel.Best)
	connected := best != nil && best.MasterLinkUp && lineage.TargetsMaster(v.Master, best)
	if connected && best.ReplID != master.ReplID && readBefore(v, v.Master.Address, sel.Best) {
		return steps.Measure{
			Instances: []raftfsm.Addr{v.Master.Address},
			Reason:    "the master may have been promoted since its last INFO", For: v.ProbePeriod(), Urgent: true,
		}
	}
	its := candidates.BestRelation(v, sel)
	bothOlder := own == lineage.Older && its == lineage.Older
	replicaIsBetter := own > its && !lineage.AOFHasWritesMissedBy(v, sel.Best) &&
		!lineage.MasterFileOutranks(v, sel.Best)
	if own == lineage.None || replicaIsBetter || bothOlder && looksNewer(best, master) {
		return planFailover(v, since, reason, "")
	}
	if deadline := since.Add(observed.FailoverTimeout(v.Master.Options)); own > lineage.FromAOF &&
		v.Now.Before(deadline) {
		if until, why := candidates.LastResortWait(v, v.Master.Address, own, deadline); !until.IsZero() {
			return steps.Measure{
				Instances: v.AllAddrs(), Reason: why + ", until " + until.UTC().Format(observed.TimeFormat),
				For: min(v.ProbePeriod(), until.Sub(v.Now)),
			}
		}
	}
	return steps.Reappoint{Reason: fmt.Sprintf("%s, and %s", reason, candidates.ReappointReasons[own])}
}

// looksNewer reports whether replica a seems to have newer data than replica b, when the state
// knows nothing about either. It compares offsets if they have the same history, and otherwise
// guesses by key count.
func looksNewer(a, b *detector.Info) bool {
	if a.History().SameHistory(b.History()) && min(a.Offset, b.Offset) > 1 {
		return a.Offset > b.Offset
	}
	return a.Keys > b.Keys
}

// readBefore reports whether the last INFO of a is older than that of b.
func readBefore(v observed.View, a, b raftfsm.Addr) bool {
	first, _ := v.Observe(a)
	second, _ := v.Observe(b)
	return first.InfoAt.Before(second.InfoAt)
}
