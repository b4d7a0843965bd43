package doctor

import (
	"maps"
	"slices"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// site is a host or a zone, or several of them, with the nodes and instances that run there.
type site struct {
	name      string
	nodes     []string
	instances map[raftfsm.Addr]bool
	// responds is set if any node or instance responds.
	responds bool
	// confirmed is set if the evidence of a failure is more than this node's own probes.
	confirmed bool
	// timesOut is set unless every instance refuses connections, which shows that its host is running.
	timesOut bool
}

// isLost reports whether everything at the site has failed. A single instance has a finding of its own.
func (s *site) isLost() bool {
	return !s.responds && s.confirmed && len(s.instances) > 0 && len(s.instances)+len(s.nodes) > 1
}

// contains reports whether all instances of other are at the site.
func (s *site) contains(other *site) bool {
	return !slices.ContainsFunc(slices.Collect(maps.Keys(other.instances)), func(a raftfsm.Addr) bool {
		return !s.instances[a]
	})
}

// addNode adds a node. found holds the findings about the nodes, by name.
func (s *site) addNode(name string, found map[string][]*Finding) {
	if slices.Contains(s.nodes, name) {
		return
	}
	silent, runs := false, false
	for _, f := range found[name] {
		silent = silent || f.Code == "node_silent" || f.Code == "node_unheard"
		// A host that is frozen or loses packets also accepts some connections.
		hung := f.Fault == connfault.Hung
		s.timesOut = s.timesOut || hung
		runs = runs || f.Fault.ShowsRunning() && !hung || f.Code == "node_no_leader" // The node reports that itself.
	}
	silent = silent && !runs
	s.nodes, s.responds, s.confirmed = append(s.nodes, name), s.responds || !silent, s.confirmed || silent
}

func (s *site) addInstance(w ClusterView, m *raftfsm.Master, a raftfsm.Addr) {
	o, votes := w.Seen(a), 0
	for _, v := range m.Votes {
		if v.Instance == a && isNetworkFailure(v.Cause) {
			votes++
		}
	}
	votedDown := 2*votes > w.State.Voters()
	silent := votedDown || o.IsUnreachable(w.Now) || o.Down && isNetworkFailure(o.CurrentCause())
	s.instances[a] = true
	s.responds, s.confirmed = s.responds || !silent, s.confirmed || votedDown
	s.timesOut = s.timesOut || o.CurrentCause() != raftfsm.CauseRefused
}

// isNetworkFailure reports whether a probe with the given cause got no reply at all.
func isNetworkFailure(c raftfsm.Cause) bool {
	return c == raftfsm.CauseTimeout || c == raftfsm.CauseUnreachable || c == raftfsm.CauseRefused ||
		c == raftfsm.CauseReset
}

// sitesByName creates sites on demand.
type sitesByName map[string]*site

func (all sitesByName) get(name string) *site {
	if all[name] == nil {
		all[name] = &site{name: name, instances: map[raftfsm.Addr]bool{}}
	}
	return all[name]
}

// sorted returns the sites that have a name, in the order of their names.
func (all sitesByName) sorted() (sites []*site) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if name != "" {
			sites = append(sites, all[name])
		}
	}
	return sites
}

// findSites returns all zones, and the hosts that have an instance.
func findSites(w ClusterView, findings []Finding) (zones, hosts []*site) {
	byNode := map[string][]*Finding{}
	for i, f := range findings {
		byNode[f.Subject.Node] = append(byNode[f.Subject.Node], &findings[i])
	}
	byZone, byHost := sitesByName{}, sitesByName{}
	hostOf := map[string]*site{} // by the host's spelling in an address
	for m := range w.State.Masters() {
		for _, in := range m.Instances {
			if hostOf[in.Addr.Host] == nil {
				hostOf[in.Addr.Host] = byHost.get(in.Host())
				for n := range w.State.Nodes() {
					if n.SharesHostWith(in) {
						hostOf[in.Addr.Host].addNode(n.NodeID, byNode)
					}
				}
			}
			hostOf[in.Addr.Host].addInstance(w, m, in.Addr)
			if in.Zone != "" {
				byZone.get(in.Zone).addInstance(w, m, in.Addr)
			}
		}
	}
	for n := range w.State.Nodes() {
		byZone.get(n.Zone).addNode(n.NodeID, byNode)
	}
	return byZone.sorted(), byHost.sorted()
}

// These are the findings that a failed connection to a node or to an instance causes directly.
var (
	nodeSymptoms = []string{
		"node_silent", "node_unheard", "node_lagging", "leader_unanswered", "port_unreachable", "misses_instance",
		"host_unreliable",
	}
	instanceSymptoms = []string{
		"instance_silent", "instance_silent_maintained", "instance_unvisited", "master_down", "master_silent",
		"misses_instance", "sync_slow_member", "master_stalls",
	}
)

// explainsDirectly reports whether f is about a failed connection to the site, or about a failover away
// from it.
func (s *site) explainsDirectly(w ClusterView, f *Finding) bool {
	if f.Code == "recent_failover" {
		m, monitored := w.State.Master(f.Subject.Master)
		return monitored && s.lostMasterOf(w, m)
	}
	aboutNode := slices.Contains(s.nodes, f.Subject.Node) || slices.Contains(s.nodes, f.Peer)
	return aboutNode && slices.Contains(nodeSymptoms, f.Code) ||
		s.instances[f.Instance] && slices.Contains(instanceSymptoms, f.Code)
}

// lostMasterOf reports whether the last recent failover of m has replaced an instance at the site.
func (s *site) lostMasterOf(w ClusterView, m *raftfsm.Master) bool {
	all := recentFailovers(m, w.Now)
	return len(all) > 0 && s.instances[all[0].From]
}
