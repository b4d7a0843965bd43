package raftfsm

import (
	"maps"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// ZoneSource is where the zone of an instance comes from.
type ZoneSource = raftlogv1.ZoneSource

// These are the sources of an instance's zone, in order of precedence.
const (
	ZoneFromMap      = raftlogv1.ZoneSource_ZONE_SOURCE_MAP
	ZoneFromInstance = raftlogv1.ZoneSource_ZONE_SOURCE_INSTANCE
	ZoneFromNode     = raftlogv1.ZoneSource_ZONE_SOURCE_NODE
	ZoneUnknown      = raftlogv1.ZoneSource_ZONE_SOURCE_UNSPECIFIED
)

// These are the name and the values of the option cross-zone-failover.
const (
	CrossZoneOption = "cross-zone-failover"
	CrossZoneAuto   = "auto"
	CrossZoneManual = "manual"
)

// SameZone reports whether two zones are known and equal.
func SameZone(a, b string) bool { return a != "" && a == b }

// ZoneOf returns the zone of the instance at a, or "" if it is unknown.
func (m *Master) ZoneOf(a Addr) string {
	if in := m.InstanceRef(a); in != nil {
		return in.Zone
	}
	return ""
}

// Zone returns the zone of the committed master, or "" if it is unknown.
func (m *Master) Zone() string { return m.ZoneOf(m.Address) }

// NeedsManualFailover reports whether cross-zone-failover forbids an automatic failover to the
// replica at a.
func (m *Master) NeedsManualFailover(a Addr) bool {
	return m.Options.CrossZoneFailover == CrossZoneManual && !SameZone(m.ZoneOf(a), m.Zone())
}

// WithoutZone returns the addresses of the group's instances that have no zone.
func (m *Master) WithoutZone() (addresses []string) {
	for _, in := range m.Instances {
		if in.Zone == "" {
			addresses = append(addresses, in.Addr.String())
		}
	}
	return addresses
}

// NodeZone returns the zone of the member with the given Raft ID, or "" if it has none.
func (s *State) NodeZone(raftID string) string {
	if n, ok := s.Node(raftID); ok {
		return n.Zone
	}
	return ""
}

// ZonesConfigured reports whether an operator has given a node a zone or filled the zone map. A zone
// that an instance reports does not count, because it may be meant for clients only.
func (s *State) ZonesConfigured() bool {
	return len(s.zoneMap) > 0 || slices.ContainsFunc(s.servers, func(v Server) bool { return s.NodeZone(v.ID) != "" })
}

// ZoneNames returns the sorted names of the zones that have a pattern, a node, an instance or a
// drain. It visits every instance.
func (s *State) ZoneNames() []string {
	names := map[string]bool{}
	for _, z := range s.zoneMap {
		names[z.Name] = true
	}
	for _, drain := range s.zoneDrains {
		names[drain.Zone] = true
	}
	for n := range s.Nodes() {
		names[n.Zone] = true
	}
	for m := range s.Masters() {
		for _, in := range m.Instances {
			names[in.Zone] = true
		}
	}
	delete(names, "")
	return slices.Sorted(maps.Keys(names))
}

// zoneFor returns the zone that an instance must have in this state, and its source. An instance
// keeps the zone of a node that has left its host, because nodes are removed when their site is lost.
func (s *State) zoneFor(in Instance) (string, ZoneSource) {
	if zone := s.mappedZone(in); zone != "" {
		return zone, ZoneFromMap
	}
	if in.ReportedZone != "" {
		return in.ReportedZone, ZoneFromInstance
	}
	if !s.ZonesConfigured() && in.ZoneSource != ZoneFromNode {
		return "", ZoneUnknown
	}
	switch zones, hasNode := s.nodeZonesOnHost(in); {
	case len(zones) == 1:
		return zones[0], ZoneFromNode
	case !hasNode && in.ZoneSource == ZoneFromNode:
		return in.Zone, ZoneFromNode
	}
	return "", ZoneUnknown
}

// nodeZonesOnHost returns the distinct zones of the nodes on an instance's host, and whether that
// host has any node.
func (s *State) nodeZonesOnHost(in Instance) (zones []string, hasNode bool) {
	for n := range s.Nodes() {
		if !n.SharesHostWith(in) {
			continue
		}
		hasNode = true
		if n.Zone != "" && !slices.Contains(zones, n.Zone) {
			zones = append(zones, n.Zone)
		}
	}
	return zones, hasNode
}

// assignZones brings the zones of an edited group's instances up to date.
func (d *draft) assignZones(m *Master) {
	for _, in := range m.Instances {
		if zone, source := d.s.zoneFor(in); zone != in.Zone || source != in.ZoneSource {
			in.Zone, in.ZoneSource = zone, source
			d.putInstance(m, in)
		}
	}
}

// reassignZones edits the groups in which an instance's zone is outdated after a change of the map or
// of the nodes. [draft.commit] then assigns the zones.
func (d *draft) reassignZones() {
	outdated := func(in Instance) bool {
		zone, source := d.s.zoneFor(in)
		return zone != in.Zone || source != in.ZoneSource
	}
	for m := range d.s.Masters() {
		if slices.ContainsFunc(m.Instances, outdated) {
			d.edit(m.Name)
		}
	}
}

// checkZoneOptions refuses options that cannot work for the group m. If needsZones is set, the
// value manual also requires that every instance has a zone.
func checkZoneOptions(m *Master, o Options, needsZones bool) applyStatus {
	manual := o.CrossZoneFailover == CrossZoneManual
	switch unknown := m.WithoutZone(); {
	case o.FailbackAfter > 0 && o.HomeZone == "":
		return refuse(InvalidArgument,
			"master %s: failback-after-milliseconds needs a home-zone: set both options, or set it to 0", m.Name)
	case manual && !(o.Quarantine && o.RestartGuard):
		return refuse(InvalidArgument, "master %s: %s manual needs quarantine yes and restart-guard yes, "+
			"or a master that restarts empty would erase the replicas in other zones", m.Name, CrossZoneOption)
	case manual && needsZones && len(unknown) > 0:
		return refuse(
			InvalidArgument,
			"master %s: %s manual needs the zone of every instance, but none is known for %s: "+
				"assign zones with sentinelctl zone set first",
			m.Name,
			CrossZoneOption,
			text.JoinFirstFew(unknown, ", "),
		)
	}
	return accept()
}
