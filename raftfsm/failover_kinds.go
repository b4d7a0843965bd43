package raftfsm

import raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"

// FailoverKind distinguishes automatic failovers, forced failovers and planned switchovers.
type FailoverKind = raftlogv1.FailoverKind

// These are the kinds of failovers.
const (
	KindAutomatic = raftlogv1.FailoverKind_FAILOVER_KIND_AUTOMATIC
	KindForced    = raftlogv1.FailoverKind_FAILOVER_KIND_FORCED
	KindPlanned   = raftlogv1.FailoverKind_FAILOVER_KIND_PLANNED
)

// FailoverOutcome is how a failover ended.
type FailoverOutcome = raftlogv1.FailoverOutcome

// These are the outcomes of a failover.
const (
	OutcomeCompleted = raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED
	OutcomeTimedOut  = raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_TIMED_OUT
	OutcomeAborted   = raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_ABORTED
	OutcomeOvertaken = raftlogv1.FailoverOutcome_FAILOVER_OUTCOME_OVERTAKEN
)

// These are the kinds of [Loss].
const (
	LossUnknown    = raftlogv1.LossKind_LOSS_KIND_UNKNOWN
	LossLowerBound = raftlogv1.LossKind_LOSS_KIND_LOWER_BOUND
	LossExact      = raftlogv1.LossKind_LOSS_KIND_EXACT
)

// These are the kinds of corrections, which record what the leader found or fixed outside a
// failover.
const (
	CorrectionDemoted   = raftlogv1.CorrectionKind_CORRECTION_KIND_DEMOTED
	CorrectionRepointed = raftlogv1.CorrectionKind_CORRECTION_KIND_REPOINTED
	CorrectionSentinels = raftlogv1.CorrectionKind_CORRECTION_KIND_SENTINELS_ACTIVE
)
