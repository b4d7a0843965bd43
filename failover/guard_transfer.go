package failover

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Only the leader runs the restart guard, and replicas resync from a restarted master within seconds. A leader with
// a broken link therefore cannot wait for down-after before it hands leadership to another node.

// guardPollInterval is how often a group is evaluated while a restart may need another leader.
const guardPollInterval = 250 * time.Millisecond

// transferForGuard returns the next step toward a transfer if the restart guard needs an instance that only other
// nodes reach. Otherwise it returns nil.
func transferForGuard(v observed.View) steps.Step {
	if !guardsReplicas(v) {
		return nil
	}
	for _, a := range neededAfterRestart(v) {
		if o, _ := v.Observe(a); !o.IsOverdue(v.Now) {
			continue
		}
		if step := transferAfterRestart(v, a); step != nil {
			return step
		}
	}
	return transferBeforeRestart(v)
}

// guardsReplicas reports whether the restart guard would act for the group.
func guardsReplicas(v observed.View) bool {
	return lineage.GuardEnabled(v) && !isSuspended(v) && len(v.Master.Instances) > 1
}

// neededAfterRestart returns the instances that the restart guard must still read, if the master has restarted and
// a replica has yet to resync from it. That is the master itself if only another node has read its new process. It
// is no instance if this node already reaches a replica with the lost data.
func neededAfterRestart(v observed.View) []raftfsm.Addr {
	master, _ := v.Observe(v.Master.Address)
	unread := master.Info == nil || master.Info.Restarted(v.MasterRecord().RunID)
	if !unread && !lineage.InGuardWindow(v) {
		return nil
	}
	var endangered []raftfsm.Addr
	for _, in := range v.Replicas() {
		if mayResyncSoon(v, in) {
			endangered = append(endangered, in.Addr)
		}
	}
	reached := func(a raftfsm.Addr) bool {
		o, _ := v.Observe(a)
		return !o.IsOverdue(v.Now)
	}
	switch {
	case len(endangered) == 0:
		return nil
	case unread:
		return []raftfsm.Addr{v.Master.Address}
	case slices.ContainsFunc(lineage.FindRestartLoss(v).Holders, reached):
		return nil
	}
	return endangered
}

// mayResyncSoon reports whether a replica has another history than the master, and has only just lost its link.
// A replica whose replication stays broken does not count, because it could cause transfers forever.
func mayResyncSoon(v observed.View, in raftfsm.Instance) bool {
	if in.Role != raftfsm.RoleReplica || in.ReplID == v.MasterRecord().ReplID || in.Maintenance != nil ||
		v.DownByQuorum(in.Addr) {
		return false
	}
	i, _ := v.Info(in.Addr)
	return i == nil || i.MasterLinkUp || i.SyncInProgress ||
		i.MasterLinkDown >= 0 && i.MasterLinkDown <= v.Master.Options.DownAfter+lineage.GuardWindow
}

// transferAfterRestart returns the next step toward a transfer to a node that reaches both the master and the instance
// at a. Data is at stake, so neither [reconnectTime] nor [transferInterval] applies.
func transferAfterRestart(v observed.View, a raftfsm.Addr) steps.Step {
	if v.Now.Sub(v.TransferredAt) < MinTransferInterval {
		return nil
	}
	// A replica that has closed the connection may have restarted too, and this node may only be the last to reconnect.
	var wait time.Duration
	if o, _ := v.Observe(a); a != v.Master.Address && !o.Connected && o.CurrentCause() != raftfsm.CauseTimeout {
		wait = observed.ReachTTL
	}
	v.Memory.UnreachedAt = nil
	return transferIfBothReached(v, a, v.Master.Address, wait, func(id string) bool { return mayTakeOverFor(v, id, a) })
}

// transferBeforeRestart returns the next step toward a transfer if this node has lost the master, while a majority
// reaches it. If no node reaches the master, the voters are not asked again during that outage.
func transferBeforeRestart(v observed.View) steps.Step {
	a := v.Master.Address
	due, lost := linkCheckTime(v)
	reach, checked := v.RecentReach(a)
	lostByAll := len(reach.Voters) == 0 && !reach.At.Before(due)
	if !lost || v.Now.Before(due) || lostByAll || checked && !reach.IsMajority(v.State) {
		return nil
	}
	return transferIfReached(v, a, 0, func(id string) bool {
		return mayTakeOver(v, id) && !v.HasDownVote(id, a) && !transferredRecently(v)
	})
}

// linkCheckTime returns when to ask the voters about the master, and false if this node has not lost contact with it.
// By that time, every voter has probed the master again. If the votes against a dead master are due at about the same
// time, they go first, so that the check cannot delay a failover.
func linkCheckTime(v observed.View) (due time.Time, lost bool) {
	o, _ := v.Observe(v.Master.Address)
	if !o.IsOverdue(v.Now) || o.LastAnyReply.IsZero() || o.AuthRejected {
		return time.Time{}, false
	}
	since, voteAfter := v.Now.Add(-o.UnresponsiveFor(v.Now)), v.Master.Options.DownAfter
	if o.Outage.Ongoing && o.Outage.Since.After(o.LastAnyReply) {
		since = o.Outage.Since
	}
	if o.CurrentCause() == raftfsm.CauseRefused {
		voteAfter = cmp.Or(v.Master.Options.CrashAfter, voteAfter)
	}
	wait := cutOffAfter + max(v.ProbePeriod(), o.ProbePeriod)
	if voteAfter < 2*wait {
		wait += voteAfter
	}
	return since.Add(wait), true
}

// timeToGuardCheck returns how soon [transferForGuard] must be evaluated again, or 0 if there is no such time. No
// event announces that a reply is overdue.
func timeToGuardCheck(v observed.View) time.Duration {
	if !guardsReplicas(v) || v.Master.IsODown() {
		return 0
	}
	if len(neededAfterRestart(v)) > 0 {
		return guardPollInterval
	}
	if due, lost := linkCheckTime(v); lost {
		return max(due.Sub(v.Now), 0)
	}
	return 0
}
