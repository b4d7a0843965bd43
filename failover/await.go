package failover

import (
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// awaitBetterData returns the step that delays the automatic promotion of the selected replica, because another
// instance may have more data. The result is nil if the replica can be promoted now. The argument lostRunID is the
// run ID of a master that restarted without its data, or "".
func awaitBetterData(v observed.View, sel candidates.Selection, lostRunID string) steps.Step {
	if step := transferForBetterCandidate(v, sel); step != nil {
		return step
	}
	// The deadline of an uncertain-data wait must not hide that only an operator may promote the replica.
	if lostRunID == "" && candidates.OutdatedReason(v, sel.Best) != "" {
		return awaitMaster(v, sel.Best)
	}
	if lostRunID == "" && candidates.MayHaveOnlyLeftoverFile(v, sel.Best) {
		return steps.Measure{
			Instances: v.ReplicaAddrs(), For: v.ProbePeriod(),
			Reason: sel.Best.String() + " has restarted, and its persistence settings have not been read yet",
		}
	}
	if until, why := candidates.UncertainDataWait(v, sel); !until.IsZero() {
		return measureUntil(v, until, why)
	}
	if step := awaitMaster(v, sel.Best); step != nil && lostRunID == "" {
		return step
	}
	if until, why := candidates.EarlyFailoverWait(v, sel.Best); !until.IsZero() {
		return measureUntil(v, until, why)
	}
	return nil
}

// measureUntil returns the step that reads the replicas again while a failover waits for more data.
func measureUntil(v observed.View, until time.Time, why string) steps.Step {
	return steps.Measure{
		Instances: v.ReplicaAddrs(), Reason: why + ", until " + until.UTC().Format(observed.TimeFormat),
		For: min(v.ProbePeriod(), until.Sub(v.Now)), AwaitsData: true,
	}
}

// awaitMaster returns the step that waits for the master to return, if promoting the best replica
// would lose too many writes. The step is an Await that commits a new or changed wait, and
// otherwise a Measure of the replicas. It returns nil if there is no need to wait, or the wait has
// expired.
func awaitMaster(v observed.View, best raftfsm.Addr) steps.Step {
	m := v.Master
	a := candidates.PlanAwait(v, best)
	switch {
	case a == nil, a.UntilMs != 0 && a.UntilMs <= v.Now.UnixMilli():
		return nil
	case m.Await == nil || *m.Await != *a:
		return steps.Await{Await: a, Reason: candidates.AwaitReason(v, a)}
	case a.UntilMs == 0:
		return steps.Measure{
			Instances: v.ReplicaAddrs(), Reason: candidates.AwaitReason(v, a), For: time.Second, AwaitsData: true,
		}
	}
	left := time.UnixMilli(a.UntilMs).Sub(v.Now)
	return steps.Measure{
		Instances: v.ReplicaAddrs(), Reason: candidates.AwaitReason(v, a), For: min(v.ProbePeriod(), left),
		AwaitsData: true,
	}
}

// endAwait returns the step that ends the committed wait once the master accepts writes again, so
// that a later failure starts a new wait. Otherwise it returns nil.
func endAwait(v observed.View) steps.Step {
	m := v.Master
	master, fresh := v.Info(m.Address)
	serving := fresh && master.Role == raftfsm.RoleMaster && !master.Loading && !m.IsODown()
	if m.Await == nil || isSuspended(v) || !serving || !v.RespondedRecently(m.Address) {
		return nil
	}
	return steps.Await{Reason: "the master is available again"}
}
