package failover

import (
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Explanation describes whether a failover or a switchover of a group could happen now, and which
// replica it would promote.
type Explanation struct {
	// Choice is the selection of a failover, and Planned is the selection of a switchover.
	Choice, Planned candidates.Selection
	// Failover lists what would prevent an automatic failover if the master were down now.
	// Switchover lists what prevents a switchover. An empty list means that nothing does.
	Failover, Switchover []Blocker
	// Warnings are the other problems that [Ready] finds, such as a disconnected replica that would
	// be promoted anyway.
	Warnings []Blocker
	// Harms has the problems that clients would have after a switchover to each replica. It omits
	// replicas that could not be compared with the master.
	Harms map[raftfsm.Addr][]candidates.Harm
	// Saving lists the replicas that have a [candidates.SavingReason].
	Saving []raftfsm.Addr
	// OnlyUnsuitable has the result of [candidates.OnlyUnsuitableAfter] for each replica for which it is not "".
	OnlyUnsuitable map[raftfsm.Addr]string
	// Loss estimates what a failover would lose now. It is a lower bound or unknown, and never
	// exact.
	Loss raftfsm.Loss
	// MasterAgeMs is the age of the master's last INFO, or -1 if it was never read.
	MasterAgeMs int64
}

// Explain predicts what a failover and a switchover of the group would do now: the replica that
// each would choose, the blockers of each, and the expected loss. Unlike [Ready], it reports broken
// replication only as a warning if a replica would still be promoted without a wait.
func Explain(v observed.View) Explanation {
	e := Explanation{Choice: candidates.Select(v, raftfsm.Addr{}), MasterAgeMs: -1}
	e.Planned, e.Switchover = Preflight(v, raftfsm.Addr{})
	e.Switchover = append(quorumBlockers(v, 0), e.Switchover...)
	r := Ready(v)
	// otherwise keep the live view, in which the master's INFO explains more about the replicas
	if b, begins := r.next.(steps.Begin); begins && b.To != e.Choice.Best {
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
	e.Loss, e.Harms, e.OnlyUnsuitable = lossOf(e.Choice), harmsOfReplicas(v), onlyUnsuitableAfter(v)
	for _, a := range v.ReplicaAddrs() {
		if candidates.SavingReason(v, a) != "" {
			e.Saving = append(e.Saving, a)
		}
	}
	if o, ok := v.Observe(v.Master.Address); ok && o.Info != nil {
		e.MasterAgeMs = v.Now.Sub(o.InfoAt).Milliseconds()
	}
	return e
}

// onlyUnsuitableAfter returns [Explanation.OnlyUnsuitable].
func onlyUnsuitableAfter(v observed.View) map[raftfsm.Addr]string {
	reasons := map[raftfsm.Addr]string{}
	for _, a := range v.ReplicaAddrs() {
		if why := candidates.OnlyUnsuitableAfter(v, a); why != "" {
			reasons[a] = why
		}
	}
	return reasons
}

// harmsOfReplicas returns [Explanation.Harms].
func harmsOfReplicas(v observed.View) map[raftfsm.Addr][]candidates.Harm {
	all := map[raftfsm.Addr][]candidates.Harm{}
	for _, a := range v.ReplicaAddrs() {
		if harms := candidates.Harms(v, a); len(harms) > 0 && harms[0].Code != candidates.HarmUnread {
			all[a] = harms
		}
	}
	return all
}

// lossOf returns the replication lag of the selected replica as a lower bound for the loss. The
// loss is unknown if the lag is unknown or no replica was selected.
func lossOf(sel candidates.Selection) raftfsm.Loss {
	for _, c := range sel.Candidates {
		if c.Chosen && c.BehindBytes >= 0 {
			return raftfsm.Loss{Kind: raftfsm.LossLowerBound, Bytes: c.BehindBytes}
		}
	}
	return raftfsm.Loss{Kind: raftfsm.LossUnknown}
}

// QuorumCheck describes whether enough voters are available to agree on a failover.
type QuorumCheck struct {
	// Reachable counts the reachable voters. Usable counts those of them that would notice a
	// failure of the master.
	Reachable, Usable, Voters, Quorum int
	// QuorumOK is set if enough voters are usable to declare the master down. MajorityOK is set if
	// enough are reachable to commit anything.
	QuorumOK, MajorityOK bool
}

// CheckQuorum compares voter counts, which include the deciding node, with the quorum and the
// majority. The argument heard counts the reachable voters, which must be a majority. The argument
// usable counts those that would notice a failure of the master, which must reach the quorum.
func CheckQuorum(heard, usable, voters, quorum int) QuorumCheck {
	return QuorumCheck{
		Reachable: heard, Usable: usable, Voters: voters, Quorum: quorum, QuorumOK: usable >= quorum,
		MajorityOK: heard > voters/2,
	}
}

// ReachableVoters returns the number of voters that this node knows to be reachable. The leader
// counts the voters in heard. Any other node passes a nil heard: it assumes a majority if it has a
// leader, and counts only itself if leader is "".
func ReachableVoters(s *raftfsm.State, self, leader string, heard []string) int {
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

// Text returns Redis Sentinel's reply to CKQUORUM, without the leading OK or NOQUORUM.
func (c QuorumCheck) Text() string {
	sentences := []string{fmt.Sprintf("%d usable Sentinels", c.Usable)}
	if c.OK() {
		sentences = append(sentences, "Quorum and failover authorization can be reached")
	}
	if !c.QuorumOK {
		sentences = append(sentences, "Not enough available Sentinels to reach the specified quorum for this master")
	}
	if !c.MajorityOK {
		sentences = append(sentences, "Not enough available Sentinels to reach the majority and authorize a failover")
	}
	return strings.Join(sentences, ". ")
}
