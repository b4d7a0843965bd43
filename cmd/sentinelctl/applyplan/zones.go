package applyplan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Zones is the planned change of the zone map.
type Zones struct {
	// Changes has one entry for each zone in the file, sorted by name.
	Changes []*Change

	// before and after are the whole map without and with the changes.
	before, after config.ZoneMap
	wanted        config.ZoneMap
	// ownersBefore and ownersWanted have the zone of each pattern in before and wanted.
	ownersBefore, ownersWanted map[string]string
	// crowded is set if the map could exceed its limit while some zones have grown and others have yet to shrink.
	crowded bool
}

// NewZones compares the zones in a file with those in the cluster. Zones that are not in the file keep
// their patterns.
func NewZones(wanted config.ZoneMap, present []*sentinelv1.Zone) *Zones {
	z := &Zones{before: config.ZoneMap{}, wanted: wanted}
	for _, zone := range present {
		z.before[zone.GetName()] = zone.GetPatterns()
	}
	z.after = maps.Clone(z.before)
	maps.Copy(z.after, wanted)
	z.ownersBefore, z.ownersWanted = z.before.Owners(), wanted.Owners()
	peak := 0
	for name, patterns := range z.after {
		peak += max(len(patterns), len(z.before[name]))
	}
	z.crowded = peak > raftfsm.MaxZonePatterns
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		c := newChange("(zone "+name+")", "", None)
		c.Zone = name
		if have, want := z.before[name], wanted[name]; !slices.Equal(have, want) {
			c.Action, c.Request = set, zoneRequest(name, want)
			c.Differences = []Difference{{"patterns", strings.Join(have, " "), strings.Join(want, " ")}}
		}
		z.Changes = append(z.Changes, c)
	}
	return z
}

// Check returns the faults of the planned map, and of the changes to masters that depend on it. The cluster
// validates each request alone, so it would notice some of them only after other changes were made.
func (z *Zones) Check(masters []*Change) error {
	faults := []error{raftfsm.CheckZoneMapSize(len(z.after.Owners()))}
	known := slices.Sorted(maps.Keys(z.before))
	for _, name := range slices.Sorted(maps.Keys(z.wanted)) {
		zone := raftfsm.MappedZone{Name: name, Patterns: z.wanted[name]}
		if err := raftfsm.CheckNewZone(zone, z.before[name], known); err != nil {
			faults = append(faults, err)
		} else {
			known = append(known, name)
		}
	}
	for _, c := range masters {
		faults = append(faults, z.checkInstancesStayMapped(c))
		home := c.group.options.HomeZone
		if !c.SetsHomeZone() || slices.Contains(known, home) {
			continue
		}
		if err := raftfsm.CheckZoneSpelling(home, known); err != nil {
			faults = append(faults, fmt.Errorf("master %s: option home-zone: %w", c.Name, err))
		} else {
			known = append(known, home)
		}
	}
	return errors.Join(faults...)
}

// CheckStoredHomeZones refuses new zone names that differ only in letter case from the home zone that a
// master has now. The cluster refuses them too, until that master's option has been changed.
func (z *Zones) CheckStoredHomeZones(masters []*Change, present map[string]*sentinelv1.Master) error {
	names := slices.Sorted(maps.Keys(z.wanted))
	for _, c := range masters {
		home := c.group.options.HomeZone
		if c.SetsHomeZone() && !strings.EqualFold(home, c.Master.GetOptions().GetHomeZone()) {
			names = append(names, home)
		}
	}
	slices.Sort(names)
	presentNames := slices.Sorted(maps.Keys(present))
	for _, name := range slices.Compact(names) {
		if _, exists := z.before[name]; exists {
			continue
		}
		for _, master := range presentNames {
			if err := raftfsm.CheckAgainstHomeZone(
				name,
				master,
				present[master].GetOptions().GetHomeZone(),
			); err != nil {
				return err
			}
		}
	}
	return nil
}

// SetsHomeZone reports whether c gives a master a new home zone.
func (c *Change) SetsHomeZone() bool {
	return slices.Contains(c.named, "home-zone") && c.group.options.HomeZone != ""
}

func (c *Change) setsManualFailover() bool {
	return slices.Contains(c.named, raftfsm.CrossZoneOption) &&
		c.group.options.CrossZoneFailover == raftfsm.CrossZoneManual
}

// checkInstancesStayMapped refuses a change that needs the zone of an instance that leaves the map. Whether
// that instance has a zone from another source is known only after the map has changed.
func (z *Zones) checkInstancesStayMapped(c *Change) error {
	if !c.setsManualFailover() {
		return nil
	}
	for _, in := range c.Master.GetInstances() {
		if in.GetZoneSource() == sentinelv1.ZoneSource_ZONE_SOURCE_MAP && !isMapped(z.after, in) {
			return fmt.Errorf("master %s: cross-zone-failover manual needs a zone for every instance, but %s would "+
				"leave the zone map; add a pattern for it, or apply the zone lines first",
				c.Name, addressOf(in.GetAddress()))
		}
	}
	return nil
}

// ValidationRequest returns the request of c without the patterns for which other zones must make room
// first, so that the cluster can validate it before anything has changed.
func (z *Zones) ValidationRequest(c *Change) proto.Message {
	return zoneRequest(c.Zone, z.withoutContested(z.wanted[c.Zone], z.before[c.Zone]))
}

// ReleaseRequest returns the request with which the zone of c makes room for other zones, or nil if none
// is needed.
func (z *Zones) ReleaseRequest(c *Change) proto.Message {
	kept := z.withoutContested(z.before[c.Zone], z.wanted[c.Zone])
	if len(kept) == len(z.before[c.Zone]) {
		return nil
	}
	return zoneRequest(c.Zone, kept)
}

// withoutContested returns the patterns that do not move between two zones of the file. If the map is
// crowded, it also omits those that are not in unchanged. It keeps a pattern of a zone outside the file, so
// that the cluster refuses it.
func (z *Zones) withoutContested(patterns, unchanged []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool {
		from, to := z.ownersBefore[pattern], z.ownersWanted[pattern]
		if from != "" && z.wanted[from] == nil {
			return false
		}
		moves := from != "" && to != "" && to != from
		return moves || z.crowded && !slices.Contains(unchanged, pattern)
	})
}

// zoneRequest returns the request that gives a zone exactly these patterns.
func zoneRequest(name string, patterns []string) proto.Message {
	if len(patterns) == 0 {
		return &sentinelv1.RemoveZoneRequest{Name: name}
	}
	return &sentinelv1.SetZoneRequest{Name: name, Patterns: patterns}
}

// AdjustDryRun prepares the change of a master for a dry run. The cluster validates it against the
// current map, and would refuse cross-zone-failover manual although the planned map gives every
// instance a zone. In that case, the option is removed from the request, but stays a difference.
func (z *Zones) AdjustDryRun(c *Change) {
	if !c.setsManualFailover() {
		return
	}
	if c.plannedValue("quarantine") != "yes" || c.plannedValue("restart-guard") != "yes" {
		return // The cluster refuses this with any map.
	}
	instances := c.Master.GetInstances()
	if c.Master == nil {
		instances = []*sentinelv1.Instance{{Address: addressProto(c.group.address)}}
	}
	for _, in := range instances {
		if !isMapped(z.after, in) && in.GetZone() == "" {
			return
		}
	}
	others := slices.DeleteFunc(slices.Clone(c.named), func(name string) bool {
		return name == raftfsm.CrossZoneOption
	})
	c.Request = nil
	if len(others) > 0 {
		c.buildRequest(others)
	}
}

// plannedValue returns the value that an option has after the change c.
func (c *Change) plannedValue(name string) string {
	if c.Master == nil || slices.Contains(c.group.named, name) {
		return c.group.values(name)[0]
	}
	return options.Get(c.Master.GetOptions(), name)
}

// isMapped reports whether any pattern of the map matches an instance.
func isMapped(zones config.ZoneMap, in *sentinelv1.Instance) bool {
	instance := raftfsm.Instance{Addr: addressOf(in.GetAddress()), IP: in.GetResolvedIp()}
	return slices.ContainsFunc(slices.Sorted(maps.Keys(zones.Owners())), func(pattern string) bool {
		return raftfsm.ZonePatternMatcher(pattern)(instance)
	})
}
