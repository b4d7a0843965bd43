package doctor

import (
	"maps"
	"slices"
)

// checkZoneLinks reports the other zones in which n reaches no port of any running node. The result is
// true for those zones, whose ports need no findings of their own.
func checkZoneLinks(rep *reporter, f Facts, n Node) (cutOff map[string]bool) {
	cutOff = map[string]bool{}
	for _, p := range n.Ports {
		peer := f.node(p.Node)
		if peer.Zone == "" || peer.Zone == n.Zone || f.isDead(peer) || p.Unresolved {
			continue
		}
		if allFailed, tried := cutOff[peer.Zone]; allFailed || !tried {
			cutOff[peer.Zone] = p.DialError != ""
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(cutOff)) {
		if cutOff[zone] {
			finding := rep.add("port_unreachable", "cannot reach any node in zone %s", zone)
			finding.Advice = "repair the network link to zone " + zone + ", or check the firewall between the zones"
		}
	}
	return cutOff
}
