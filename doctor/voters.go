package doctor

import (
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkTwoVoters reports a cluster that loses its majority if either of its voters stops.
func checkTwoVoters(r *report, st *raftfsm.State) {
	if st.Voters() != 2 {
		return
	}
	f := r.addForCluster("voters_even", "the cluster has only two voters, and loses its majority if either stops")
	f.Unhealthy, f.Why = true, "without a majority, the cluster cannot fail over a master or accept changes"
	f.setAdvice("add a third voter before you stop a node. If one should have joined already, check its log",
		"sentinelctl nodes")
}

// checkPlannedMembers reports a cluster that is still forming, or that has only one voter although it is meant to
// have more. Any other cluster may have fewer members than planned, because an operator has removed some.
func checkPlannedMembers(r *report, st *raftfsm.State, leader NodeStatus) {
	members := len(st.Servers())
	if members >= leader.Planned || len(leader.Awaited) > 0 { // Each awaited node has a finding of its own.
		return
	}
	if !leader.Forming && st.Voters() != 1 {
		return
	}
	f := r.addForCluster("member_missing", "the cluster has only %s, but the configuration of node %s names %d",
		text.Count(members, "node"), leader.NodeID, leader.Planned)
	f.Unhealthy = true
	f.setAdvice("check the logs of the missing nodes. If the cluster is meant to be smaller, correct cluster-peers "+
		"and bootstrap-expect, and restart node "+leader.NodeID, "sentinelctl nodes")
}
