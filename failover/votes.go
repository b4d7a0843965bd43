package failover

import (
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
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
