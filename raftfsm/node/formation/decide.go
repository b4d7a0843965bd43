package formation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// nodeInfo is what a node reports about itself while clusters are formed.
type nodeInfo struct {
	// address at which it was found; "" for this node.
	address     string
	raftID      raft.ServerID
	nodeID      string
	clusterName string
	clusterID   string // "" without state
	expect      int    // 0: only joins
	promisedTo  raft.ServerID
	removed     bool
	leader      raftfsm.Addr // gRPC, zero for unknown
	// clock is the time that it reported, zero for none, and here the time of this node at that moment.
	clock, localClock time.Time
}

// clockSkewed reports whether its clock is too far from this node's.
func (n nodeInfo) clockSkewed() bool {
	_, tooLarge := ClockSkew(n.clock, n.localClock)
	return tooLarge
}

func (n nodeInfo) String() string {
	if n.address == "" {
		return n.nodeID + " (this node)"
	}
	return fmt.Sprintf("%s (%s)", n.nodeID, n.address)
}

// action is what a node without state does next.
type action int

const (
	actionWait action = iota
	actionJoin
	actionFound
)

// decision is the next action of a node without state, with its details.
type decision struct {
	action action
	// joinVia are the members to ask for admission, in this order.
	joinVia []nodeInfo
	// askForPromise are the nodes to ask for a promise, this one included, in this order, until bootstrap-expect of them have given it. The first
	// refusal ends the attempt: founders that ask in the same order cannot each hold a promise that the other needs.
	askForPromise []nodeInfo
	// reason is why the node waits, and fault whether only an operator can change that.
	reason        string
	needsOperator bool
	// key identifies a reason that contains times, which differ each time.
	key string
}

// waiting is for a reason that may pass by itself.
func waiting(format string, args ...any) decision {
	return decision{reason: fmt.Sprintf(format, args...)}
}

// blocked is for a reason that an operator has to remove.
func blocked(format string, args ...any) decision {
	return decision{reason: fmt.Sprintf(format, args...), needsOperator: true}
}

// decide is the state machine of formation for a node without state. peers are the nodes that answered, this one possibly
// among them, one node possibly under several addresses; unknown is how many more nodes there may be at addresses that did not
// answer.
//
// Why there are never two clusters: a founder needs bootstrap-expect promises, its own among them, from nodes that hold no
// state and expect as many; a promise is given once, on disk, and not taken back; and bootstrap-expect is more than half
// of all nodes that there may be, those that do not answer included. Two founders would need the same promise.
func decide(self nodeInfo, peers []nodeInfo, unknown int) decision {
	peers = distinctPeers(self, peers)
	var members, free []nodeInfo // free: without state
	for _, p := range peers {
		switch {
		case p.clusterName != self.clusterName:
			return blocked("cluster-name is %q here and %q on %s: cluster-peers must list only nodes of this cluster", self.clusterName, p.clusterName, p)
		case p.clusterID != "" || p.removed:
			members = append(members, p)
		default:
			free = append(free, p)
		}
	}
	if len(members) > 0 {
		return decideJoin(members)
	}
	if self.expect == 0 {
		return waiting("this node can only join an existing cluster (bootstrap-expect is 0, or it is an observer), and none of the %d reachable nodes belongs to one", len(peers))
	}
	if d := checkFounders(self, free, unknown); d.needsOperator {
		return d
	}
	return decideFounding(self, free)
}

// distinctPeers returns peers without this node, each once, by node id.
func distinctPeers(self nodeInfo, peers []nodeInfo) []nodeInfo {
	peers = slices.Clone(peers)
	slices.SortFunc(peers, func(a, b nodeInfo) int {
		return cmp.Or(cmp.Compare(a.nodeID, b.nodeID), cmp.Compare(a.raftID, b.raftID), cmp.Compare(a.address, b.address))
	})
	peers = slices.CompactFunc(peers, func(a, b nodeInfo) bool { return a.raftID == b.raftID })
	return slices.DeleteFunc(peers, func(p nodeInfo) bool { return p.raftID == self.raftID })
}

func decideJoin(members []nodeInfo) decision {
	var via []nodeInfo
	for _, m := range members {
		if m.removed {
			continue
		}
		if len(via) > 0 && via[0].clusterID != m.clusterID {
			return blocked("%s and %s belong to different clusters, %s and %s: cluster-peers must list nodes of a single cluster", via[0], m, via[0].clusterID, m.clusterID)
		}
		via = append(via, m)
	}
	if len(via) == 0 {
		return blocked("%s was removed from its cluster, and no other member is reachable: add a member to cluster-peers, or empty the data directory of the removed node", members[0])
	}
	// Those that know a leader come first.
	slices.SortStableFunc(via, func(a, b nodeInfo) int {
		switch {
		case a.leader.IsZero() == b.leader.IsZero():
			return 0
		case b.leader.IsZero():
			return -1
		}
		return 1
	})
	return decision{action: actionJoin, joinVia: via}
}

// checkFounders finds what makes it unsafe for any node to found a cluster.
func checkFounders(self nodeInfo, free []nodeInfo, unknown int) decision {
	byName := map[string]nodeInfo{self.nodeID: self}
	for _, p := range free {
		if p.expect != 0 && p.expect != self.expect {
			return blocked("bootstrap-expect is %d here and %d on %s: set the same value on every node", self.expect, p.expect, p)
		}
		if q, taken := byName[p.nodeID]; taken {
			return blocked("%s and %s have the same node-id: give each node a unique node-id", q, p)
		}
		byName[p.nodeID] = p
	}
	if all := 1 + len(free) + unknown; 2*self.expect <= all {
		return blocked("bootstrap-expect %d is not more than half of the %d nodes in cluster-peers, including this node: set it to %d or more on every node", self.expect, all, all/2+1)
	}
	return decision{}
}

// decideFounding decides which node founds, where none has a cluster and the configuration is right.
func decideFounding(self nodeInfo, free []nodeInfo) decision {
	if self.promisedTo != "" && self.promisedTo != self.raftID {
		return waiting("this node has agreed to join the cluster that %s is bootstrapping, and is waiting for that node. Only if that node is permanently gone and never created the cluster, stop all nodes that have no cluster, empty their data directories, and start them again", self.promisedTo)
	}
	var candidates, available []nodeInfo // available: bound to no other founder
	clockSkewed := decision{}            // set where a clock excludes a candidate
	for _, p := range append([]nodeInfo{self}, free...) {
		if p.expect == 0 {
			continue
		}
		if p.clockSkewed() {
			clockSkewed = blocked("%s", ClockSkewReason(self.String(), p.localClock, p.String(), p.clock))
			clockSkewed.key = sparselog.Key(clockSkewed.reason)
			continue
		}
		candidates = append(candidates, p)
		if p.promisedTo == "" || p.promisedTo == self.raftID {
			available = append(available, p)
		}
		if self.promisedTo == "" && p.promisedTo == p.raftID {
			return waiting("%s is about to bootstrap the cluster", p)
		}
	}
	slices.SortStableFunc(available, func(a, b nodeInfo) int { return cmp.Compare(a.nodeID, b.nodeID) })
	switch {
	case len(candidates) < self.expect && clockSkewed.needsOperator:
		return clockSkewed
	case len(candidates) < self.expect:
		return waiting("only %d of the %d nodes that bootstrap-expect requires are reachable: %s", len(candidates), self.expect, formatNodes(candidates))
	case len(available) < self.expect:
		return waiting("%d nodes are needed, but all except %s have agreed to join a cluster that another node is bootstrapping. Only if that node is permanently gone and never created the cluster, stop all nodes that have no cluster, empty their data directories, and start them again", self.expect, formatNodes(available))
	case self.promisedTo == "" && available[0].raftID != self.raftID:
		return waiting("%s has the lowest node-id and will bootstrap the cluster", available[0])
	}
	return decision{action: actionFound, askForPromise: available}
}

func formatNodes(nodes []nodeInfo) string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = n.String()
	}
	return strings.Join(out, ", ")
}
