package failover

import (
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// confirmedVotes counts the votes against the master by voters that stand by them in this leadership: those that were cast in
// it, and older ones where this node sees the same with its own eyes, or nobody took them back for a while and this node has
// no answer from the master either.
func confirmedVotes(v observed.View) int {
	o, _ := v.Observe(v.Master.Address)
	stood := !v.Memory.Master.DownSince.IsZero() && v.Now.Sub(v.Memory.Master.DownSince) >= observed.VoteGracePeriod
	believed := o.Down || stood && !v.RespondedRecently(v.Master.Address)
	n := 0
	for _, vote := range v.Master.VotesAgainst(v.Master.Address) {
		old := vote.Index <= v.LeadershipIndex
		switch {
		case !raftfsm.Counts(vote.Cause) || !v.State.IsVoter(vote.Node) || !v.Renewed[vote.Node]:
		case vote.Node == v.Self && !o.Down: // it has not seen that yet since it started, or not any more
		case old && !believed:
		default:
			n++
		}
	}
	return n
}

// votePollInterval returns how soon to look again where only the confirmation of votes is missing. It changes nothing in the state and
// nothing that is observed, and a master is down meanwhile.
func votePollInterval(v observed.View) time.Duration {
	if v.Now.Sub(v.Memory.Master.DownSince) < 200*time.Millisecond {
		return 5 * time.Millisecond
	}
	return min(v.ProbePeriod(), 100*time.Millisecond)
}

// inMinority reports whether this node holds the master down and most voters do not.
func inMinority(v observed.View) bool {
	m := v.Master
	return v.HasDownVote(v.Self, m.Address) && !m.IsODown() && 2*v.State.DownVotes(m, m.Address) < v.State.Voters()
}

// longInMinority reports whether that has lasted so long that the other nodes would have noticed a dead master, too.
func longInMinority(v observed.View) bool {
	wait := max(v.Master.Options.DownAfter, 2*time.Second)
	return !v.Memory.Master.MinoritySince.IsZero() && v.Now.Sub(v.Memory.Master.MinoritySince) >= wait
}

// longWithoutCandidate reports whether a candidate has been missing for so long that the other nodes know which instances are down.
func longWithoutCandidate(v observed.View) bool {
	began := v.Memory.Master.DownSince
	if began.IsZero() || !v.Memory.Open.Since.IsZero() && v.Memory.Open.Since.Before(began) {
		began = v.Memory.Open.Since
	}
	return !began.IsZero() && v.Now.Sub(began) >= max(2*v.ProbePeriod(), time.Second)
}

// betterLeader returns who should lead where the instance a is needed and this node gets no reply from it: of the other voters that are heard, may lead and hold no
// verdict against it the one with the fewest verdicts against the group.
func betterLeader(v observed.View, a raftfsm.Addr) (to string, ok bool) {
	if v.Responds(a) {
		return "", false
	}
	fewest := 0
	for _, s := range v.State.Servers() {
		if !s.Voter || s.ID == v.Self || !slices.Contains(v.Reachable, s.ID) || v.State.Drained(s.ID) || v.HasDownVote(s.ID, a) {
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
