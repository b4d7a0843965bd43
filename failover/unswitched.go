package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// beforeSwitch returns the next step of a failover whose master is not switched yet.
func beforeSwitch(v observed.View) steps.Step {
	m, f := v.Master, v.Master.Failover
	if f == nil || f.Switched {
		return nil
	}
	if f.Kind == raftfsm.KindPlanned {
		return switching(v, f)
	}
	candidate, _ := v.Info(f.To)
	promoted := lineage.Promoted(v, f.To) && !lineage.CandidateIsEmpty(f, candidate)
	if f.LostRunID != "" && (unread(v, m.Address) || lineage.LostData(v).RunID == "" && slices.ContainsFunc(v.Members(), func(a raftfsm.Addr) bool { return unread(v, a) })) {
		return steps.Measure{Instances: v.Members(), Reason: "re-checking how much data the master lost", For: v.ProbePeriod(), Urgent: true}
	}
	if reason := calledOff(v, f, promoted); reason != "" {
		return steps.End{Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted, Reason: reason, Late: late(v)}
	}
	if f.Kind == raftfsm.KindAutomatic && m.IsODown() && confirmed(v) < m.Options.Quorum {
		return steps.Rest{Reason: "the down votes have not been confirmed since the leader was elected", For: confirming(v)}
	}
	if promoted {
		return steps.Promote{Failover: f, Already: true}
	}
	sel := candidates.SelectFor(v, f)
	for _, c := range sel.Candidates {
		if c.Addr != f.To {
			continue
		}
		return carryOn(v, f, c, sel)
	}
	return another(v, f, sel, fmt.Sprintf("%s no longer belongs to this group", f.To))
}

// calledOff returns why a failover that has not switched must end; "" where it goes on.
func calledOff(v observed.View, f *raftfsm.Failover, promoted bool) string {
	m := v.Master
	switch {
	case m.Hold != nil && !(f.Kind == raftfsm.KindAutomatic && mayLeaveHold(v)):
		return "the master is held: " + m.Hold.Reason
	case late(v):
		return fmt.Sprintf("failover-timeout (%s) expired", observed.FailoverTimeout(m.Options))
	case f.Kind != raftfsm.KindAutomatic:
		return ""
	case lineage.IsReplaced(v, f) && !promoted && v.Answers(m.Address) && v.Answers(f.To) && lineage.LostData(v).RunID == "":
		return "no replica still has the data that the master lost"
	case m.Pause != nil && !promoted:
		return "the master is paused: " + m.Pause.Reason
	case !m.IsODown() && v.Fact().Role != raftfsm.RoleReplica && !lineage.MasterLostData(v, f) && !lineage.IsReplaced(v, f):
		return fmt.Sprintf("master %s is no longer objectively down", m.Address)
	}
	return ""
}

// late reports whether the chain of failovers has had its time.
func late(v observed.View) bool {
	return v.Now.Sub(v.Memory.Open.ChainSince) > observed.FailoverTimeout(v.Master.Options)
}

// carryOn promotes the failover's candidate, or another one where it cannot be promoted or has failed and another is better.
func carryOn(v observed.View, f *raftfsm.Failover, c raftfsm.Candidate, sel candidates.Selection) steps.Step {
	period := v.ProbePeriod()
	switch {
	case c.Rejection == "" && candidates.IsNamedOrder(f) && v.Memory.Attempts.Failed[f.To] >= namedAttempts:
		return another(v, f, sel, fmt.Sprintf("promoting %s failed", f.To))
	case c.Rejection == "":
		return steps.Promote{Failover: f}
	case (c.Rejection == candidates.RejectStale || c.Rejection == candidates.RejectUnseen) && v.Now.Sub(v.Memory.Open.Since) < 2*period:
		return steps.Measure{Instances: []raftfsm.Addr{f.To}, Reason: "the candidate's last INFO is too old", For: period}
	case c.Rejection == candidates.RejectOutranked && (v.Memory.Attempts.Failed[f.To] == 0 || candidates.Named(f) && v.Memory.Attempts.Failed[f.To] < namedAttempts):
		return steps.Promote{Failover: f}
	case c.Rejection == candidates.RejectOutranked:
		return another(v, f, sel, fmt.Sprintf("promoting %s failed", f.To))
	}
	return another(v, f, sel, fmt.Sprintf("%s: %s", f.To, c.Detail))
}

// namedAttempts are made on a replica that the operator named.
const namedAttempts = 3

// another opens a failover with the best of the others: at once where no attempt on it has failed, else after a pause that grows.
// Where the operator named the candidate there is no other.
func another(v observed.View, f *raftfsm.Failover, sel candidates.Selection, why string) steps.Step {
	if candidates.Named(f) {
		return steps.End{Epoch: f.Epoch, Outcome: raftfsm.OutcomeAborted, Reason: "the requested replica could not be promoted: " + why}
	}
	// The state machine lets no automatic failover begin against a master that answers, but for restart-guard.
	answers := f.Kind == raftfsm.KindAutomatic && !v.Master.IsODown() && v.Fact().Role != raftfsm.RoleReplica && !lineage.GuardActs(v)
	if !sel.OK || sel.Best == f.To || answers {
		return stuck(v, sel)
	}
	if until, why := candidates.TooEarly(v, sel.Best); !until.IsZero() && f.Kind == raftfsm.KindAutomatic {
		return steps.Measure{Instances: v.ReplicaAddrs(), Reason: why, For: min(v.ProbePeriod(), until.Sub(v.Now)), Awaits: true}
	}
	if failed := v.Memory.Attempts.Failed[sel.Best]; failed > 0 {
		if wait := v.Memory.Attempts.At.Add(chainPause(failed)).Sub(v.Now); wait > 0 {
			return steps.Rest{Reason: "promotion has failed on every candidate", For: wait}
		}
	}
	return replace(v, sel, why)
}

// chainPause returns the pause before a candidate is named anew on which so many attempts have failed.
func chainPause(failed int) time.Duration {
	return min(100*time.Millisecond<<min(failed-1, 7), 10*time.Second)
}

// switching returns the next step of a switchover that is before its switch: forward where the candidate is promoted already, back
// where it cannot be finished in its time, else the hand-over, from wherever it stands.
func switching(v observed.View, f *raftfsm.Failover) steps.Step {
	if lineage.Promoted(v, f.To) {
		return steps.Promote{Failover: f, Already: true}
	}
	if reason := turnBack(v, f); reason != "" {
		if unread(v, f.To) {
			return steps.Measure{Instances: []raftfsm.Addr{f.To}, Reason: "an earlier leader may have promoted the candidate", For: v.ProbePeriod(), Urgent: true}
		}
		return steps.RollBack{Failover: f, Reason: reason}
	}
	return steps.HandOver{Failover: f}
}

// turnBack returns why a switchover must be rolled back; "" where it goes on.
func turnBack(v observed.View, f *raftfsm.Failover) string {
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

// unread reports whether an instance that answers was not read since this leadership has known the failover: what it says of itself
// may be from before it was promoted. It is waited for two probe periods.
func unread(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	return v.Answers(a) && o.InfoAt.Before(v.Memory.Open.Since) && v.Now.Sub(v.Memory.Open.Since) < 2*v.ProbePeriod()
}

// MayGiveWay reports whether the old master of an automatic failover may hand over first: this node hears it, whatever others
// do. One that has been silent for half of down-after would only cost time.
func MayGiveWay(v observed.View, f *raftfsm.Failover) bool {
	return f.Kind == raftfsm.KindAutomatic && f.LostRunID == "" && v.Answers(f.From) && !v.Silent(f.From)
}

// replace returns the failover that takes over from the open one, which keeps what was seen of the old master before it was opened.
func replace(v observed.View, sel candidates.Selection, why string) steps.Begin {
	f := v.Master.Failover
	b := NewBegin(v, sel, f.Kind, frozen.ReplacementReason(f.OriginalReason(), f.Epoch, why))
	if v.State.FeatureLevel() >= raftfsm.TypedReasonsLevel {
		b.FirstReason, b.NoData = f.OriginalReason(), f.FoundNoData()
	}
	b.Replaces, b.LostRunID = f.Epoch, f.LostRunID
	if b.LostRunID == "" && !v.Master.IsODown() {
		b.LostRunID = lineage.LostData(v).RunID // it has come back without its data meanwhile
	}
	if f.OldOffset >= 0 && b.OldReplID == f.OldReplID && b.OldOffset <= f.OldOffset {
		b.OldOffset, b.OldOffsetAgeMs = f.OldOffset, f.OldOffsetAgeMs+v.Now.Sub(v.Memory.Open.Since).Milliseconds()
	}
	return b
}
