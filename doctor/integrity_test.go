package doctor

import (
	"slices"
	"strings"
	"testing"
)

func integrityCases() []findingCase {
	st := stateWithVoters("a", "b", "c")
	member := func(leader string, in Integrity) []Finding {
		s := NodeStatus{NodeID: "b", LeaderID: leader, Loading: in.NeedsRepair(), Integrity: in}
		return append(CheckRaftStatus(st, s), CheckLeader(s)...)
	}
	const notRepaired = "node_not_repaired!"
	return []findingCase{
		{"diverged", member("a", Integrity{Diverged: true}), "node_diverged!~", "state of node b differs"},
		{
			"diverged without a leader", member("", Integrity{Diverged: true, RepairObstacle: "no leader"}),
			"node_diverged! no_leader", "cannot repair itself yet: no leader",
		},
		{
			"damaged", member("", Integrity{DamagedFile: "/d/raft.db", Damage: "bad entry", RepairObstacle: "busy"}),
			"node_damaged!", "/d/raft.db (bad entry)",
		},
		{
			"damaged again", member("", Integrity{DamagedFile: "/d/raft.db", RepairNeedsOperator: true, Dir: "/d"}),
			notRepaired, "This deletes the node's copy",
		},
		{
			"diverged without a data directory", member("a", Integrity{Diverged: true, RepairNeedsOperator: true}),
			notRepaired, "restart node b",
		},
		{
			"disputed", member("a", Integrity{Disputed: [][]string{{"d", "c"}, {"b", "a"}}}),
			"state_disputed!", "one state on a, b; another on c, d",
		},
		{
			"repaired", member("a", Integrity{RepairedAt: now, SetAside: "/my dir/set-aside-1"}),
			"node_repaired", "rm -r '/my dir/set-aside-1'",
		},
		{"repaired and cleaned up", member("a", Integrity{RepairedAt: now}), "", ""},
	}
}

func TestSetAsideDataIsDeletedOnlyByAnAbsolutePathOnAHost(t *testing.T) {
	st := stateWithVoters("a")
	for _, c := range []struct {
		platform Platform
		dir      string
		commands int
	}{{OnHost, "/d/s", 1}, {OnHost, "d/s", 0}, {InContainer, "/d/s", 0}, {InKubernetes, "/d/s", 0}} {
		found := CheckRaftStatus(st, NodeStatus{NodeID: "a", LeaderID: "b", Integrity: Integrity{SetAside: c.dir}})
		Deployment{Platform: c.platform, Host: nodePod}.Adapt(st, found)
		if f := found[0]; len(f.Commands) != c.commands || !strings.Contains(f.Text, c.dir) {
			t.Errorf("%+v: got %+v", c, f)
		}
	}
}

func TestClosedRaftPortOfADamagedNodeIsNotReported(t *testing.T) {
	f := healthyFacts()
	f.Nodes[1].Damaged, f.Nodes[0].Ports[0].DialError = true, "refused"
	if found := CheckNodes(f); slices.ContainsFunc(found, func(f Finding) bool { return f.Severity != OK }) {
		t.Errorf("got %s, want only passed checks", codesOf(found))
	}
}
