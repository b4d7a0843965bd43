package failover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// transferInterval is the usual minimum time between two transfers by one node. It limits the
	// disruption if no node reaches the instances of all groups.
	transferInterval = 30 * time.Second
	// MinTransferInterval applies instead if clients are waiting, and no vote shows that the successor would
	// have to hand leadership back.
	MinTransferInterval = 3 * time.Second
)

// transferredRecently reports whether this node has handed over leadership within [transferInterval].
func transferredRecently(v observed.View) bool { return v.Now.Sub(v.TransferredAt) < transferInterval }

// transferIfCutOff is the rule that hands leadership to another node if this node cannot reach an instance
// that the leader needs, but the other node can. [transferOrRemeasure] and [transferForBetterCandidate] do the
// same for the candidates of a master that is down.
func transferIfCutOff(v observed.View) steps.Step {
	m := v.Master
	if m.IsODown() {
		return nil
	}
	if step := transferBeforeVote(v); step != nil {
		return step
	}
	if step := transferForGuard(v); step != nil || transferredRecently(v) {
		return step
	}
	if v.State.DownVotes(m, m.Address) > 0 && longInMinority(v) {
		if step := transferToBetterLeader(v, m.Address); step != nil {
			return step
		}
	}
	if step := transferToWitness(v, m.Address, v.Memory.Master.MinoritySince); step != nil {
		return step
	}
	return transferForReplica(v)
}

// newTransfer returns the step that hands leadership to a node that reaches the instance at a.
func newTransfer(v observed.View, to string, a raftfsm.Addr) steps.Step {
	role := "replica"
	if a == v.Master.Address {
		role = "master"
	}
	return steps.Transfer{To: to, Reason: fmt.Sprintf("only this node cannot reach %s %s", role, a)}
}

// cutOffAfter is how long the leader waits for an unresponsive instance while clients may be waiting too.
const cutOffAfter = time.Second

// transferBeforeVote returns the next step toward a transfer if the master's writes depend on replicas, and
// this node gets no reply from the master while another voter does. The same fault may have disconnected a
// replica. Clients then wait until a leader reads the master, so this node does not wait for down-after.
func transferBeforeVote(v observed.View) steps.Step {
	m := v.Master
	o, _ := v.Observe(m.Address)
	exited := o.CurrentCause() == raftfsm.CauseRefused
	if m.Sync == nil && m.Fence == nil || exited || o.UnresponsiveFor(v.Now) < cutOffAfter ||
		v.Now.Sub(v.TransferredAt) < MinTransferInterval {
		return nil
	}
	return transferIfReached(v, m.Address, 0, func(id string) bool {
		return mayTakeOver(v, id) && allowsUrgentTransfer(v, id)
	})
}

// allowsUrgentTransfer reports whether [transferInterval] permits a transfer to a node while clients are waiting.
func allowsUrgentTransfer(v observed.View, id string) bool {
	return !transferredRecently(v) || v.State.ReachesAsMuchAs(id, v.Self)
}

// transferIfReached returns the step that hands leadership to a suitable node that gets replies from the
// instance at a, once other nodes have reached that instance for the given time. It first returns the step
// that asks them. The result is nil if no suitable node qualifies.
func transferIfReached(v observed.View, a raftfsm.Addr, wait time.Duration, suitable func(id string) bool) steps.Step {
	successors := slices.DeleteFunc(slices.Clone(v.Reachable), func(id string) bool { return !suitable(id) })
	reach, checked := v.RecentReach(a)
	if len(successors) > 0 && !checked {
		return steps.CheckReach{Instance: a}
	}
	successors = slices.DeleteFunc(successors, func(id string) bool { return !slices.Contains(reach.Voters, id) })
	justReturned := v.Now.Sub(v.Memory.UnreachedAt[a]) < reconnectTime // This node may only be the last to notice.
	if len(successors) == 0 || justReturned || reach.At.Sub(reach.Since) < wait {
		return nil
	}
	return newTransfer(v, bestConnected(v, successors), a)
}

// rememberUnreached returns the updated [observed.Memory.UnreachedAt].
func rememberUnreached(v observed.View) map[raftfsm.Addr]time.Time {
	mem := observed.WithoutRemoved(v.Master, v.Memory.UnreachedAt)
	for _, in := range v.Master.Instances {
		switch reach := v.Memory.Reach[in.Addr]; {
		case v.State.DownVotes(v.Master, in.Addr) == v.State.Voters():
			mem = observed.With(mem, in.Addr, v.Now)
		case len(reach.Voters) == 0 && reach.At.After(mem[in.Addr]):
			mem = observed.With(mem, in.Addr, reach.At)
		}
	}
	return mem
}

// transferIfBothReached is [transferIfReached] for a successor that must also get replies from a second instance.
// Votes cannot show that, because a node that has just lost an instance has not voted yet.
func transferIfBothReached(
	v observed.View,
	a, second raftfsm.Addr,
	wait time.Duration,
	suitable func(id string) bool,
) steps.Step {
	reach, checked := v.RecentReach(second)
	step := transferIfReached(v, a, wait, func(id string) bool {
		return suitable(id) && (!checked || slices.Contains(reach.Voters, id))
	})
	if _, transfers := step.(steps.Transfer); transfers && !checked {
		return steps.CheckReach{Instance: second}
	}
	return step
}

// bestConnected returns the first of the nodes that have the fewest down votes in all groups.
func bestConnected(v observed.View, nodes []string) string {
	votes := map[string]int{}
	for m := range v.State.MastersWithVotes() {
		for _, vote := range m.Votes {
			votes[vote.Node]++
		}
	}
	return slices.MinFunc(nodes, func(a, b string) int { return cmp.Compare(votes[a], votes[b]) })
}

// reconnectTime is how much later than the other nodes this node may reconnect to an instance that has
// returned.
const reconnectTime = 3 * time.Second

// transferForReplica returns the next step toward a transfer if only a minority, including this node,
// considers a replica down. The replica may be a second master, or be needed in the in-sync set. The
// successor must also reach every instance, of any group, that this node reaches, so that it has no reason
// to hand leadership back. The result is nil if there is no such node.
func transferForReplica(v observed.View) steps.Step {
	for _, a := range replicasInMinority(v) {
		if wasJustReplacedAsDown(v, a) {
			continue
		}
		step := transferIfBothReached(v, a, v.Master.Address, reconnectTime, func(id string) bool {
			return mayTakeOverFor(v, id, a) && v.State.ReachesAsMuchAs(id, v.Self)
		})
		if step != nil {
			return step
		}
	}
	return nil
}

// replicasInMinority returns the replicas that do not respond to this node, and that only a minority of the
// voters, including this node, considers down.
func replicasInMinority(v observed.View) []raftfsm.Addr {
	var replicas []raftfsm.Addr
	for _, vote := range v.Master.Votes {
		a := vote.Instance
		if vote.Node == v.Self && a != v.Master.Address && !v.Responds(a) && inMinority(v, a) {
			replicas = append(replicas, a)
		}
	}
	return replicas
}

// revoteTime is how long the nodes may need after a switch to vote against the old master again.
const revoteTime = time.Second

// wasJustReplacedAsDown reports whether a failover has just replaced the instance at a, which a majority
// considered down. The switch has discarded those votes. The leader is the first to vote again, so its
// single vote does not indicate a broken link.
func wasJustReplacedAsDown(v observed.View, a raftfsm.Addr) bool {
	f := v.Master.LatestFailover()
	if f == nil || !f.Switched || f.From != a || v.Now.Sub(time.UnixMilli(f.SwitchedAtMs)).Abs() >= revoteTime {
		return false
	}
	votes := 0
	for _, vote := range f.Votes {
		if raftfsm.CountsAsDown(vote.Cause) && v.State.IsVoter(vote.Node) {
			votes++
		}
	}
	return 2*votes > v.State.Voters()
}

// timeToTransferCheck returns how soon [transferForReplica] must be evaluated again, or 0 if there is no
// such time. No event ends its two waits: for the votes after a switch, and for [reconnectTime].
func timeToTransferCheck(v observed.View) time.Duration {
	for _, a := range replicasInMinority(v) {
		if wasJustReplacedAsDown(v, a) {
			return time.UnixMilli(v.Master.LatestFailover().SwitchedAtMs).Add(revoteTime).Sub(v.Now)
		}
		reach, checked := v.RecentReach(a)
		if checked && !reach.Since.IsZero() && reach.At.Sub(reach.Since) < reconnectTime {
			return reach.At.Add(observed.ReachTTL).Sub(v.Now)
		}
	}
	return 0
}

// mayTakeOver reports whether another node is a reachable voter that is not drained.
func mayTakeOver(v observed.View, id string) bool {
	return id != v.Self && v.State.IsVoter(id) && slices.Contains(v.Reachable, id) && !v.State.Drained(id)
}

// mayTakeOverFor reports whether another node may lead in order to reach the replica at a.
func mayTakeOverFor(v observed.View, id string, a raftfsm.Addr) bool {
	return (mayTakeOver(v, id) || isBridge(v, id, a)) && !v.HasDownVote(id, a)
}

// inMinority reports whether this node has voted an instance down, while fewer than half of the voters have.
func inMinority(v observed.View, a raftfsm.Addr) bool {
	return v.HasDownVote(v.Self, a) && 2*v.State.DownVotes(v.Master, a) < v.State.Voters()
}

// longInMinority reports whether [inMinority] has been true of the master for so long that the other
// nodes would also have noticed a dead master.
func longInMinority(v observed.View) bool {
	since, wait := v.Memory.Master.MinoritySince, max(v.Master.Options.DownAfter, 2*time.Second)
	return !since.IsZero() && v.Now.Sub(since) >= wait
}

// failoverPendingLong reports whether the failover has been due or open for two probe periods, and
// at least a second, so that the other nodes know which instances are down. It does not check
// whether there is a candidate.
func failoverPendingLong(v observed.View) bool {
	began := v.Memory.Master.DownSince
	if began.IsZero() || !v.Memory.Open.Since.IsZero() && v.Memory.Open.Since.Before(began) {
		began = v.Memory.Open.Since
	}
	return !began.IsZero() && v.Now.Sub(began) >= max(2*v.ProbePeriod(), time.Second)
}

// transferForCandidate returns the next step toward a transfer if [failoverPendingLong] is true, and another node
// reaches a replica that this node cannot. It asks about one replica per [observed.ReachTTL], in turn, so that many
// dead replicas do not keep the leader from its other steps.
func transferForCandidate(v observed.View, sel candidates.Selection) steps.Step {
	if !failoverPendingLong(v) || transferredRecently(v) {
		return nil
	}
	var unchecked []raftfsm.Addr
	checkedRecently := false
	for _, c := range sel.Candidates {
		if !isUnreached(c) {
			continue
		}
		if _, checked := v.RecentReach(c.Addr); checked {
			checkedRecently = true
		}
		step := transferToBetterLeader(v, c.Addr)
		if step == nil {
			step = transferToWitness(v, c.Addr, v.NoMasterSince())
		}
		switch step.(type) {
		case steps.Transfer:
			return step
		case steps.CheckReach:
			unchecked = append(unchecked, c.Addr)
		}
	}
	if checkedRecently || len(unchecked) == 0 {
		return nil
	}
	return steps.CheckReach{Instance: slices.MinFunc(unchecked, func(a, b raftfsm.Addr) int {
		return v.Memory.Reach[a].At.Compare(v.Memory.Reach[b].At)
	})}
}

// isUnreached reports whether a replica was rejected because this node could not read it.
func isUnreached(c raftfsm.Candidate) bool {
	unreached := []string{candidates.RejectDown, candidates.RejectUnseen, candidates.RejectStale}
	return slices.Contains(unreached, c.Rejection)
}

// betterCandidateWait is the longest time for which one leader delays a failover in [transferForBetterCandidate].
// It exceeds [MinTransferInterval], so that an earlier transfer cannot prevent this one.
const betterCandidateWait = 5 * time.Second

// transferForBetterCandidate returns the next step toward a transfer if the best replica may be missing more than
// a short tail of writes, and another node reaches both that replica and one that this node cannot
// reach. Only such a node can compare the two. Otherwise the result is nil.
func transferForBetterCandidate(v observed.View, sel candidates.Selection) steps.Step {
	if v.Predicted || v.Now.Sub(v.NoMasterSince()) >= betterCandidateWait {
		return nil
	}
	// This applies even if the tail exceeds the loss limit. A successor that did not observe so short a lag would
	// conclude that the replica has caught up, and promote it.
	if candidates.DropsOnlyShortTail(v, sel.Best) {
		return nil
	}
	// The successor may not have observed the lag. It then needs the committed wait to apply the limit.
	if candidates.ExceedsLossLimit(v, sel.Best) && !candidates.HasCommittedWait(v, sel.Best) {
		return nil
	}
	for _, c := range sel.Candidates {
		// After a crash of the master, down-after may not have passed for the replica yet.
		o, _ := v.Observe(c.Addr)
		if !isUnreached(c) || !o.Down && o.UnresponsiveFor(v.Now) < cutOffAfter {
			continue
		}
		step := transferIfBothReached(v, c.Addr, sel.Best, 0, func(id string) bool {
			return mayTakeOverFor(v, id, c.Addr) && !v.HasDownVote(id, sel.Best) && allowsUrgentTransfer(v, id)
		})
		if step != nil {
			return step
		}
	}
	return nil
}

// transferToBetterLeader returns the next step toward a transfer if this node gets no reply from the instance at a,
// while another node does. A missing down vote is no proof of that, because a node that has just started has no votes.
func transferToBetterLeader(v observed.View, a raftfsm.Addr) steps.Step {
	if v.Responds(a) {
		return nil
	}
	return transferIfReached(v, a, 0, func(id string) bool { return mayTakeOver(v, id) && !v.HasDownVote(id, a) })
}

// witnessVoteWait is how long the leader waits for a witness to confirm that an instance is down, before it
// concludes that only the link between two zones has failed.
const witnessVoteWait = 3 * time.Second

// transferToWitness returns the next step toward a transfer to a witness, even a drained one, if this
// node's zone is partitioned from the instance at a, which the witness reaches. Otherwise it returns nil.
// The argument since is when this node began to need that instance.
func transferToWitness(v observed.View, a raftfsm.Addr, since time.Time) steps.Step {
	if since.IsZero() || v.Now.Sub(since) < witnessVoteWait || v.Responds(a) {
		return nil
	}
	step := transferIfReached(v, a, 0, func(id string) bool { return isBridge(v, id, a) })
	if transfer, ok := step.(steps.Transfer); ok {
		transfer.Reason = "this zone cannot reach " + a.String()
		return transfer
	}
	return step
}

// isBridge reports whether another node is a witness that may lead despite a drain, because a whole zone
// cannot reach the instance at a.
func isBridge(v observed.View, id string, a raftfsm.Addr) bool {
	return id != v.Self && v.State.IsVoter(id) && !slices.Contains(v.NotProbing, id) &&
		v.State.IsBridgeTo(id, v.Master, a)
}
