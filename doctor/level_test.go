package doctor

import (
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// stateAtLevel returns a state at a feature level, with a voter for each entry of supported. A voter that
// supports level 0 has not registered.
func stateAtLevel(level uint32, supported map[string]uint32) *raftfsm.State {
	st := raftfsm.New()
	apply := func(c *raftlogv1.Command) {
		c.Header = &raftlogv1.Header{Level: raftfsm.BaseLevel}
		st, _ = raftfsm.Apply(st, st.Index()+1, c)
	}
	apply(&raftlogv1.Command{
		Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: level}},
	})
	var servers []raftfsm.Server
	for id := range supported {
		servers = append(servers, raftfsm.Server{ID: id, Voter: true})
	}
	st = raftfsm.ApplyServers(st, st.Index()+1, servers)
	for id, maxLevel := range supported {
		if maxLevel > 0 {
			apply(&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{
				RegisterNode: &raftlogv1.RegisterNode{RaftId: id, NodeId: "node-" + id, MaxLevel: maxLevel},
			}})
		}
	}
	return st
}

func TestNodesThatKeepTheLevelDownAreOneProblem(t *testing.T) {
	const old = raftfsm.MinLevel - 1
	leader := NodeStatus{Role: "leader", LeaderID: "a"}
	found := CheckRaftStatus(stateAtLevel(old, map[string]uint32{"a": raftfsm.Level, "b": old, "c": 0}), leader)
	if len(found) != 1 || found[0].Code != "feature_level_blocked" || !found[0].Unhealthy {
		t.Fatalf("got %+v; want only feature_level_blocked, which makes the cluster unhealthy", found)
	}
	want := []string{"sentinelctl nodes", "sentinelctl node remove node-b", "sentinelctl node remove c"}
	if got := found[0].Commands; !slices.Equal(got, want) {
		t.Errorf("got the commands %q, want %q", got, want)
	}

	for name, st := range map[string]*raftfsm.State{
		"the level is about to rise": stateAtLevel(old, map[string]uint32{"a": raftfsm.Level}),
		"a rolling upgrade": stateAtLevel(raftfsm.MinLevel,
			map[string]uint32{"a": raftfsm.MinLevel, "b": 0, "c": 0}),
	} {
		if found := CheckRaftStatus(st, leader); len(found) > 0 {
			t.Errorf("%s: got %+v; want no finding", name, found)
		}
	}
}

func TestNothingResolvesAutomaticallyWhileTheLevelIsKeptDown(t *testing.T) {
	const old = raftfsm.MinLevel - 1
	found := []Finding{{Code: "min_replicas_unmet", Settling: true}, {Code: "master_full", Advice: "free memory"}}
	blameMinLevel(found, stateAtLevel(old, map[string]uint32{"a": raftfsm.Level, "b": old}))
	if f := found[0]; f.Settling || !slices.Contains(f.Commands, "sentinelctl node remove node-b") {
		t.Errorf("got %+v; want a finding that needs an operator, with the command that removes node-b", f)
	}
	if f := found[1]; f.Advice != "free memory" {
		t.Errorf("got %+v; want the advice unchanged", f)
	}
}
