package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxVoteSpread is how long after the first node the other nodes normally vote a dead master down.
const maxVoteSpread = 2 * time.Second

// hasMajorityAgainst reports whether a majority of the voters consider an instance down.
func (w MasterView) hasMajorityAgainst(a raftfsm.Addr) bool {
	return 2*w.State.DownVotes(w.Master, a) > w.State.Voters()
}

// isDownForMostClients reports whether a master that some node considers down is probably down for its
// clients too. Without a majority, no vote can be committed, so this node's own probes decide.
func (w MasterView) isDownForMostClients() bool {
	m := w.Master
	if m.IsODown() || w.hasMajorityAgainst(m.Address) {
		return true
	}
	return w.Ready != nil && w.hasNoMajority() && w.Seen(m.Address).Down
}

// downByMinority returns the master, or else a possible successor, if that instance counts as down only
// because the quorum is below the majority. Otherwise it returns the zero address. The master must be
// objectively down.
func (w MasterView) downByMinority() raftfsm.Addr {
	m := w.Master
	onlyMinority := func(a raftfsm.Addr) bool {
		return w.State.DownVotes(m, a) >= m.Options.Quorum && !w.hasMajorityAgainst(a)
	}
	if onlyMinority(m.Address) && elapsedSince(m.ODownAtMs, w.Now) >= maxVoteSpread {
		return m.Address
	}
	for _, in := range m.Replicas() {
		if onlyMinority(in.Addr) && w.mayJoinSyncSet(in) && (m.Sync == nil || m.Sync.HasMember(in.Addr)) {
			return in.Addr
		}
	}
	return raftfsm.Addr{}
}

// adviseOnQuorum sets the advice of f, and the command that sets the quorum to a majority of the voters.
func adviseOnQuorum(f *Finding, rep *reporter, w MasterView, advice string) {
	f.setAdvice(
		advice,
		rep.withValue(majorityArg(w.State.Voters())).
			expand(w.Master.Address, "sentinelctl set {master} quorum={value}"),
	)
}

// drainedNodesReachingMaster returns the voters that have not voted the master down, if all of them are
// drained, so that none can take over from a leader that cannot reach the master. Otherwise it returns nil.
func (w MasterView) drainedNodesReachingMaster() (drained []*raftfsm.Node) {
	if w.IsLeader && !w.Seen(w.Master.Address).Down {
		return nil
	}
	votes := w.Master.VotesAgainst(w.Master.Address)
	for n := range w.State.Nodes() {
		switch {
		case !w.State.IsVoter(n.RaftID):
		case slices.ContainsFunc(votes, func(v raftfsm.Vote) bool { return v.Node == n.RaftID }):
		case w.State.DrainOf(n) == nil:
			return nil
		default:
			drained = append(drained, n)
		}
	}
	return drained
}

// adviseOnDrained sets the advice of f if only the given drained nodes reach the master.
func adviseOnDrained(f *Finding, w MasterView, drained []*raftfsm.Node) {
	var names, commands []string
	for _, n := range drained {
		names = append(names, n.NodeID)
	}
	first := drained[0]
	if first.Drain != nil {
		commands = append(commands, "sentinelctl node undrain "+text.Args(first.NodeID))
	}
	if w.State.ZoneDrain(first.Zone) != nil {
		commands = append(commands, "sentinelctl zone undrain "+text.Args(first.Zone))
	}
	f.setAdvice(fmt.Sprintf("repair the network, or undrain a node that reaches the master (%s), so that it can "+
		"become the leader. Until then, the leader cannot manage the group", text.JoinFirstFew(names, ", ")),
		commands...)
}
