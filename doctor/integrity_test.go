package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"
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
		{
			"old entries damaged", member("a", Integrity{ToleratedDamage: "/d/raft.db is damaged: bad entry"}),
			"node_log_damaged!", "Do not restart it",
		},
		{
			"ahead of the leader", member("a", Integrity{Diverged: true, LostCommits: true}),
			"node_diverged!~ committed_changes_lost", "state of node b differs",
		},
		{
			"repaired after a loss", member("a", Integrity{LostCommits: true, SetAside: "/d/set-aside-1"}),
			"committed_changes_lost node_repaired", "committed changes were lost",
		},
		{
			"clone", member("", Integrity{CloneOf: "10.0.0.2:26479"}),
			"node_cloned!", "stop this node, not the one at 10.0.0.2:26479",
		},
		{
			"clone reported to the leader", CheckRaftStatus(st, NodeStatus{
				NodeID: "a", LeaderID: "a", Role: "leader", Clones: map[string]string{"10.0.0.9:26479": "b"},
			}),
			"node_cloned", "stop sentineld at 10.0.0.9:26479",
		},
		{"just started", member("a", Integrity{UnverifiedFor: time.Minute}), "", ""},
		{"never verified", member("a", Integrity{UnverifiedFor: 4 * time.Minute}), "node_unverified", "3 minutes"},
		{"idle", member("a", Integrity{VerifiedAt: now, UnverifiedFor: 11 * time.Minute}), "", ""},
		{
			"no longer verified", member("a", Integrity{VerifiedAt: now, UnverifiedFor: 16 * time.Minute}),
			"node_unverified", "15 minutes",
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
