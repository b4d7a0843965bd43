package applyplan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/config"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestIsMappedMatchesNetworksAddressesAndHostnames(t *testing.T) {
	for _, tt := range []struct {
		pattern, host, ip string
		want              bool
	}{
		{"10.0.1.0/24", "10.0.1.7", "", true},
		{"10.0.1.0/24", "10.0.2.7", "", false},
		{"10.0.1.0/24", "db1", "10.0.1.7", true},
		{"10.0.1.0/24", "db1", "", false},
		{"fd00::1", "fd00:0::1", "", true},
		{"*.east", "DB1.east.", "", true},
		{"*", "10.0.1.7", "", false},
	} {
		in := &sentinelv1.Instance{Address: &sentinelv1.Address{Host: tt.host, Port: 6379}, ResolvedIp: tt.ip}
		if got := isMapped(config.ZoneMap{"east": {tt.pattern}}, in); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestRenameNeedsZonesThatOutliveTheMaster(t *testing.T) {
	for source, wantError := range map[sentinelv1.ZoneSource]bool{
		sentinelv1.ZoneSource_ZONE_SOURCE_MAP:      false,
		sentinelv1.ZoneSource_ZONE_SOURCE_INSTANCE: true,
	} {
		holder := &sentinelv1.Master{
			Options:   &sentinelv1.MasterOptions{CrossZoneFailover: new("manual")},
			Instances: []*sentinelv1.Instance{{Address: &sentinelv1.Address{Host: "10.0.0.1"}, ZoneSource: source}},
		}
		if _, err := new(Change).ValidationRequest(holder); (err != nil) != wantError {
			t.Errorf("%v: got %v", source, err)
		}
	}
}

func hostPatterns(prefix string, n int) (patterns []string) {
	for i := range n {
		patterns = append(patterns, fmt.Sprintf("%s%04d", prefix, i))
	}
	return patterns
}

func TestZonesCheckCoversTheWholeFile(t *testing.T) {
	present := []*sentinelv1.Zone{{Name: "old", Patterns: hostPatterns("o", 1000)}, {Name: "north"}}
	homeIn := func(zone string) []*Change {
		g := group{name: "m", options: raftfsm.Options{HomeZone: zone}, named: []string{"home-zone"}}
		return []*Change{g.create()}
	}
	manual := group{
		name: "m", options: raftfsm.Options{CrossZoneFailover: raftfsm.CrossZoneManual},
		named: []string{raftfsm.CrossZoneOption},
	}
	toManual := manual.create()
	toManual.Master = &sentinelv1.Master{Instances: []*sentinelv1.Instance{{
		Address: &sentinelv1.Address{Host: "o0000", Port: 6379}, ZoneSource: sentinelv1.ZoneSource_ZONE_SOURCE_MAP,
	}}}
	for name, tt := range map[string]struct {
		wanted  config.ZoneMap
		masters []*Change
		want    string
	}{
		"each zone fits alone":   {config.ZoneMap{"a": hostPatterns("a", 20), "b": hostPatterns("b", 20)}, nil, "1040 patterns"},
		"one zone makes room":    {config.ZoneMap{"a": hostPatterns("a", 1000), "old": {"o0000"}}, nil, ""},
		"two new spellings":      {config.ZoneMap{"East": {"a"}, "east": {"b"}}, nil, "only in letter case"},
		"the zone of a node":     {config.ZoneMap{"North": {"a"}}, nil, "write north"},
		"a new zone as the home": {config.ZoneMap{"east": {"a"}}, homeIn("East"), "home-zone"},
		"two new home zones":     {nil, append(homeIn("south"), homeIn("South")...), "write south"},
		"manual without a zone":  {config.ZoneMap{"old": {"a"}}, []*Change{toManual}, "o0000:6379 would leave"},
		"manual in another zone": {config.ZoneMap{"old": {"a"}, "new": {"o0000"}}, []*Change{toManual}, ""},
		"a range":                {config.ZoneMap{"east": {"10.0.1.1-9"}}, nil, "10.0.1.0/24"},
	} {
		err := NewZones(tt.wanted, present).Check(tt.masters)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v; want %q", name, err, tt.want)
		}
	}
}
