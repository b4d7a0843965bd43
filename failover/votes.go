package failover

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// confirmedVotes counts the down votes against the master that this leader trusts. The voter must
// have renewed its report in this leadership. A vote from before this leadership counts only if
// this node considers the master down too, or if the master has stayed objectively down for
// [observed.VoteGracePeriod] and has not responded to this node recently.
func confirmedVotes(v observed.View) int {
	o, _ := v.Observe(v.Master.Address)
	graceExpired := !v.Memory.Master.DownSince.IsZero() &&
		v.Now.Sub(v.Memory.Master.DownSince) >= observed.VoteGracePeriod
	trustOldVotes := o.Down || graceExpired && !v.RespondedRecently(v.Master.Address)
	n := 0
	for _, vote := range v.Master.VotesAgainst(v.Master.Address) {
		old := vote.Index <= v.LeadershipIndex
		switch {
		case !raftfsm.CountsAsDown(vote.Cause) || !v.State.IsVoter(vote.Node) || !v.Renewed[vote.Node]:
		case vote.Node == v.Self && !o.Down:
			// this node's own vote no longer matches what it observes
		case old && !trustOldVotes:
		default:
			n++
		}
	}
	return n
}

// votePollInterval returns how soon to evaluate the group again while only the confirmation of
// votes is missing. A confirmation changes neither the state nor an observation, so the leader must
// poll. It polls often, because the master is down in the meantime.
func votePollInterval(v observed.View) time.Duration {
	if v.Now.Sub(v.Memory.Master.DownSince) < 200*time.Millisecond {
		return 5 * time.Millisecond
	}
	return min(v.ProbePeriod(), 100*time.Millisecond)
}

// inMinority reports whether this node has voted the master down, while fewer than half of the
// voters have and the quorum is not reached.
func inMinority(v observed.View) bool {
	m := v.Master
	return v.HasDownVote(v.Self, m.Address) && !m.IsODown() && 2*v.State.DownVotes(m, m.Address) < v.State.Voters()
}

// longInMinority reports whether [inMinority] has been true for so long that the other nodes would
// also have noticed a dead master.
func longInMinority(v observed.View) bool {
	wait := max(v.Master.Options.DownAfter, 2*time.Second)
	return !v.Memory.Master.MinoritySince.IsZero() && v.Now.Sub(v.Memory.Master.MinoritySince) >= wait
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

// betterLeader returns the Raft server ID of the node that should lead if this node gets no reply
// from the instance at address a. Among the other reachable voters that are not drained and have
// not voted that instance down, it picks the one with the fewest down votes in the group. The
// result ok is false if there is none, or if the instance responds to this node.
func betterLeader(v observed.View, a raftfsm.Addr) (to string, ok bool) {
	if v.Responds(a) {
		return "", false
	}
	fewest := 0
	for _, s := range v.State.Servers() {
		mayLead := s.Voter && slices.Contains(v.Reachable, s.ID) && !v.State.Drained(s.ID)
		if !mayLead || s.ID == v.Self || v.HasDownVote(s.ID, a) {
			continue
		}
		n := 0
		for _, in := range v.Master.Instances {
			if v.HasDownVote(s.ID, in.Addr) {
				n++
			}
		}
		if !ok || n < fewest {
			to, fewest, ok = s.ID, n, true
		}
	}
	return to, ok
}

// witnessVoteWait is how long the leader waits for a witness to confirm that an instance is down, before it
// concludes that only the link between two zones has failed.
const witnessVoteWait = 3 * time.Second

// transferToWitness returns the step that hands leadership to a witness, even a drained one, if this
// node's zone is partitioned from the instance at a, which the witness reaches. Otherwise it returns nil.
// The argument since is when this node began to need that instance.
func transferToWitness(v observed.View, a raftfsm.Addr, since time.Time) steps.Step {
	if since.IsZero() || v.Now.Sub(since) < witnessVoteWait || v.Responds(a) {
		return nil
	}
	for _, id := range v.Reachable {
		canTakeOver := id != v.Self && v.State.IsVoter(id) && !slices.Contains(v.NotProbing, id)
		if canTakeOver && v.State.IsBridgeTo(id, v.Master, a) {
			return steps.Transfer{To: id, Reason: "this zone cannot reach " + a.String()}
		}
	}
	return nil
}
