package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// foundCluster gives a new cluster its identity and the first feature level. Repeating the command
// with the same ID has no effect, and another ID is refused.
func (d *draft) foundCluster(c *raftlogv1.FoundCluster) applyStatus {
	switch d.s.cluster.ID {
	case "":
	case c.GetClusterId():
		return accept()
	default:
		return refuse(AlreadyFounded, "cluster %s already exists; it cannot be bootstrapped again as %s",
			d.s.cluster.ID, c.GetClusterId())
	}
	d.s.cluster = Cluster{ID: c.GetClusterId(), Name: c.GetClusterName(), PublicID: c.GetClusterId()}
	d.s.level = BaseLevel
	d.changed = true
	d.emit(Event{Kind: EventFounded, Detail: c.GetClusterId()})
	return accept()
}

// registerNode records or updates the name, addresses and version that a Raft member reports about
// itself. It refuses a node that is not a member, does not support the cluster's feature level, or
// has the name of another member.
func (d *draft) registerNode(c *raftlogv1.RegisterNode) applyStatus {
	id := c.GetRaftId()
	if !slices.ContainsFunc(d.s.servers, func(v Server) bool { return v.ID == id }) {
		return refuse(UnknownNode, "node %s (%s) is not a member of the cluster", c.GetNodeId(), id)
	}
	if c.GetMaxLevel() < d.s.level {
		return refuse(LevelTooHigh,
			"node %s only supports feature level %d, but the cluster is at level %d: upgrade the node",
			c.GetNodeId(), c.GetMaxLevel(), d.s.level)
	}
	for n := range d.s.Nodes() {
		if n.NodeID == c.GetNodeId() && n.RaftID != id {
			return refuse(Duplicate, "a node named %s is already a member (%s)", n.NodeID, n.RaftID)
		}
	}
	next := Node{
		RaftID: id, NodeID: c.GetNodeId(), Raft: AddrOf(c.GetRaft()), GRPC: AddrOf(c.GetGrpc()),
		RESP: AddrOf(c.GetResp()),
		HTTP: AddrOf(c.GetHttp()), Version: c.GetVersion(), MaxLevel: c.GetMaxLevel(), Zone: c.GetZone(),
	}
	before, known := d.s.Node(id)
	if known {
		next.ReportBase, next.Revision, next.Drain = before.ReportBase, before.Revision, before.Drain
		if next == *before {
			return accept()
		}
	}
	next.Revision = d.index
	d.s.nodes = insert(d.s.nodes, id, &next)
	d.changed = true
	d.reassignZones()
	if !known {
		d.emit(Event{Kind: EventNode, Node: id, Instance: next.RESP, Detail: next.NodeID})
		d.recordRepair(&next, c.GetRepair())
	}
	return accept()
}

// recordRepair announces that a new member is a node that has repaired itself, and drains it if its
// predecessor was drained. It does nothing if repair is nil.
func (d *draft) recordRepair(n *Node, repair *raftlogv1.NodeRepair) {
	if repair == nil {
		return
	}
	d.emit(Event{
		Kind: EventNodeRepaired, Node: n.RaftID,
		Detail: fmt.Sprintf("%s %s; its former data is in %s",
			n.NodeID, truncateText(repair.GetCause()), truncateText(repair.GetSetAside())),
	})
	if era := repair.GetEra(); era != "" {
		// A client may have a revision from the lost entries, and would ignore every change below it.
		d.s.cluster.PublicID = era
	}
	if repair.GetDiverged() {
		// A watch may have received a wrong value with the correct revision, and ignores that revision since.
		for m := range d.s.Masters() {
			d.edit(m.Name)
			d.reannounced[m.Name] = true
		}
	}
	if repair.GetDrained() {
		// If no other voter may lead, the drain is refused, and the node is registered without it.
		_ = d.drainNode(&raftlogv1.DrainNode{Node: n.RaftID, Reason: repair.GetDrainReason()})
	}
}

// drainNode marks a member as drained, so that it does not lead, or removes the mark. It refuses to
// drain the last voter that may lead.
func (d *draft) drainNode(c *raftlogv1.DrainNode) applyStatus {
	n, ok := d.s.Node(c.GetNode())
	if !ok {
		return refuse(UnknownNode, "node %s is not registered", c.GetNode())
	}
	next := *n
	next.Revision = d.index
	if c.GetEnd() {
		if n.Drain == nil {
			return accept()
		}
		next.Drain = nil
		d.s.nodes = insert(d.s.nodes, n.RaftID, &next)
		d.changed = true
		d.emit(Event{Kind: EventDrainEnd, Node: n.RaftID, Detail: n.NodeID})
		return accept()
	}
	p := Pause{Actor: d.header.GetActor(), Reason: truncateText(c.GetReason()), SinceMs: d.header.GetProposedAtMs()}
	if n.Drain != nil {
		if n.Drain.Reason == p.Reason {
			return accept()
		}
		p.SinceMs = n.Drain.SinceMs
	}
	if !slices.ContainsFunc(d.s.servers, func(v Server) bool {
		return v.Voter && v.ID != n.RaftID && !d.s.Drained(v.ID)
	}) {
		return refuse(TooMany,
			"node %s is the only voter that can be the leader: undrain or add another voter first", n.NodeID)
	}
	next.Drain = &p
	d.s.nodes = insert(d.s.nodes, n.RaftID, &next)
	d.changed = true
	d.emit(Event{Kind: EventDrain, Node: n.RaftID, Detail: strings.TrimSpace(n.NodeID + " " + p.Reason)})
	return accept()
}

// setFeatureLevel raises the cluster's feature level if every voter supports the new level. It
// never lowers the level.
func (d *draft) setFeatureLevel(c *raftlogv1.SetFeatureLevel) applyStatus {
	level := c.GetLevel()
	if level <= d.s.level {
		return accept()
	}
	for _, v := range d.s.servers {
		n, ok := d.s.Node(v.ID)
		if v.Voter && (!ok || n.MaxLevel < level) {
			return refuse(LevelTooHigh, "node %s does not support feature level %d", d.s.NodeName(v.ID), level)
		}
	}
	d.raiseLevel(level)
	d.changed = true
	d.emit(Event{Kind: EventFeatureLevel})
	return accept()
}

// advanceWebhookCursor records how far events have been delivered to webhooks. It ignores an older
// cursor, so delivered events are not sent again, and refuses a cursor at or after the current
// entry.
func (d *draft) advanceWebhookCursor(c *raftlogv1.Delivered) applyStatus {
	to := Cursor{Index: c.GetIndex(), Ordinal: c.GetOrdinal()}
	if to.Index >= d.index {
		return refuse(InvalidArgument, "the events of entry %d cannot have been delivered yet: the log is at entry %d",
			to.Index, d.index)
	}
	if to.Compare(d.s.delivered) > 0 {
		d.s.delivered = to
		d.changed = true
	}
	return accept()
}
