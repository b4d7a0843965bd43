package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// predict returns the step that [Next] would choose if the master failed now.
func predict(v observed.View) steps.Step { return Next(viewWithMasterDown(v)) }

// viewWithMasterDown returns the view that the leader would have after the master had stopped
// responding and every voter had voted it down. [QuorumCheck] determines separately whether enough
// voters would. The view omits a pause, because the pause is reported anyway, and the operator
// wants to know what would happen after it ends.
func viewWithMasterDown(v observed.View) observed.View {
	m := *v.Master
	down := time.UnixMilli(m.ODownAtMs)
	if !m.IsODown() {
		m.ODown, m.ODownAtMs = v.State.Index(), v.Now.UnixMilli()
		v = withInstanceDown(v, m.Address)
		v.Predicted = true
		// assume that the wait for fresh INFO from the replicas is over
		down = v.Now.Add(-v.ProbePeriod())
	}
	if m.Hold == nil {
		m.Pause = nil
	}
	if v.Memory.Master.DownSince.IsZero() {
		v.Memory.Master.DownSince = down
	}
	m.Votes = slices.DeleteFunc(slices.Clone(m.Votes), func(vote raftfsm.Vote) bool {
		return vote.Instance == m.Address
	})
	v.Renewed = map[string]bool{}
	for _, s := range v.State.Servers() {
		m.Votes = append(m.Votes,
			raftfsm.Vote{Instance: m.Address, Node: s.ID, Cause: raftfsm.CauseTimeout, Index: v.LeadershipIndex + 1})
		v.Renewed[s.ID] = true
	}
	v.Master = &m
	return v
}

// withInstanceDown returns a view in which this node considers the instance at a down.
func withInstanceDown(v observed.View, a raftfsm.Addr) observed.View {
	o, probed := v.Observe(a)
	if !probed || o.Down {
		return v
	}
	down := *o
	down.Down, down.Cause = true, raftfsm.CauseTimeout
	return v.WithObservation(a, down)
}

// replacesMaster reports whether a step is a Begin or an Adopt, which give the group another
// master.
func replacesMaster(step steps.Step) bool {
	switch step.(type) {
	case steps.Begin, steps.Adopt:
		return true
	}
	return false
}

// dataWaitReason returns the reason of a step that waits for an instance that may have more data
// than the best replica. It returns "" for any other step.
func dataWaitReason(step steps.Step) string {
	switch step := step.(type) {
	case steps.Await:
		return step.Reason
	case steps.Measure:
		if step.AwaitsData {
			return step.Reason
		}
	}
	return ""
}

// predictedBlockers turns the predicted step into a blocker if that step would prevent or delay the
// failover. [Ready] calls it only after finding no other blocker. A step that only does something
// else first, such as ending a maintenance, is no blocker.
func predictedBlockers(v observed.View, next steps.Step) []Blocker {
	var why string
	switch step := next.(type) {
	case steps.Rest:
		why = step.Reason
	case steps.Measure:
		why = step.Reason
	case steps.Hold:
		why = step.Reason
	}
	switch {
	case dataWaitReason(next) != "":
		// its reason has a deadline and a command that only apply to a dead master
		return []Blocker{waitBlocker(v)}
	case why != "":
		return []Blocker{{BlockNoGoodReplica, "if the master failed now, no replica would take over: " + why}}
	}
	return nil
}

// outdatedBlockers returns a blocker if the predicted step waits for an operator because the data of the best replica
// is outdated. That is normal until a restarted replica has resynced, and [replicaFault] reports a lasting cause.
func outdatedBlockers(v observed.View, next steps.Step) []Blocker {
	if dataWaitReason(next) == "" {
		return nil
	}
	down := viewWithMasterDown(v)
	why := candidates.OutdatedReason(down, candidates.Select(down, raftfsm.Addr{}).Best)
	if why == "" {
		return nil
	}
	return []Blocker{{BlockWaiting, "replica " + why + "; if the master failed now and could return with its data, " +
		"only a forced failover would promote the replica, and would lose the newer writes"}}
}

// waitBlocker returns the blocker for a failover that would not promote the best replica
// immediately. Either the failover would wait for an instance that may have more data, or the
// replica lags by more than max-failover-loss-milliseconds and only an operator can promote it.
func waitBlocker(v observed.View) Blocker {
	best := candidates.Select(v, raftfsm.Addr{}).Best
	if candidates.ExceedsLossLimit(viewWithMasterDown(v), best) {
		return Blocker{
			BlockReplication,
			fmt.Sprintf(
				"replica %s is disconnected from the master and lags by more than max-failover-loss-milliseconds (%d), "+
					"so only a manual failover can promote it",
				best,
				v.Master.Options.MaxFailoverLoss.Milliseconds(),
			),
		}
	}
	return Blocker{
		BlockWaiting,
		fmt.Sprintf(
			"replica %s is not in sync: if the master failed now, the failover would wait for an instance that may have more data",
			best,
		),
	}
}
