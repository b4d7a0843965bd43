package failover

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/failover/topology"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// quarantine is the rule that keeps data which the master never had from being overwritten by a
// resync. It also applies to a master that is objectively down but serves again, because its replicas
// do not wait for the votes to be withdrawn. A replica that could be promoted instead then gets the same
// time as with the restart guard.
func quarantine(v observed.View) steps.Step {
	master, _ := v.Observe(v.Master.Address)
	if v.Master.IsODown() && master.Start != nil && v.Now.Sub(master.Start.At) < quarantineAfter {
		return quarantineUnpromotable(v, lineage.FindRestartLoss(v))
	}
	return topology.NextQuarantine(v, func(raftfsm.Addr) bool { return true })
}

// quarantineAfter is how long the restart guard may try to find a replica to promote before the
// others are quarantined. With default settings, Redis 7 begins their resync after 5 s.
const quarantineAfter = 2 * time.Second

// hasJustReturned reports whether an instance began to serve, or to respond again, within [quarantineAfter]. Down
// votes against it may not have been withdrawn yet.
func hasJustReturned(v observed.View, a raftfsm.Addr) bool {
	o, _ := v.Observe(a)
	justStarted := o.Start != nil && v.Now.Sub(o.Start.At) < quarantineAfter
	return justStarted || !o.Outage.Ongoing && v.Now.Sub(o.Outage.Last) < quarantineAfter
}

// quarantineIfDelayed returns step, which belongs to a due or open failover. If that step only waits, replicas
// that would lose data to a serving master are quarantined first. The restart guard gets [quarantineAfter] to
// promote one of them.
func quarantineIfDelayed(v observed.View, step steps.Step) steps.Step {
	promote, promotes := step.(steps.Promote)
	if !steps.OnlyWaits(step) && !(promotes && v.Memory.Follow.InBackoff(promote.Failover.To, v.Now)) {
		return step
	}
	overdue := func(a raftfsm.Addr) bool {
		justReturned := hasJustReturned(v, a) || hasJustReturned(v, v.Master.Address)
		return !justReturned || !lineage.GuardReplacesMaster(v)
	}
	return firstOf(topology.NextQuarantine(v, overdue), step)
}

// blocksQuarantine reports whether the candidate of the open failover f would be quarantined if f were aborted. A
// candidate that has just returned is left out, because it may become eligible again in a moment.
func blocksQuarantine(v observed.View, f *raftfsm.Failover) bool {
	aborted := *v.Master
	aborted.Failover = nil
	v.Master = &aborted
	step := topology.NextQuarantine(v, func(a raftfsm.Addr) bool { return a == f.To && !hasJustReturned(v, a) })
	return step != nil && !steps.OnlyWaits(step)
}

// quarantineUnpromotable returns the step that quarantines a replica that has the data which a
// restarted master lost, but cannot be promoted. It first waits for [quarantineAfter], unless
// a [raftfsm.Exclusion] or cross-zone-failover rules out all reachable replicas that have the data.
// It returns nil if there is nothing to do yet.
func quarantineUnpromotable(v observed.View, lost lineage.RestartLoss) steps.Step {
	if lost.RunID == "" {
		return nil
	}
	sel := candidates.Select(v, raftfsm.Addr{})
	reachable := func(a raftfsm.Addr) bool { return !lineage.MayHaveDied(v, a) }
	promotable := slices.ContainsFunc(lost.Holders, func(a raftfsm.Addr) bool {
		i, _ := v.Info(a)
		return reachable(a) && v.Master.MayEverPromote(a, i.ReplicaPriority()) && !v.Master.NeedsManualFailover(a) &&
			!slices.ContainsFunc(sel.Candidates, func(c raftfsm.Candidate) bool {
				return c.Addr == a && c.Rejection == candidates.RejectBehindRemote
			})
	})
	// A replica that returns late gets that time only if its quarantine would leave the group without writes.
	awaitsLateReplica := lineage.EmptyMasterRejectsWrites(v) &&
		slices.ContainsFunc(lost.Holders, func(a raftfsm.Addr) bool {
			i, _ := v.Info(a)
			return hasJustReturned(v, a) && !i.SyncInProgress
		})
	recent := v.Now.Sub(lost.At) < quarantineAfter || awaitsLateReplica
	if (promotable || slices.ContainsFunc(lost.Stale, reachable)) && recent {
		return nil
	}
	if sel.OK && len(lost.Stale) == 0 {
		return nil
	}
	return topology.NextQuarantine(v, func(a raftfsm.Addr) bool {
		return !slices.Contains(lost.Stale, a) &&
			slices.ContainsFunc(sel.Candidates, func(c raftfsm.Candidate) bool {
				return c.Addr == a && !c.Chosen && c.Rejection != candidates.RejectOutranked
			})
	})
}

// recordGuess returns the step that records a choice of the first master by key count. It returns
// nil if that is already recorded, if offsets support the choice, or if no other instance can have keys.
func recordGuess(v observed.View, chosen raftfsm.Addr) steps.Step {
	best, _ := v.Info(chosen)
	if v.Master.Guessed || best == nil {
		return nil
	}
	for _, in := range v.Instances() {
		o, _ := v.Observe(in.Addr)
		unrelated := o.Info != nil && o.Info.HasData() && !o.Info.History().Related(best.History())
		unread := o.Info == nil && best.HasData()
		if in.Addr != chosen && (unrelated || unread) {
			return steps.Guess{Chosen: chosen, Keys: best.Keys}
		}
	}
	return nil
}
