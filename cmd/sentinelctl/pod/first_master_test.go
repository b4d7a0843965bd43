package pod

import (
	"fmt"
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestChooseInstances(t *testing.T) {
	replicaOf := func(host string) sibling {
		return sibling{info: &detector.Info{Role: raftfsm.RoleReplica, MasterHost: host, MasterPort: 6379, Keys: 5}}
	}
	master, down := sibling{info: &detector.Info{Role: raftfsm.RoleMaster}}, sibling{}
	empty, unknown := sibling{info: &detector.Info{Role: raftfsm.RoleReplica}}, replicaOf("")
	loading := sibling{info: &detector.Info{Role: raftfsm.RoleReplica, Loading: true}}
	at := func(p position) sibling { return sibling{info: unknown.info, position: &p} }
	stopped := func(replID string, offset int64, seen ...promotion) sibling {
		return at(position{ReplID: replID, Offset: offset, Exact: true, Promotions: seen})
	}
	crashedMaster := func(offset int64) sibling { return at(position{ReplID: "a", Offset: offset, Master: true}) }
	crashedReplica := func(offset int64) sibling { return at(position{ReplID: "a", Offset: offset}) }
	aToB, bToC := promotion{ReplID: "b", Parent: "a", Offset: 100}, promotion{ReplID: "c", Parent: "b", Offset: 200}

	for _, c := range []struct {
		name string
		pods []sibling
		// want has the master, and then the replicas that the nodes must compare with it.
		want []string
	}{
		{"new group", []sibling{down, empty, empty}, []string{"p0", "p1", "p2"}},
		{"running group", []sibling{stopped("a", 9), replicaOf("p2"), master}, []string{"p2", "p0", "p1"}},
		{"replica not repointed", []sibling{down, master, replicaOf("p0")}, []string{"p1", "p0", "p2"}},
		{"master is down", []sibling{replicaOf("p1"), down, unknown}, []string{"p1", "p0", "p2"}},
		{"no records", []sibling{unknown, unknown}, []string{"p0", "p1"}},

		{"orderly stop", []sibling{stopped("a", 90), stopped("a", 95), stopped("a", 95)}, []string{"p1"}},
		{"switchover at the stop", []sibling{stopped("a", 100), stopped("b", 100, aToB)}, []string{"p1"}},
		{"master crashed earlier", []sibling{crashedMaster(80), stopped("b", 900, aToB)}, []string{"p1"}},
		{"replica crashed earlier", []sibling{crashedReplica(80), stopped("a", 900)}, []string{"p1"}},
		{
			"each pod saw one promotion",
			[]sibling{stopped("a", 90), stopped("c", 300, bToC), stopped("b", 200, aToB)},
			[]string{"p1"},
		},
		{"added pod", []sibling{empty, stopped("a", 90)}, []string{"p1"}},

		{"partitioned master", []sibling{crashedMaster(5000), stopped("b", 900, aToB)}, []string{"p1", "p0"}},
		{"one unreplicated byte", []sibling{stopped("a", 101), stopped("b", 900, aToB)}, []string{"p1", "p0"}},
		{
			"the true offset of a promotion wins",
			[]sibling{
				stopped("a", 150), stopped("b", 200, promotion{ReplID: "b", Parent: "a", Offset: 200}),
				stopped("b", 190, aToB),
			},
			[]string{"p1", "p0"},
		},
		{"master crashed last", []sibling{crashedMaster(80), stopped("a", 90)}, []string{"p1", "p0"}},
		{"all crashed", []sibling{crashedReplica(80), crashedMaster(90)}, []string{"p1", "p0"}},
		{"unrelated data", []sibling{stopped("a", 90), stopped("x", 900)}, []string{"p0", "p1"}},
		{"volumes that may be newer", []sibling{unknown, down, loading, stopped("a", 9)}, []string{"p3", "p0", "p1", "p2"}},
		{
			"damaged records with a cycle",
			[]sibling{stopped("x", 9), stopped("b", 900, aToB, promotion{ReplID: "a", Parent: "b"})},
			[]string{"p0", "p1"},
		},
	} {
		for i := range c.pods {
			c.pods[i].addr = &sentinelv1.Address{Host: fmt.Sprint("p", i), Port: 6379}
		}
		chosen, replicas := chooseInstances(c.pods)
		got := []string{chosen.GetHost()}
		for _, replica := range replicas {
			got = append(got, replica.GetHost())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v; want %v", c.name, got, c.want)
		}
	}
}
