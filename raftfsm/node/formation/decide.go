package formation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/sparselog"
)

// nodeInfo is what a node reports about itself during cluster formation.
type nodeInfo struct {
	// address is where the node responded. It is empty for the local node.
	address     string
	raftID      raft.ServerID
	nodeID      string
	clusterName string
	clusterID   string // empty if the node has no state
	expect      int    // bootstrap-expect; 0 if the node only joins
	promisedTo  raft.ServerID
	removed     bool
	leader      raftfsm.Addr // the leader's gRPC address, or zero if unknown
	// clock is the time that the node reported, or zero if it reported none. localClock is the
	// local time at that moment.
	clock, localClock time.Time
	// response is the source of the other fields. It is nil for the local node.
	response *peerv1.DescribeResponse
}

// clockSkewed reports whether the node's clock differs too much from the local one.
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
	// joinVia lists the members to ask for admission, in order.
	joinVia []nodeInfo
	// askForPromise lists the nodes to ask for a promise, including this one, in order, until
	// bootstrap-expect of them have promised. The first refusal aborts the attempt. Because all
	// founders ask in the same order, two of them cannot each hold a promise that the other needs.
	askForPromise []nodeInfo
	// reason explains why the node waits. needsOperator is set if only an operator can resolve it.
	reason        string
	needsOperator bool
	// key, if set, identifies the reason for logging. It is needed if the reason contains
	// timestamps, which differ each time.
	key string
}

// waiting returns a decision to wait for a condition that may resolve automatically.
func waiting(format string, args ...any) decision {
	return decision{reason: fmt.Sprintf(format, args...)}
}

// blocked returns a decision to wait for a condition that an operator must resolve.
func blocked(format string, args ...any) decision {
	return decision{reason: fmt.Sprintf(format, args...), needsOperator: true}
}

// decide chooses the next action of a node without state. peers are the nodes that responded. They
// may include this node, and a node may appear under several addresses. unknown is the number of
// additional nodes that may exist at addresses that did not respond.
//
// Two clusters can never form, for these reasons:
//   - A founder needs bootstrap-expect promises, including its own, from nodes that have no state
//     and the same bootstrap-expect.
//   - A node promises only once, stores the promise on disk, and never withdraws it.
//   - bootstrap-expect is more than half of all nodes that may exist, including unresponsive ones.
//
// Two founders would therefore both need the promise of the same node.
func decide(self nodeInfo, peers []nodeInfo, unknown int) decision {
	peers = distinctPeers(self, peers)
	var members, free []nodeInfo // free nodes have no state
	for _, p := range peers {
		switch {
		case p.clusterName != self.clusterName:
			return blocked("cluster-name is %q here and %q on %s: cluster-peers must list only nodes of this cluster",
				self.clusterName, p.clusterName, p)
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
		return waiting(
			"this node can only join an existing cluster (bootstrap-expect is 0, or it is an observer), and none of the %d reachable nodes belongs to one",
			len(peers),
		)
	}
	if d := checkFounders(self, free, unknown); d.needsOperator {
		return d
	}
	return decideFounding(self, free)
}

// distinctPeers returns peers sorted by node ID, without duplicates and without this node.
func distinctPeers(self nodeInfo, peers []nodeInfo) []nodeInfo {
	peers = slices.Clone(peers)
	slices.SortFunc(peers, func(a, b nodeInfo) int {
		return cmp.Or(cmp.Compare(a.nodeID, b.nodeID), cmp.Compare(a.raftID, b.raftID),
			cmp.Compare(a.address, b.address))
	})
	peers = slices.CompactFunc(peers, func(a, b nodeInfo) bool { return a.raftID == b.raftID })
	return slices.DeleteFunc(peers, func(p nodeInfo) bool { return p.raftID == self.raftID })
}

// decideJoin chooses the members to ask for admission. The decision is blocked if they belong to
// different clusters or have all been removed.
func decideJoin(members []nodeInfo) decision {
	var via []nodeInfo
	for _, m := range members {
		if m.removed {
			continue
		}
		if len(via) > 0 && via[0].clusterID != m.clusterID {
			return blocked(
				"%s and %s belong to different clusters, %s and %s: cluster-peers must list nodes of a single cluster",
				via[0], m, via[0].clusterID, m.clusterID,
			)
		}
		via = append(via, m)
	}
	if len(via) == 0 {
		return blocked(
			"%s was removed from its cluster, and no other member is reachable: add a member to cluster-peers, or empty the data directory of the removed node",
			members[0],
		)
	}
	// Ask the members that know a leader first.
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

// checkFounders returns a blocked decision if the configuration makes it unsafe for any node to
// found a cluster, and the zero decision otherwise. Unsafe means that bootstrap-expect differs
// between nodes or is not a majority of all nodes, or that a node ID is used twice.
func checkFounders(self nodeInfo, free []nodeInfo, unknown int) decision {
	byName := map[string]nodeInfo{self.nodeID: self}
	for _, p := range free {
		if p.expect != 0 && p.expect != self.expect {
			return blocked("bootstrap-expect is %d here and %d on %s: set the same value on every node",
				self.expect, p.expect, p)
		}
		if q, taken := byName[p.nodeID]; taken {
			return blocked("%s and %s have the same node-id: give each node a unique node-id", q, p)
		}
		byName[p.nodeID] = p
	}
	if all := 1 + len(free) + unknown; 2*self.expect <= all {
		return blocked(
			"bootstrap-expect %d is not more than half of the %d nodes in cluster-peers, including this node: set it to %d or more on every node",
			self.expect,
			all,
			all/2+1,
		)
	}
	return decision{}
}

// decideFounding decides whether this node founds the cluster or waits, given that no peer has a
// cluster and the configuration is valid. The available node with the lowest node ID founds it,
// unless a node has already begun to do so.
func decideFounding(self nodeInfo, free []nodeInfo) decision {
	if self.promisedTo != "" && self.promisedTo != self.raftID {
		return waiting(
			"this node has agreed to join the cluster that %s is bootstrapping, and is waiting for that node. Only if that node is permanently gone and never created the cluster, stop all nodes that have no cluster, empty their data directories, and start them again",
			self.promisedTo,
		)
	}
	var candidates, available []nodeInfo // available: not promised to another founder
	clockSkewed := decision{}            // set if clock skew excludes a candidate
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
		return waiting("only %d of the %d nodes that bootstrap-expect requires are reachable: %s", len(candidates),
			self.expect, formatNodes(candidates))
	case len(available) < self.expect:
		return waiting(
			"%d nodes are needed, but all except %s have agreed to join a cluster that another node is bootstrapping. Only if that node is permanently gone and never created the cluster, stop all nodes that have no cluster, empty their data directories, and start them again",
			self.expect,
			formatNodes(available),
		)
	case self.promisedTo == "" && available[0].raftID != self.raftID:
		return waiting("%s has the lowest node-id and will bootstrap the cluster", available[0])
	}
	return decision{action: actionFound, askForPromise: available}
}

// formatNodes returns a comma-separated list of nodes for a message.
func formatNodes(nodes []nodeInfo) string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = n.String()
	}
	return strings.Join(out, ", ")
}
