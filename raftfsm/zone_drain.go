package raftfsm

import (
	"cmp"
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// ZoneDrains returns the drains of zones, sorted by zone. The caller must not modify them.
func (s *State) ZoneDrains() []*Pause { return s.zoneDrains }

// ZoneDrain returns the drain of a zone, or nil if the zone is not drained.
func (s *State) ZoneDrain(zone string) *Pause {
	for _, drain := range s.zoneDrains {
		if drain.Zone == zone {
			return drain
		}
	}
	return nil
}

// DrainOf returns the drain that keeps a node from leading: its own, or else that of its zone. It
// returns nil if the node may lead.
func (s *State) DrainOf(n *Node) *Pause { return cmp.Or(n.Drain, s.ZoneDrain(n.Zone)) }

// drainZone marks a zone as drained, so that its nodes do not lead and no master fails back to it.
// Repeating the command has no effect. It is refused if no voter outside the zone may lead.
func (d *draft) drainZone(c *raftlogv1.DrainZone) applyStatus {
	zone := c.GetZone()
	if err := CheckZoneName(zone); err != nil {
		return refuse(InvalidArgument, "%v", err)
	}
	if c.GetEnd() {
		d.undrainZone(zone)
		return accept()
	}
	if d.s.ZoneDrain(zone) != nil {
		return accept()
	}
	drain := &Pause{
		Actor:   d.header.GetActor(),
		Reason:  truncateText(c.GetReason()),
		SinceMs: d.header.GetProposedAtMs(),
		Zone:    zone,
	}
	d.s.zoneDrains = append(slices.Clone(d.s.zoneDrains), drain)
	slices.SortFunc(d.s.zoneDrains, func(a, b *Pause) int { return strings.Compare(a.Zone, b.Zone) })
	if !slices.ContainsFunc(d.s.servers, func(v Server) bool { return v.Voter && !d.s.Drained(v.ID) }) {
		return refuse(TooMany, "no voter outside zone %s can be the leader: undrain or add another voter first", zone)
	}
	d.changed = true
	d.emit(Event{Kind: EventZoneDrain, Detail: strings.TrimSpace(zone + " " + drain.Reason)})
	return accept()
}

// undrainZone ends the drain of a zone and the maintenance that it began. After a restore, such
// maintenance can exist without the drain.
func (d *draft) undrainZone(zone string) {
	var others []*Pause
	for _, drain := range d.s.zoneDrains {
		if drain.Zone != zone {
			others = append(others, drain)
		}
	}
	if len(others) < len(d.s.zoneDrains) {
		d.s.zoneDrains, d.changed = others, true
		d.emit(Event{Kind: EventZoneDrainEnd, Detail: zone})
	}
	for m := range d.s.Masters() {
		for _, in := range m.Instances {
			if in.Maintenance != nil && in.Maintenance.Zone == zone {
				d.clearMaintenance(d.edit(m.Name), in)
			}
		}
	}
}

// BridgesZones reports whether a drained node must lead anyway, because the link between two other zones
// has failed: see [State.IsBridgeTo].
func (s *State) BridgesZones(raftID string) bool {
	for m := range s.MastersWithVotes() {
		if slices.ContainsFunc(m.Instances, func(in Instance) bool { return s.IsBridgeTo(raftID, m, in.Addr) }) {
			return true
		}
	}
	return false
}

// IsBridgeTo reports whether a node is a witness that reaches the instance at a, while all voters of
// another zone do not. A witness is in a zone without instances of the group. The leader must reach the
// master to stop its writes from waiting for lost replicas, and must reach a replica to promote it.
func (s *State) IsBridgeTo(raftID string, m *Master, a Addr) bool {
	zone := s.NodeZone(raftID)
	if zone == "" || s.ZoneDrain(zone) != nil ||
		slices.ContainsFunc(m.Instances, func(in Instance) bool { return in.Zone == zone }) {
		return false
	}
	votes := m.VotesAgainst(a)
	return !hasVoteOf(votes, raftID) && slices.ContainsFunc(votes, func(v Vote) bool {
		other := s.NodeZone(v.Node)
		return other != "" && !slices.ContainsFunc(s.servers, func(peer Server) bool {
			return peer.Voter && s.NodeZone(peer.ID) == other && !hasVoteOf(votes, peer.ID)
		})
	})
}

// ReachesAsMuchAs reports whether a node has voted only against instances that another node has voted
// against too. Both arguments are Raft server IDs. A node that cannot reach the leader cannot vote, so
// the result means nothing for such a node.
func (s *State) ReachesAsMuchAs(raftID, other string) bool {
	for m := range s.MastersWithVotes() {
		for _, in := range m.Instances {
			if votes := m.VotesAgainst(in.Addr); hasVoteOf(votes, raftID) && !hasVoteOf(votes, other) {
				return false
			}
		}
	}
	return true
}

func hasVoteOf(votes []Vote, raftID string) bool {
	return slices.ContainsFunc(votes, func(v Vote) bool { return v.Node == raftID })
}
