package observed

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ReachTTL is how long the result of a reachability check is used.
const ReachTTL = time.Second

// Reach is the result of asking the voters whether they get replies from an instance.
type Reach struct {
	At time.Time
	// Voters are the Raft server IDs of those that do. If they include this node and are a majority,
	// others may be missing.
	Voters []string
	// Since is the first of the consecutive checks in which any voter reached the instance, or zero.
	Since time.Time
}

// Renew returns the result of the check that follows r.
func (r Reach) Renew(now time.Time, voters []string) Reach {
	if now.Sub(r.At) > 3*ReachTTL {
		r.Since = time.Time{}
	}
	return Reach{At: now, Voters: voters, Since: TrueSince(len(voters) > 0, r.Since, now)}
}

// IsMajority reports whether a majority of the voters in the state s reaches the instance.
func (r Reach) IsMajority(s *raftfsm.State) bool { return 2*len(r.Voters) > s.Voters() }

// MasterInDoubt reports whether the committed master may have failed, or may soon be replaced. No
// instance is then made to depend on it. A master is not in doubt if it is not objectively down, and both
// this node and a majority of the voters reach it.
//
// The absence of a vote is no proof that a voter reaches the master, because a vote takes down-after to
// appear. So before the leader acts for a disputed master, it asks the voters: see [View.NeedsReachCheck].
func (v View) MasterInDoubt() bool {
	m := v.Master
	o, _ := v.Observe(m.Address)
	if m.IsODown() || o.Down || o.AuthRejected || v.Unresponsive(m.Address) {
		return true
	}
	against := v.votersAgainstMaster()
	if against == 0 {
		return false
	}
	reach, checked := v.RecentReach(m.Address)
	replies := o.Connected && o.ReplyDelay(v.Now) <= detector.OverdueAfter
	return !replies || 2*against >= v.State.Voters() || checked && !reach.IsMajority(v.State)
}

// NeedsReachCheck reports whether some voter disputes the master, and [View.MasterInDoubt] is false only
// on the assumption that the other voters reach it.
func (v View) NeedsReachCheck() bool {
	_, checked := v.RecentReach(v.Master.Address)
	return !checked && v.votersAgainstMaster() > 0 && !v.MasterInDoubt()
}

// RecentReach returns the last reachability check of an instance, and false if it is older than [ReachTTL].
func (v View) RecentReach(a raftfsm.Addr) (Reach, bool) {
	reach := v.Memory.Reach[a]
	return reach, v.Now.Sub(reach.At) < ReachTTL
}

// votersAgainstMaster counts the voters that consider the master down, or whose credentials it rejects.
func (v View) votersAgainstMaster() (n int) {
	for _, vote := range v.Master.Votes {
		if vote.Instance == v.Master.Address && v.State.IsVoter(vote.Node) {
			n++
		}
	}
	return n
}
