package formation

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// nodeOf is a node without state that expects three.
func nodeOf(name string, change ...func(*nodeInfo)) nodeInfo {
	d := nodeInfo{
		address: name + ":1", raftID: raft.ServerID(name + "-x"), nodeID: name, clusterName: "prod", expect: 3,
	}
	for _, c := range change {
		c(&d)
	}
	return d
}

func expecting(n int) func(*nodeInfo) { return func(d *nodeInfo) { d.expect = n } }
func promisedTo(n string) func(*nodeInfo) {
	return func(d *nodeInfo) { d.promisedTo = raft.ServerID(n + "-x") }
}
func inCluster(id string) func(*nodeInfo) { return func(d *nodeInfo) { d.clusterID = id } }
func removedNode(d *nodeInfo)             { d.removed = true }
func knowsLeader(d *nodeInfo)             { d.leader = raftfsm.Addr{Host: "leader", Port: 1} }
func incarnation(s string) func(*nodeInfo) {
	return func(d *nodeInfo) { d.raftID = raft.ServerID(d.nodeID + "-" + s) }
}

func clockAhead(d time.Duration) func(*nodeInfo) {
	here := time.Date(2026, 11, 28, 9, 0, 0, 0, time.UTC)
	return func(n *nodeInfo) { n.localClock, n.clock = here, here.Add(d) }
}
func at(address string) func(*nodeInfo) { return func(d *nodeInfo) { d.address = address } }

func TestDecideWhetherToBootstrapJoinOrWait(t *testing.T) {
	n1, n2, n3, n4 := nodeOf("n1"), nodeOf("n2"), nodeOf("n3"), nodeOf("n4")
	named := func(d *nodeInfo) { d.clusterName = "staging" }
	for _, tc := range []struct {
		name    string
		self    nodeInfo
		peers   []nodeInfo
		unknown int
		want    string // action and node ids, or part of the reason; "!" before a reason that needs an operator
	}{
		{"alone", nodeOf("n1", expecting(1)), nil, 0, "found n1"},
		{"alone and listed", nodeOf("n1", expecting(1)), []nodeInfo{nodeOf("n1", expecting(1))}, 0, "found n1"},
		{
			"alone, peers unreachable", nodeOf("n1", expecting(1)), nil, 2,
			"!bootstrap-expect 1 is not more than half of the 3 nodes",
		},
		{
			"only joins", nodeOf("n1", expecting(0)),
			[]nodeInfo{nodeOf("n2", expecting(0))},
			0,
			"reachable nodes belongs to one",
		},
		{"three see each other, lowest", n1, []nodeInfo{n3, n2, n1}, 0, "found n1 n2 n3"},
		{"three see each other, not lowest", n2, []nodeInfo{n1, n2, n3}, 0, "n1 (n1:1) has the lowest node-id"},
		{
			"one is missing", n1,
			[]nodeInfo{n1, n2},
			1,
			"only 2 of the 3 nodes that bootstrap-expect requires are reachable",
		},
		{"one node under two addresses", n1, []nodeInfo{n1, n2, nodeOf("n2", at("other:1"))}, 0, "2 of the 3 nodes"},
		{"two of three suffice", nodeOf("n2", expecting(2)), []nodeInfo{nodeOf("n3", expecting(2))}, 1, "found n2 n3"},
		{
			"half is not enough", nodeOf("n1", expecting(2)),
			[]nodeInfo{nodeOf("n2", expecting(2))},
			2,
			"!bootstrap-expect 2 is not more than half of the 4 nodes in cluster-peers, including this node: set it to 3 or more",
		},
		{"more than are needed", n1, []nodeInfo{n2, n3, n4}, 0, "found n1 n2 n3 n4"},
		{
			"joiners count as nodes but do not bootstrap", nodeOf("n2"),
			[]nodeInfo{nodeOf("n1", expecting(0)), n3, n4},
			0,
			"found n2 n3 n4",
		},
		{
			"joiners do not count toward bootstrap-expect", nodeOf("n2"),
			[]nodeInfo{nodeOf("n1", expecting(0)), n3},
			0,
			"2 of the 3 nodes",
		},
		{
			"bootstrap-expect differs", n1,
			[]nodeInfo{n2, nodeOf("n3", expecting(2))},
			0,
			"!bootstrap-expect is 3 here and 2 on n3 (n3:1)",
		},
		{
			"two nodes, one name", n1,
			[]nodeInfo{n2, nodeOf("n2", incarnation("y"))},
			0,
			"!n2 (n2:1) and n2 (n2:1) have the same node-id",
		},
		{
			"another has this node's name", n1,
			[]nodeInfo{nodeOf("n1", incarnation("y")), n2},
			0,
			"!n1 (this node) and n1 (n1:1) have the same node-id",
		},
		{
			"another cluster's name", n1,
			[]nodeInfo{n2, nodeOf("n3", named)},
			0,
			`!cluster-name is "prod" here and "staging" on n3`,
		},

		{
			"a clock hours off", n1,
			[]nodeInfo{nodeOf("n2", clockAhead(time.Second)), nodeOf("n3", clockAhead(3*time.Hour))},
			0,
			"!the clocks of n1 (this node) and n3 (n3:1) are too far apart: 2026-11-28 09:00:00Z and 2026-11-28 12:00:00Z; the limit is 5m0s",
		},
		{
			"a clock hours behind", n1,
			[]nodeInfo{nodeOf("n2", clockAhead(-3*time.Hour)), n3},
			0,
			"!the clocks of n1 (this node) and n2 (n2:1) are too far apart: 2026-11-28 09:00:00Z and 2026-11-28 06:00:00Z",
		},
		{
			"clocks minutes apart", n1,
			[]nodeInfo{nodeOf("n2", clockAhead(5*time.Minute)), nodeOf("n3", clockAhead(-5*time.Minute))},
			0,
			"found n1 n2 n3",
		},
		{
			"the clock of the lowest is wrong, two of three suffice", nodeOf("n2", expecting(2)),
			[]nodeInfo{nodeOf("n1", expecting(2), clockAhead(time.Hour)), nodeOf("n3", expecting(2))},
			0, "found n2 n3",
		},
		{
			"its clock differs from all others", nodeOf("n1", expecting(2)),
			[]nodeInfo{
				nodeOf("n2", expecting(2), clockAhead(-time.Hour)), nodeOf("n3", expecting(2), clockAhead(-time.Hour)),
			},
			0, "!the clocks of n1 (this node) and n",
		},
		{
			"a joiner's clock does not matter to founders", n1,
			[]nodeInfo{nodeOf("n0", expecting(0), clockAhead(time.Hour)), n2, n3},
			0, "found n1 n2 n3",
		},

		{"a cluster exists", n1, []nodeInfo{n2, nodeOf("n3", inCluster("c1"))}, 0, "join n3"},
		{
			"a cluster exists, bootstrap-expect differs", n1,
			[]nodeInfo{nodeOf("n3", inCluster("c1"), expecting(5))},
			0, "join n3",
		},
		{
			"a cluster exists, promised to another", nodeOf("n1", promisedTo("n2")),
			[]nodeInfo{nodeOf("n3", inCluster("c1"))},
			0, "join n3",
		},
		{
			"members that know the leader first", n1,
			[]nodeInfo{nodeOf("n2", inCluster("c1")), nodeOf("n3", inCluster("c1"), knowsLeader)},
			0, "join n3 n2",
		},
		{
			"a removed member is not asked", n1,
			[]nodeInfo{nodeOf("n2", inCluster("c1"), removedNode), nodeOf("n3", inCluster("c1"))},
			0, "join n3",
		},
		{
			"only removed members", n1,
			[]nodeInfo{nodeOf("n2", inCluster("c1"), removedNode), n3, n4},
			0,
			"!n2 (n2:1) was removed",
		},
		{
			"two clusters", n1,
			[]nodeInfo{nodeOf("n2", inCluster("c1")), nodeOf("n3", inCluster("c2"))},
			0,
			"!n2 (n2:1) and n3 (n3:1) belong to different clusters",
		},

		{
			"promised to another", nodeOf("n1", promisedTo("n9")),
			[]nodeInfo{n2, n3},
			0,
			"has agreed to join the cluster that n9-x is bootstrapping",
		},
		{
			"founder again after a crash", nodeOf("n2", promisedTo("n2")),
			[]nodeInfo{nodeOf("n3", promisedTo("n2")), n4},
			0, "found n2 n3 n4",
		},
		{
			"founder again, a lower node-id appeared", nodeOf("n2", promisedTo("n2")),
			[]nodeInfo{n1, nodeOf("n3", promisedTo("n2"))},
			0, "found n1 n2 n3",
		},
		{
			"lowest, but another is bootstrapping", n1,
			[]nodeInfo{nodeOf("n2", promisedTo("n2")), n3},
			0,
			"n2 (n2:1) is about to bootstrap",
		},
		{
			"lowest, but too many are promised to another", n1,
			[]nodeInfo{nodeOf("n3", promisedTo("n2")), n4},
			0,
			"3 nodes are needed, but all except n1 (this node), n4 (n4:1) have agreed to join",
		},
		{
			"lowest, one is promised to another", n1,
			[]nodeInfo{n2, n3, nodeOf("n4", promisedTo("n9"))},
			0,
			"found n1 n2 n3",
		},
		{
			"two founders, one node left", nodeOf("n1", promisedTo("n1")),
			[]nodeInfo{nodeOf("n2", promisedTo("n2")), n3, n4},
			0, "found n1 n3 n4",
		},
		{
			"two founders, outvoted", nodeOf("n1", promisedTo("n1")),
			[]nodeInfo{nodeOf("n2", promisedTo("n2")), n3},
			0,
			"all except n1 (this node), n3 (n3:1) have agreed to join",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.self.address = ""
			d := decide(tc.self, tc.peers, tc.unknown)
			got := d.reason
			switch d.action {
			case actionJoin:
				got = "join" + ids(d.joinVia)
			case actionFound:
				got = "found" + ids(d.askForPromise)
			case actionWait:
			}
			if d.needsOperator {
				got = "!" + got
			}
			if act := d.action != actionWait; act && got != tc.want ||
				!act && (!strings.Contains(got, tc.want) || d.needsOperator != strings.HasPrefix(tc.want, "!")) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func ids(nodes []nodeInfo) string {
	var b strings.Builder
	for _, n := range nodes {
		b.WriteString(" " + n.nodeID)
	}
	return b.String()
}

// The decision does not depend on the order of the responses.
func TestDecideIgnoresOrder(t *testing.T) {
	self := nodeOf("n2", promisedTo("n2"))
	peers := []nodeInfo{nodeOf("n4"), nodeOf("n1"), nodeOf("n3", promisedTo("n2")), nodeOf("n1", at("again:1"))}
	want := ids(decide(self, peers, 0).askForPromise)
	for range len(peers) {
		peers = append(peers[1:], peers[0])
		if got := ids(decide(self, peers, 0).askForPromise); got != want {
			t.Errorf("got%s, want%s", got, want)
		}
	}
}

// Errors from real connections result in messages that say what to check.
func TestExplainNoResponseAddsAdviceToConnectionErrors(t *testing.T) {
	for kind, want := range map[connfault.Kind]string{
		connfault.Refused:            "is sentineld running there",
		connfault.OtherProgram:       "not a gRPC port",
		connfault.Unreachable:        "firewall",
		connfault.Hung:               "accepts connections",
		connfault.CertificateInvalid: "10.0.0.9:1: the error",
	} {
		got := explainNoResponse("10.0.0.9:1", connfault.Fault{Kind: kind, Text: "the error"})
		if !strings.Contains(got, want) {
			t.Errorf("cause %d: got %q, want %q", kind, got, want)
		}
	}
	if got := explainNoResponse("10.0.0.9:1", context.DeadlineExceeded); !strings.Contains(got, "firewall") {
		t.Errorf("a timeout: got %q, want advice about the firewall", got)
	}
}
