package raftfsm

import (
	"cmp"
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// applyReport takes a node's difference. Entries of it that the group has outgrown are passed over: the node sees in the state
// that they are missing and judges anew.
func (d *draft) applyReport(c *raftlogv1.Report) applyStatus {
	n, ok := d.s.Node(c.GetNode())
	if !ok {
		return refuse(UnknownNode, "node %s is not registered", c.GetNode())
	}
	if n.ReportBase != c.GetBase() {
		return refuse(StaleBase, "node %s reports on base %d; its last report is %d", n.NodeID, c.GetBase(), n.ReportBase)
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

// advanceReportBase makes this entry the base of the node's next report.
func (d *draft) advanceReportBase(n *Node) {
	next := *n
	next.ReportBase = d.index
	d.s.nodes = insert(d.s.nodes, n.RaftID, &next)
	d.changed = true
}

// editMasterOfVerdict finds the master that a verdict is about; nil where it was judged under another generation or of no instance here.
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

func (d *draft) withdrawVote(m *Master, node string, a Addr) {
	i := slices.IndexFunc(m.Votes, func(v Vote) bool { return v.Node == node && v.Instance == a })
	if i < 0 {
		return
	}
	kind := EventSDownEnd
	if !Counts(m.Votes[i].Cause) {
		kind = EventAuthEnd
	}
	m.Votes = slices.Delete(slices.Clone(m.Votes), i, i+1)
	d.emitOn(m, kind, a, Event{Node: node})
}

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
	case found && Counts(votes[i].Cause) == Counts(vote.Cause):
		// Refused today, a time-out before: the same verdict with fresher evidence, and no event.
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
	if !Counts(vote.Cause) {
		kind = EventAuth
	}
	d.emitOn(m, kind, a, Event{Node: node, Cause: vote.Cause})
}

func compareVotes(a, b Vote) int {
	return cmp.Or(a.Instance.Compare(b.Instance), strings.Compare(a.Node, b.Node))
}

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

// updateODown decides objective down: as many voters as the quorum hold the committed master down. That the entry committed
// implies a majority of the cluster.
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

// clearResolvedConflicts forgets that addresses are other addresses of this group's instances once one of those is held down: its process may
// have moved to one of them. From level 9 on only what is down, or has left, gives up its other addresses, and those wait no more for which there is room.
func (d *draft) clearResolvedConflicts(m *Master) {
	own := func(c Conflict) bool { return c.Other == m.Name }
	if !slices.ContainsFunc(m.Conflicts, own) {
		return
	}
	if d.s.level >= 9 {
		m.Conflicts = slices.DeleteFunc(slices.Clone(m.Conflicts), func(c Conflict) bool { return own(c) && d.conflictResolved(m, c) })
		return
	}
	for _, in := range m.Replicas() {
		if d.s.DownVotes(m, in.Addr) >= m.Options.Quorum {
			m.Conflicts = slices.DeleteFunc(slices.Clone(m.Conflicts), own)
			return
		}
	}
}

// conflictResolved reports whether the reason is gone why an address that no other group has did not join.
func (d *draft) conflictResolved(m *Master, c Conflict) bool {
	if c.Of.IsZero() {
		_, down := d.s.longestDownReplica(m)
		return down || len(m.Instances) < maxInstances
	}
	return m.Record(c.Of) == nil || c.Of != m.Address && d.s.DownVotes(m, c.Of) >= m.Options.Quorum
}
