package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/backoff"
	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// continueFailover is the rule that drives an open failover or switchover up to the switch of the
// master. It returns nil if none is open, or if it has already switched.
func continueFailover(v observed.View) steps.Step {
	f := v.Master.Failover
	if f == nil || f.Switched {
		return nil
	}
	if f.Kind == raftfsm.KindPlanned {
		return continueSwitchover(v, f)
	}
	step := continueUnplanned(v, f)
	// After a slow commit of the failover, a resync may be about to begin. The promotion needs only the new readings,
	// whereas a quarantine would need another commit, and would not protect the candidate.
	justBegun := v.Now.Sub(v.Memory.Open.Since) < detector.OverdueAfter+v.ReadingDelay
	if _, reads := step.(steps.Measure); reads && justBegun && v.ExpectsInfo(f.To) {
		return step
	}
	return quarantineIfDelayed(v, step)
}

// continueUnplanned returns the next step of an automatic or forced failover that has not switched yet.
func continueUnplanned(v observed.View, f *raftfsm.Failover) steps.Step {
	m := v.Master
	candidate, _ := v.Info(f.To)
	promoted := isCandidatePromoted(v, f) && !lineage.CandidateIsEmpty(v, f, candidate)
	if f.LostRunID != "" &&
		(awaitsFreshInfo(v, m.Address) || lineage.FindRestartLoss(v).RunID == "" &&
			slices.ContainsFunc(v.AllAddrs(), func(a raftfsm.Addr) bool { return awaitsFreshInfo(v, a) })) {
		return steps.Measure{
			Instances: v.AllAddrs(), Reason: "re-checking how much data the master lost",
			For: v.ProbePeriod(), Urgent: true,
		}
	}
	if reason := abortReason(v, f, promoted); reason != "" {
		return steps.End{Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted, Reason: reason, TimedOut: failoverTimedOut(v)}
	}
	if f.Kind == raftfsm.KindAutomatic && m.IsODown() && confirmedVotes(v) < m.Options.Quorum {
		return firstOf(recheckOldVotes(v), steps.Rest{
			Reason: "the down votes have not been confirmed since the leader was elected", For: votePollInterval(v),
		})
	}
	if promoted {
		return steps.Promote{Failover: f, AlreadyPromoted: true}
	}
	sel := candidates.Reselect(v, f)
	for _, c := range sel.Candidates {
		if c.Addr != f.To {
			continue
		}
		return promoteOrReplace(v, f, c, sel)
	}
	return tryNextCandidate(v, f, sel, fmt.Sprintf("%s no longer belongs to this group", f.To))
}

// isCandidatePromoted reports whether the candidate of a failover has already been promoted.
func isCandidatePromoted(v observed.View, f *raftfsm.Failover) bool {
	i, _ := v.Info(f.To)
	return lineage.IsPromoted(v, f.To) && !lineage.SyncCandidateLostData(v, i)
}

// abortReason returns why a failover that has not switched yet must be aborted, or "" if it
// continues. A hold or an expired failover-timeout can abort any failover, but a pause or a
// recovered master aborts only an automatic one. promoted is true if the candidate is already a
// master.
func abortReason(v observed.View, f *raftfsm.Failover, promoted bool) string {
	m := v.Master
	bothRespond := v.Responds(m.Address) && v.Responds(f.To)
	switch {
	case m.Hold != nil && !(f.Kind == raftfsm.KindAutomatic && failsOverDespiteHold(v)):
		return "the master is held: " + m.Hold.Reason
	case failoverTimedOut(v):
		return fmt.Sprintf("failover-timeout (%s) expired", observed.FailoverTimeout(m.Options))
	case f.Kind != raftfsm.KindAutomatic:
		return ""
	case lineage.ReplacesLossyMaster(v, f) && !promoted && bothRespond && lineage.FindRestartLoss(v).RunID == "":
		return "no replica still has the data that the master lost"
	case !promoted && bothRespond && fence.AllMembersLostData(v):
		// the set cannot change while the failover is open
		return "no member of the in-sync set still has its data"
	case m.Pause != nil && !promoted:
		return "the master is paused: " + m.Pause.Reason
	case !m.IsODown() && v.MasterRecord().Role != raftfsm.RoleReplica && !lineage.MasterLostCandidateData(v, f) &&
		!lineage.ReplacesLossyMaster(v, f):
		return fmt.Sprintf("master %s is no longer objectively down", m.Address)
	}
	return ""
}

// failoverTimedOut reports whether failover-timeout has expired since the first failover of the
// current chain.
func failoverTimedOut(v observed.View) bool {
	return v.Now.Sub(v.Memory.Open.ChainSince) > observed.FailoverTimeout(v.Master.Options)
}

// promoteOrReplace returns the step that promotes the failover's candidate c. It calls
// [tryNextCandidate] instead if c is no longer eligible, or if its promotion has failed and another
// replica now ranks higher. A better replica alone never displaces c, and a candidate that the
// operator named gets namedAttempts tries. If c only lacks a fresh INFO, it returns a Measure
// during the first two probe periods of the failover, and for as long as [observed.View.ExpectsInfo].
func promoteOrReplace(v observed.View, f *raftfsm.Failover, c raftfsm.Candidate, sel candidates.Selection) steps.Step {
	period := v.ProbePeriod()
	switch {
	case c.Rejection == "" && candidates.IsForcedToNamed(f) && v.Memory.Attempts.Failed[f.To] >= namedAttempts:
		return tryNextCandidate(v, f, sel, fmt.Sprintf("promoting %s failed", f.To))
	case c.Rejection == "":
		return steps.Promote{Failover: f}
	case (c.Rejection == candidates.RejectStale || c.Rejection == candidates.RejectUnseen) &&
		(v.Now.Sub(v.Memory.Open.Since) < 2*period || v.ExpectsInfo(f.To)):
		return steps.Measure{
			Instances: []raftfsm.Addr{f.To}, Reason: "the candidate's last INFO is too old", For: period,
		}
	case c.Rejection == candidates.RejectOutranked &&
		(v.Memory.Attempts.Failed[f.To] == 0 ||
			candidates.HasNamedCandidate(f) && v.Memory.Attempts.Failed[f.To] < namedAttempts):
		return steps.Promote{Failover: f}
	case c.Rejection == candidates.RejectOutranked:
		return tryNextCandidate(v, f, sel, fmt.Sprintf("promoting %s failed", f.To))
	}
	why := fmt.Sprintf("%s: %s", f.To, c.Detail)
	step := tryNextCandidate(v, f, sel, why)
	if steps.OnlyWaits(step) && blocksQuarantine(v, f) {
		return steps.End{
			Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted,
			Reason: "the candidate cannot be promoted, and must be protected from a resync: " + why,
		}
	}
	return step
}

// namedAttempts is how often the leader tries to promote a replica that the operator named.
const namedAttempts = 3

// tryNextCandidate returns the step that replaces the open failover with one to the best other
// replica. [delayReplacement] can delay an automatic failover first, and a growing delay applies if
// promoting that replica has failed before. If the operator named the candidate, the step aborts the
// failover instead. If there is no other replica, or the master of an automatic failover responds
// again, it returns [transferOrRemeasure].
func tryNextCandidate(v observed.View, f *raftfsm.Failover, sel candidates.Selection, why string) steps.Step {
	if candidates.HasNamedCandidate(f) {
		return steps.End{
			Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted,
			Reason: "the requested replica could not be promoted: " + why,
		}
	}
	// Except for restart-guard, the state machine refuses an automatic failover of a master that
	// responds.
	answers := f.Kind == raftfsm.KindAutomatic && !v.Master.IsODown() && v.MasterRecord().Role != raftfsm.RoleReplica &&
		!lineage.GuardReplacesMaster(v)
	if step := awaitExpectedInfo(v, sel); step != nil {
		return step
	}
	if !sel.OK || sel.Best == f.To || answers {
		return transferOrRemeasure(v, sel)
	}
	if step := delayReplacement(v, f, sel, why); step != nil {
		return step
	}
	if failed := v.Memory.Attempts.Failed[sel.Best]; failed > 0 {
		if wait := v.Memory.Attempts.LastFailedAt.Add(promotionBackoff.Delay(failed)).Sub(v.Now); wait > 0 {
			return steps.Rest{Reason: "promotion has failed on every candidate", For: wait}
		}
	}
	return newReplacement(v, sel, why)
}

// delayReplacement applies [awaitBetterData] to the next candidate of an automatic failover. Before a wait for the
// master, it aborts the failover, because an operator cannot force a failover while another one is open.
func delayReplacement(v observed.View, f *raftfsm.Failover, sel candidates.Selection, why string) steps.Step {
	if f.Kind != raftfsm.KindAutomatic {
		return nil
	}
	if f.LostRunID == "" && awaitMaster(v, sel.Best) != nil {
		return steps.End{
			Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted,
			Reason: fmt.Sprintf("%s; the next candidate, %s, is missing too many writes", why, sel.Best),
		}
	}
	return awaitBetterData(v, sel, f.LostRunID)
}

// promotionBackoff is the delay before a candidate is chosen again after failed promotions.
var promotionBackoff = backoff.Policy{First: 100 * time.Millisecond, Max: 10 * time.Second}

// continueSwitchover returns the next step of a switchover that has not switched yet: it commits
// the switch if the candidate is already promoted, rolls back if the switchover cannot finish, and
// otherwise continues the handover. Before a rollback, it may wait for a fresh INFO from the
// candidate, because an earlier leader may have promoted it.
func continueSwitchover(v observed.View, f *raftfsm.Failover) steps.Step {
	if isCandidatePromoted(v, f) {
		return steps.Promote{Failover: f, AlreadyPromoted: true}
	}
	if reason := rollbackReason(v, f); reason != "" {
		if awaitsFreshInfo(v, f.To) {
			return steps.Measure{
				Instances: []raftfsm.Addr{f.To}, Reason: "an earlier leader may have promoted the candidate",
				For: v.ProbePeriod(), Urgent: true,
			}
		}
		return steps.RollBack{Failover: f, Reason: reason}
	}
	return steps.HandOver{Failover: f}
}

// rollbackReason returns why a switchover must be rolled back, or "" if it continues.
func rollbackReason(v observed.View, f *raftfsm.Failover) string {
	m := v.Master
	o, _ := v.Observe(m.Address)
	wait := time.Duration(f.MaxWaitMs) * time.Millisecond
	switch {
	case m.Hold != nil:
		return "the master is held: " + m.Hold.Reason
	case m.IsODown() || o.Down:
		return fmt.Sprintf("master %s is down, so only a failover can replace it", m.Address)
	case v.Now.Sub(v.Memory.Open.Since) > wait:
		return fmt.Sprintf("max-wait (%s) expired", wait)
	}
	return ""
}

// awaitsFreshInfo reports whether a responding instance has not been read since this leader first
// saw the failover, so that its INFO may predate a promotion. The leader waits for at most two
// probe periods, and the result is false after that.
func awaitsFreshInfo(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return v.Responds(a) && o.InfoAt.Before(v.Memory.Open.Since) && v.Now.Sub(v.Memory.Open.Since) < 2*v.ProbePeriod()
}

// MayHandOver reports whether an automatic failover should first try a lossless handover, because
// this node still reaches the old master although other nodes do not. If the master has been
// unresponsive for half of down-after, the attempt would only cost time.
func MayHandOver(v observed.View, f *raftfsm.Failover) bool {
	return f.Kind == raftfsm.KindAutomatic && f.LostRunID == "" && v.Responds(f.From) && !v.Unresponsive(f.From)
}

// newReplacement returns the step that replaces the open failover with one to the selected replica.
// It carries over the original reason, and the old master's offset unless a higher one has been
// read.
func newReplacement(v observed.View, sel candidates.Selection, why string) steps.Begin {
	f := v.Master.Failover
	b := NewBegin(v, sel, f.Kind, frozen.ReplacementReason(f.OriginalReason(), f.Epoch, why))
	b.FirstReason, b.NoData = f.OriginalReason(), f.FoundNoData()
	b.Replaces, b.LostRunID = f.Epoch, f.LostRunID
	if b.LostRunID == "" && !v.Master.IsODown() {
		// the master has meanwhile come back without its data
		b.LostRunID = lineage.FindRestartLoss(v).RunID
	}
	if f.OldOffset >= 0 && b.OldReplID == f.OldReplID && b.OldOffset <= f.OldOffset {
		b.OldOffset, b.OldOffsetAgeMs = f.OldOffset, f.OldOffsetAgeMs+v.Now.Sub(v.Memory.Open.Since).Milliseconds()
	}
	return b
}
