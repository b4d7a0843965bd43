package failover

import (
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Explanation reports whether a failover or a switchover of a group could happen now, and who would win it.
type Explanation struct {
	// Choice is whom an automatic or forced failover would promote, Planned whom a switchover would.
	Choice, Planned candidates.Selection
	// Failover is what would keep an automatic failover from coming, were the master down now; Switchover what stands in the way of a planned one.
	// Empty for nothing.
	Failover, Switchover []Blocker
	// Warnings are what else [Ready] finds: a replica without a link, say, that would be promoted all the same.
	Warnings []Blocker
	// Loss is what a failover at this moment would lose by what was seen: at least so much, or unknown, and never exact.
	Loss raftfsm.Loss
	// MasterAgeMs is the age of what was last read of the master; -1 for never.
	MasterAgeMs int64
}

// Explain looks at a group and says what a failover and a switchover would do.
func Explain(v observed.View) Explanation {
	e := Explanation{Choice: candidates.Select(v, raftfsm.Addr{}), MasterAgeMs: -1}
	e.Planned, e.Switchover = Preflight(v, raftfsm.Addr{})
	e.Switchover = append(quorumBlockers(v, 0), e.Switchover...)
	r := Ready(v)
	if b, begins := r.next.(steps.Begin); begins && b.To != e.Choice.Best { // else the master's own words tell more of the others
		e.Choice = candidates.Select(viewWithMasterDown(v), raftfsm.Addr{})
	}
	for _, b := range r.Blockers {
		if b.Code == BlockReplication && e.Choice.OK && dataWaitReason(r.next) == "" {
			e.Warnings = append(e.Warnings, b)
		} else {
			e.Failover = append(e.Failover, b)
		}
	}
	e.Warnings = append(e.Warnings, r.Warnings...)
	e.Loss = lossOf(e.Choice)
	if o, ok := v.Observe(v.Master.Address); ok && o.Info != nil {
		e.MasterAgeMs = v.Now.Sub(o.InfoAt).Milliseconds()
	}
	return e
}

// lossOf returns what promoting the best would lose.
func lossOf(sel candidates.Selection) raftfsm.Loss {
	for _, c := range sel.Candidates {
		if c.Chosen && c.BehindBytes >= 0 {
			return raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: c.BehindBytes}
		}
	}
	return raftfsm.Loss{Kind: raftfsm.LossUnknown}
}

// QuorumCheck is who could agree on a failover.
type QuorumCheck struct {
	// Heard counts the voters that are heard, Usable those of them that would notice the death of the master.
	Heard, Usable, Voters, Quorum int
	// QuorumOK: enough voters are usable to hold the master down; MajorityOK: enough are heard to commit anything at all.
	QuorumOK, MajorityOK bool
}

// CheckQuorum judges by the number of voters, the deciding node among them.
func CheckQuorum(heard, usable, voters, quorum int) QuorumCheck {
	return QuorumCheck{
		Heard: heard, Usable: usable, Voters: voters, Quorum: quorum, QuorumOK: usable >= quorum, MajorityOK: heard > voters/2,
	}
}

// Usable counts the voters that a node knows to be heard: of the leader those that it heard, of who hears a leader a majority,
// of anybody else itself alone. A nil heard is of a node that does not lead, leader "" of one that hears none.
func Usable(s *raftfsm.State, self, leader string, heard []string) int {
	switch {
	case heard != nil:
		n := 0
		for _, id := range heard {
			if s.IsVoter(id) {
				n++
			}
		}
		return n
	case leader != "":
		return s.Voters()/2 + 1
	case s.IsVoter(self):
		return 1
	}
	return 0
}

// OK reports whether a failover could be authorized.
func (c QuorumCheck) OK() bool { return c.QuorumOK && c.MajorityOK }

// Text is Redis Sentinel's, without the leading OK or NOQUORUM.
func (c QuorumCheck) Text() string {
	words := []string{fmt.Sprintf("%d usable Sentinels", c.Usable)}
	if c.OK() {
		words = append(words, "Quorum and failover authorization can be reached")
	}
	if !c.QuorumOK {
		words = append(words, "Not enough available Sentinels to reach the specified quorum for this master")
	}
	if !c.MajorityOK {
		words = append(words, "Not enough available Sentinels to reach the majority and authorize a failover")
	}
	return strings.Join(words, ". ")
}
