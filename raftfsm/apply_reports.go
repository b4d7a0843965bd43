package raftfsm

import (
	"cmp"
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// applyReport applies the changes in a node's down verdicts since its previous report, and updates
// ODOWN. It refuses a report that is not based on that previous report. It ignores verdicts for an
// earlier generation or an unknown instance. The node then sees that they are missing from the
// state, and evaluates those instances again.
func (d *draft) applyReport(c *raftlogv1.Report) applyStatus {
	n, ok := d.s.Node(c.GetNode())
	if !ok {
		return refuse(UnknownNode, "node %s is not registered", c.GetNode())
	}
	if n.ReportBase != c.GetBase() {
		return refuse(StaleBase, "node %s reports on base %d; its last report is %d", n.NodeID,
			c.GetBase(), n.ReportBase)
	}
	d.advanceReportBase(n)
	for _, v := range c.GetUp() {
		if m := d.editMasterOfVerdict(v); m != nil {
			d.withdrawVote(m, n.RaftID, AddrOf(v.GetInstance()))
		}
	}
	for _, v := range c.GetDown() {
		if m := d.editMasterOfVerdict(v); m != nil {
			d.recordVote(m, n.RaftID, v)
		}
	}
	for _, name := range d.editOrder {
		d.updateODown(d.edited[name])
	}
	return accept()
}

// advanceReportBase makes the current log entry the base that the node's next report must name.
func (d *draft) advanceReportBase(n *Node) {
	next := *n
	next.ReportBase = d.index
	d.s.nodes = insert(d.s.nodes, n.RaftID, &next)
	d.changed = true
}

// editMasterOfVerdict returns the modifiable master that a verdict is about. It returns nil if the
// master or the instance is unknown, or if the verdict is for another generation.
func (d *draft) editMasterOfVerdict(v *raftlogv1.Verdict) *Master {
	m, ok := d.s.Master(v.GetMaster())
	if !ok || m.Generation != v.GetGeneration() {
		return nil
	}
	if _, ok := m.Instance(AddrOf(v.GetInstance())); !ok {
		return nil
	}
	return d.edit(m.Name)
}

// withdrawVote removes a node's vote against the instance at a, if there is one, and emits an
// event. It does not update ODOWN.
func (d *draft) withdrawVote(m *Master, node string, a Addr) {
	i := slices.IndexFunc(m.Votes, func(v Vote) bool { return v.Node == node && v.Instance == a })
	if i < 0 {
		return
	}
	kind := EventSDownEnd
	if !CountsAsDown(m.Votes[i].Cause) {
		kind = EventAuthEnd
	}
	m.Votes = slices.Delete(slices.Clone(m.Votes), i, i+1)
	d.emitOn(m, kind, a, Event{Node: node})
}

// recordVote stores a node's verdict that an instance is down or rejects its credentials. It emits
// an event unless the node already had a vote of that kind. It does not update ODOWN.
func (d *draft) recordVote(m *Master, node string, v *raftlogv1.Verdict) {
	a := AddrOf(v.GetInstance())
	vote := Vote{
		Instance: a, Node: node, Cause: v.GetCause(), SinceMs: v.GetSinceMs(),
		ReportedAtMs: d.header.GetProposedAtMs(), Index: d.index,
	}
	votes := slices.Clone(m.Votes)
	i, found := slices.BinarySearchFunc(votes, vote, compareVotes)
	switch {
	case found && votes[i].Cause == vote.Cause:
		return
	case found && CountsAsDown(votes[i].Cause) == CountsAsDown(vote.Cause):
		// Only the cause has changed, for example from a timeout to a refused connection. That
		// needs no event.
		votes[i].Cause = vote.Cause
		m.Votes = votes
		return
	case found:
		d.withdrawVote(m, node, a)
		votes = slices.Insert(slices.Clone(m.Votes), i, vote)
	default:
		votes = slices.Insert(votes, i, vote)
	}
	m.Votes = votes
	kind := EventSDown
	if !CountsAsDown(vote.Cause) {
		kind = EventAuth
	}
	d.emitOn(m, kind, a, Event{Node: node, Cause: vote.Cause})
}

func compareVotes(a, b Vote) int {
	return cmp.Or(a.Instance.Compare(b.Instance), strings.Compare(a.Node, b.Node))
}

// expireReports removes all votes of a node, unless the node has sent a newer report than the
// proposer saw.
func (d *draft) expireReports(c *raftlogv1.ExpireReports) applyStatus {
	n, ok := d.s.Node(c.GetNode())
	if !ok {
		return refuse(UnknownNode, "node %s is not registered", c.GetNode())
	}
	if n.ReportBase != c.GetBase() {
		return refuse(StaleBase, "node %s has sent a newer report", n.NodeID)
	}
	d.advanceReportBase(n)
	for m := range d.s.MastersWithVotes() {
		if !slices.ContainsFunc(m.Votes, func(v Vote) bool { return v.Node == n.RaftID }) {
			continue
		}
		e := d.edit(m.Name)
		e.Votes = slices.DeleteFunc(slices.Clone(e.Votes), func(v Vote) bool { return v.Node == n.RaftID })
		d.emitOn(e, EventReportsExpired, e.Address, Event{Node: n.RaftID})
		d.updateODown(e)
	}
	return accept()
}

// updateODown recounts the votes against the committed master, and sets or clears ODOWN depending
// on whether they reach the quorum. It needs no separate check for a majority, because a majority
// has committed the entry. It also clears the conflicts that the votes resolve.
func (d *draft) updateODown(m *Master) {
	d.clearResolvedConflicts(m)
	votes := d.s.DownVotes(m, m.Address)
	down := votes >= m.Options.Quorum
	switch {
	case down && m.ODown == 0:
		m.ODown, m.ODownAtMs = d.index, d.header.GetProposedAtMs()
		d.emitOn(m, EventODown, m.Address, Event{Detail: quorumText(votes, m.Options.Quorum)})
	case !down && m.ODown != 0:
		m.ODown, m.ODownAtMs = 0, 0
		d.emitOn(m, EventODownEnd, m.Address, Event{})
	}
}

// clearResolvedConflicts removes conflicts within the group whose reason is gone, so that their
// addresses can join. For example, if a replica is down, its process may have moved to an address
// that was rejected as its duplicate. Below [perAddressConflictsLevel], all conflicts within the
// group are removed as soon as a quorum considers any replica down.
func (d *draft) clearResolvedConflicts(m *Master) {
	own := func(c Conflict) bool { return c.Other == m.Name }
	if !slices.ContainsFunc(m.Conflicts, own) {
		return
	}
	if d.s.level >= perAddressConflictsLevel {
		m.Conflicts = slices.DeleteFunc(slices.Clone(m.Conflicts), func(c Conflict) bool {
			return own(c) && d.conflictResolved(m, c)
		})
		return
	}
	for _, in := range m.Replicas() {
		if d.s.DownVotes(m, in.Addr) >= m.Options.Quorum {
			m.Conflicts = slices.DeleteFunc(slices.Clone(m.Conflicts), own)
			return
		}
	}
}

// conflictResolved reports whether the reason for a conflict within the group is gone. An address
// that was waiting for room can join if there is room or a replica to evict. A duplicate address
// can join if the original has left the group, or is a replica that a quorum considers down.
func (d *draft) conflictResolved(m *Master, c Conflict) bool {
	if c.Of.IsZero() {
		_, down := d.s.longestDownReplica(m)
		return down || len(m.Instances) < maxInstances
	}
	return m.InstanceRef(c.Of) == nil || c.Of != m.Address && d.s.DownVotes(m, c.Of) >= m.Options.Quorum
}
