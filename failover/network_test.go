package failover_test

import (
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// endpoint is an instance or a node. A broken link names either the endpoint or its zone.
type endpoint struct{ name, zone string }

func (e endpoint) matches(name string) bool { return name == e.name || name == e.zone }

// connected reports whether no broken link separates two endpoints.
func (c *cluster) connected(x, y endpoint) bool {
	return !slices.ContainsFunc(c.brokenLinks, func(link [2]string) bool {
		return x.matches(link[0]) && y.matches(link[1]) || x.matches(link[1]) && y.matches(link[0])
	})
}

// separateHosts breaks the link between the hosts of two instances. Each instance shares its host with the
// node that has the same name in lower case.
func (c *cluster) separateHosts(x, y string) {
	for _, from := range []string{x, strings.ToLower(x)} {
		for _, to := range []string{y, strings.ToLower(y)} {
			c.brokenLinks = append(c.brokenLinks, [2]string{from, to})
		}
	}
}

func (c *cluster) nodeEndpoint(n *node) endpoint { return endpoint{n.id, c.nodeZones[n.id]} }

func (r *redis) endpoint() endpoint { return endpoint{r.name, r.zone} }

// instancesConnected reports whether the link between two instances works. master may be nil.
func (c *cluster) instancesConnected(r, master *redis) bool {
	return master == nil || c.connected(r.endpoint(), master.endpoint())
}

func (c *cluster) nodesConnected(x, y *node) bool {
	return len(c.brokenLinks) == 0 || c.connected(c.nodeEndpoint(x), c.nodeEndpoint(y))
}

// reachesHost reports whether a node's packets get to the host of an instance.
func (c *cluster) reachesHost(n *node, r *redis) bool {
	return !r.cut && !n.unreached[r.addr] && (len(c.brokenLinks) == 0 || c.connected(c.nodeEndpoint(n), r.endpoint()))
}

// reaches reports whether a node gets replies from an instance.
func (c *cluster) reaches(n *node, r *redis) bool { return r.responds() && c.reachesHost(n, r) }

// peersOf returns the running nodes that a node is connected to, including itself.
func (c *cluster) peersOf(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(o *node) bool { return !o.up || !c.nodesConnected(n, o) })
}

// nodesReaching returns the IDs of the nodes that are connected to the leader and reach an instance.
func (c *cluster) nodesReaching(r *redis) (ids []string) {
	for _, n := range c.peersOf(c.leader) {
		if c.reaches(n, r) {
			ids = append(ids, n.id)
		}
	}
	return ids
}

func (c *cluster) majority() int { return len(c.nodes)/2 + 1 }

func (c *cluster) majorityReaches(r *redis) bool { return len(c.nodesReaching(r)) >= c.majority() }

// leaderCanReach reports whether the leader reaches an instance, or could hand over to a node that does. A
// majority must reach the instance then, and the other node must reach everything that the leader reaches.
func (c *cluster) leaderCanReach(r *redis) bool {
	return c.reaches(c.leader, r) ||
		c.majorityReaches(r) && slices.ContainsFunc(c.peersOf(c.leader), func(n *node) bool {
			missed := func(other *redis) bool { return c.reaches(c.leader, other) && !c.reaches(n, other) }
			return !c.st.Drained(n.id) && c.reaches(n, r) && !slices.ContainsFunc(c.servers, missed)
		})
}

// canLead reports whether a node runs and is connected to a majority.
func (c *cluster) canLead(n *node) bool { return n.up && len(c.peersOf(n)) >= c.majority() }

// bridgeVoteWait is how long a witness leads before it relies on the absence of a node's votes.
const bridgeVoteWait = 3 * time.Second

// replaceIsolatedLeader elects another leader if broken links have cost the current one its majority.
func (c *cluster) replaceIsolatedLeader() {
	if len(c.brokenLinks) > 0 && !c.canLead(c.leader) {
		c.electFirst(c.canLead)
	}
}

// replaceDrainedLeader lets a drained leader step down unless it bridges two zones, as package node does.
func (c *cluster) replaceDrainedLeader() {
	self := c.leader.id
	if !c.st.Drained(self) {
		return
	}
	c.electFirst(func(n *node) bool {
		replacesBridge := c.now.Sub(c.ledSince) >= bridgeVoteWait && c.st.ReachesAsMuchAs(n.id, self)
		return c.canLead(n) && c.nodesConnected(n, c.leader) && !c.st.Drained(n.id) &&
			(replacesBridge || !c.st.BridgesZones(self))
	})
}

// electFirst makes the first suitable node the leader, if there is one.
func (c *cluster) electFirst(suitable func(*node) bool) {
	if i := slices.IndexFunc(c.nodes, suitable); i >= 0 {
		c.leads(c.nodes[i])
	}
}

// reach returns the server at an address, if the leader can reach it.
func (c *cluster) reach(a raftfsm.Addr) (*redis, bool) {
	r := c.server(a)
	return r, r != nil && c.reaches(c.leader, r)
}
