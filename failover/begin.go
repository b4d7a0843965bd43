package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// beginIfDue is the rule that returns the next step toward an automatic failover, which may be a
// wait or a quarantine instead of a Begin. A failover is due if a quorum of confirmed votes
// considers the master down, or if the master restarted without its data. Otherwise, and in a
// suspended group, it returns nil.
func beginIfDue(v observed.View) steps.Step {
	m := v.Master
	if isSuspended(v) {
		return nil
	}
	if m.IsODown() {
		if confirmedVotes(v) < m.Options.Quorum {
			return recheckOldVotes(v)
		}
		step := planFailover(v, v.Memory.Master.DownSince,
			fmt.Sprintf("objectively down: %d votes, quorum %d", v.State.DownVotes(m, m.Address), m.Options.Quorum), "")
		if _, transfers := step.(steps.Transfer); transfers || steps.OnlyWaits(step) {
			return firstOf(quarantine(v), step)
		}
		return step
	}
	l := lineage.FindRestartLoss(v)
	if step := quarantineUnpromotable(v, l); step != nil {
		return step
	}
	switch {
	case len(l.Stale) > 0:
		return steps.Measure{
			Instances: l.Stale, Reason: cmp.Or(l.Reason, "the master was restarted"),
			For: lineage.ReplyTimeout, Urgent: true,
		}
	case l.RunID != "":
		return quarantineIfDelayed(v, planFailover(v, l.At, l.Reason, l.RunID))
	}
	return nil
}

// planFailover returns the next step toward a failover that has been due since the given time. That
// is a Begin if nothing is in the way. Otherwise the step waits, adopts an instance that is already
// a master, holds the group or transfers leadership. It never returns nil.
//
// It waits for replicas with a stale INFO, because one of them may have the most recent data. After one probe
// period, only [awaitExpectedInfo] applies, until failover-timeout. The argument lostRunID is the run ID of a master
// that restarted without its data, or "".
func planFailover(v observed.View, due time.Time, reason, lostRunID string) steps.Step {
	if wait := v.Memory.Attempts.RetryAt.Sub(v.Now); wait > 0 {
		return steps.Rest{
			Reason: fmt.Sprintf("backing off after aborted failovers (%d so far)", v.Memory.Attempts.Aborted),
			For:    wait,
		}
	}
	period := v.ProbePeriod()
	sel := candidates.Select(v, raftfsm.Addr{})
	if len(sel.Stale) > 0 && v.Now.Sub(due) < period {
		if lostRunID != "" {
			// the guard does not wait longer for an unresponsive replica
			period = lineage.ReplyTimeout
		}
		return steps.Measure{Instances: sel.Stale, Reason: "a failover is due", For: period}
	}
	if step := awaitExpectedInfo(v, sel); step != nil && v.Now.Sub(due) < observed.FailoverTimeout(v.Master.Options) {
		if !sel.OK { // The master may return empty during the wait.
			return firstOf(detachRemoteReplica(v), step)
		}
		return step
	}
	if why := candidates.HoldObstacle(v, sel); why != "" {
		return steps.Rest{Reason: why}
	}
	if step := adoptExternalPromotion(v); step != nil && v.Master.Hold == nil {
		return step
	}
	if !sel.OK {
		if successor, ok := adoptableSuccessor(v); ok && !v.Master.InMaintenance(successor) {
			return steps.Adopt{
				Address: successor,
				Reason:  "it was already promoted from a replica to master, and no other replica can be promoted",
			}
		}
		return firstOf(adoptOnlyOtherMaster(v, due), transferOrRemeasure(v, sel))
	}
	if step := adoptAbortedCandidate(v, sel); step != nil {
		return step
	}
	if step := awaitBetterData(v, sel, lostRunID); step != nil {
		return step
	}
	if wait := cooldownLeft(v); wait > 0 && lostRunID == "" {
		return steps.Rest{Reason: "after repeated failovers, failover-cooldown delays the next one until " +
			v.Now.Add(wait).UTC().Format(observed.TimeFormat), For: wait}
	}
	b := NewBegin(v, sel, raftfsm.KindAutomatic, reason)
	b.LostRunID = lostRunID
	if candidates.BestRelation(v, sel) == lineage.Empty {
		b.NoData, b.Reason = true, reason+"; no instance is known to have any data"
	}
	return b
}

// adoptOnlyOtherMaster returns the step that adopts the only other master with data, once a failover without a
// candidate has been due for failover-timeout. If that instance has only a leftover RDB file, the step waits for the
// failed master instead. Otherwise the result is nil.
func adoptOnlyOtherMaster(v observed.View, due time.Time) steps.Step {
	only, ok := lineage.OnlyOtherMasterWithData(v)
	switch {
	case !ok, !lineage.SyncAllowsAdoption(v, only), adoptionNeedsOperator(v, only):
		return nil
	case candidates.HasOnlyLeftoverFile(v, only):
		return awaitMaster(v, only)
	case v.Now.Sub(due) < observed.FailoverTimeout(v.Master.Options), candidates.MayHaveOnlyLeftoverFile(v, only):
		return nil
	}
	return steps.Adopt{
		Address: only, Reason: "it reports that it is a master and has data, and no replica can be promoted",
	}
}

// awaitExpectedInfo returns a Measure if the selection has skipped a replica only because this node was too busy to
// read it, and nil otherwise. It reads all replicas, because their readings could otherwise expire in turn.
func awaitExpectedInfo(v observed.View, sel candidates.Selection) steps.Step {
	if !slices.ContainsFunc(sel.Stale, v.ExpectsInfo) {
		return nil
	}
	return steps.Measure{Instances: v.ReplicaAddrs(), Reason: "a replica's last INFO is too old", For: v.ProbePeriod()}
}

// rememberAttempts returns the updated record of failed attempts. Each aborted failover doubles the
// delay before the next one. All attempts are forgotten once the master is healthy, and the
// failures of one replica are forgotten when an operator forces a failover to it.
func rememberAttempts(v observed.View) observed.Attempts {
	m, mem := v.Master, v.Memory.Attempts
	if !m.IsODown() && (m.Failover == nil || m.Failover.Switched) && !v.MasterIsReplica() {
		return observed.Attempts{}
	}
	if f := m.Failover; f != nil && f.Epoch != v.Memory.Open.Epoch && candidates.IsForcedToNamed(f) {
		mem.Failed = maps.Clone(mem.Failed)
		delete(mem.Failed, f.To)
	}
	if failoverJustEnded(v) && wasAborted(v, v.Memory.Open.Epoch) {
		mem.Aborted++
		afterAbort := backoff.Policy{First: time.Second, Max: observed.FailoverTimeout(m.Options)}
		mem.RetryAt = v.Now.Add(afterAbort.Delay(mem.Aborted))
	}
	return mem
}

// wasAborted reports whether the group's last failover has the given epoch, was automatic, and
// ended without a switch.
func wasAborted(v observed.View, epoch uint64) bool {
	h := v.Master.History
	if len(h) == 0 {
		return false
	}
	last := h[len(h)-1]
	return last.Epoch == epoch && !last.Switched && last.Kind == raftfsm.KindAutomatic
}

// cooldownLeft returns how much longer the state machine refuses automatic failovers because of
// failover-cooldown. The cooldown does not apply to manual failovers, or to a failover that
// replaces another.
func cooldownLeft(v observed.View) time.Duration {
	return time.Duration(v.Master.CooldownLeftMs(v.Now.UnixMilli())) * time.Millisecond
}

// transferOrRemeasure returns the step for a due failover that has no candidate. It returns a
// Measure of the replicas, unless [detachRemoteReplica] or [transferForCandidate] has a step.
func transferOrRemeasure(v observed.View, sel candidates.Selection) steps.Step {
	if step := detachRemoteReplica(v); step != nil {
		return step
	}
	if step := transferForCandidate(v, sel); step != nil {
		return step
	}
	return steps.Measure{
		Instances: v.ReplicaAddrs(), Reason: "a failover is due, but no replica can be promoted", For: v.ProbePeriod(),
	}
}

// NewBegin returns the step that opens a failover to the selected replica. The selection must be
// OK.
func NewBegin(v observed.View, sel candidates.Selection, kind raftfsm.FailoverKind, reason string) steps.Begin {
	m := v.Master
	b := steps.Begin{
		Kind: kind, Generation: m.Generation, From: m.Address, To: sel.Best,
		Candidates: sel.Candidates, Reason: reason,
		OldOffset: -1, OldOffsetAgeMs: -1, OldReplID: v.MasterRecord().ReplID,
	}
	if o, ok := v.Observe(m.Address); ok && o.Info != nil && !isOutdated(o.Info, v.MasterRecord()) {
		b.OldOffset, b.OldOffsetAgeMs = o.Info.Offset, v.Now.Sub(o.InfoAt).Milliseconds()
		b.OldReplID = o.Info.ReplID
	}
	candidate, _ := v.Info(sel.Best)
	b.InSync = lineage.HasAcknowledgedWrites(v, sel.Best, candidate)
	b.Dropped = candidates.DroppedWrites(v, sel.Best)
	return b
}

// isOutdated reports whether an INFO of the master predates its promotion. That happens if another
// leader promoted it and this node has not read it since.
func isOutdated(i *detector.Info, fact raftfsm.Instance) bool {
	return i.Role == raftfsm.RoleReplica && fact.Role == raftfsm.RoleMaster && i.ReplID != fact.ReplID
}
