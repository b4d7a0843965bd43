package failover

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// confirmedVotes counts the down votes against the master that this leader trusts. The voter must
// have renewed its report in this leadership. A vote from before this leadership counts if this node
// considers the master down too. Once [voteGraceExpired], it also counts if the master has not responded to
// this node recently, or if a check shows that neither the voter nor a majority reaches the master.
func confirmedVotes(v observed.View) int {
	o, _ := v.Observe(v.Master.Address)
	trustOldVotes := o.Down || voteGraceExpired(v) && !v.RespondedRecently(v.Master.Address)
	reach, checked := v.RecentReach(v.Master.Address)
	stillCutOff := func(id string) bool {
		return checked && voteGraceExpired(v) && !reach.IsMajority(v.State) && !slices.Contains(reach.Voters, id) &&
			!slices.Contains(v.NotProbing, id)
	}
	n := 0
	for _, vote := range v.Master.VotesAgainst(v.Master.Address) {
		old := vote.Index <= v.LeadershipIndex
		switch {
		case !raftfsm.CountsAsDown(vote.Cause) || !v.State.IsVoter(vote.Node) || !v.Renewed[vote.Node]:
		case vote.Node == v.Self && !o.Down:
			// this node's own vote no longer matches what it observes
		case old && !trustOldVotes && !stillCutOff(vote.Node):
		default:
			n++
		}
	}
	return n
}

// voteGraceExpired reports whether the master has stayed objectively down for [observed.VoteGracePeriod].
func voteGraceExpired(v observed.View) bool {
	since := v.Memory.Master.DownSince
	return !since.IsZero() && v.Now.Sub(since) >= observed.VoteGracePeriod
}

// recheckOldVotes returns the step that asks the voters whether their votes still apply, or nil if that is
// not due. Call it if too few votes are confirmed. Otherwise a new leader that reaches the master would
// neither replace it nor repair the group, for as long as the other nodes could not reach it.
func recheckOldVotes(v observed.View) steps.Step {
	if _, checked := v.RecentReach(v.Master.Address); checked || !voteGraceExpired(v) {
		return nil
	}
	return steps.CheckReach{Instance: v.Master.Address}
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
