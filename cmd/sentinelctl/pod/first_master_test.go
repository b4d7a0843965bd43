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
	quarantined := replicaOf(raftfsm.QuarantineAddr.Host)
	quarantined.info.MasterPort = int(raftfsm.QuarantineAddr.Port)
	at := func(p position) sibling { return sibling{info: quarantined.info, position: &p} }
	stopped := func(replID string, offset int64, seen ...promotion) sibling {
		return at(position{ReplID: replID, Offset: offset, Exact: true, Promotions: seen})
	}
	crashedMaster := func(offset int64) sibling { return at(position{ReplID: "a", Offset: offset, Master: true}) }
	crashedReplica := func(offset int64) sibling { return at(position{ReplID: "a", Offset: offset}) }
	promoted := func(parent, replID string, offset int64) promotion {
		return promotion{ReplID: replID, Parent: parent, Start: offset, ParentOffset: offset}
	}
	aToB, bToC, aToC := promoted("a", "b", 100), promoted("b", "c", 200), promoted("a", "c", 100)
	missedAToB := promotion{ReplID: "b", Parent: "a", Start: 50, ParentOffset: 200}
	reloaded := promotion{ReplID: "b", Parent: "a", Start: -1, ParentOffset: 100}

	running := func(replID, parent string, replicas int, recorded *position) sibling {
		return sibling{position: recorded, info: &detector.Info{
			Role: raftfsm.RoleMaster, ReplID: replID, ReplID2: parent, SecondOffset: 101, BacklogFrom: 1,
			Replicas: make([]detector.ReplicaLine, replicas),
		}}
	}

	inHistory := func(p sibling, replID, parent string) sibling {
		p.info.ReplID, p.info.ReplID2, p.info.SecondOffset, p.info.BacklogFrom = replID, parent, 101, 1
		return p
	}

	for _, c := range []struct {
		name string
		pods []sibling
		// want has the master, and then the replicas that the nodes must compare with it.
		want []string
	}{
		{"new group", []sibling{down, empty, empty}, []string{"p0", "p1", "p2"}},
		{"running group", []sibling{replicaOf("p2"), replicaOf("p2"), master}, []string{"p2", "p0", "p1"}},
		{"replica not repointed", []sibling{down, master, replicaOf("p0")}, []string{"p1", "p0", "p2"}},
		{"master is down", []sibling{replicaOf("p1"), down, unknown}, []string{"p1", "p0", "p2"}},
		{"quarantined pod", []sibling{quarantined, replicaOf("p2"), master}, []string{"p2", "p1"}},
		{"replaced master", []sibling{running("a", "", 1, nil), running("b", "a", 0, nil)}, []string{"p1"}},
		{"replaced master is last", []sibling{running("b", "a", 0, nil), running("a", "", 1, nil)}, []string{"p0"}},
		{
			"master replaced twice",
			[]sibling{running("a", "", 0, nil), running("c", "b", 0, stopped("b", 200, aToB).position)},
			[]string{"p1"},
		},
		{
			"unrelated masters",
			[]sibling{running("x", "", 0, nil), running("a", "", 1, nil), replicaOf("p1")},
			[]string{"p1", "p2"},
		},
		{
			"the successor of a running master is down",
			[]sibling{running("a", "", 0, nil), down, inHistory(replicaOf("p1"), "b", "a")},
			[]string{"p1", "p2"},
		},
		{
			"a replica still names the replaced master",
			[]sibling{down, running("b", "a", 0, nil), inHistory(replicaOf("p0"), "a", "")},
			[]string{"p1", "p0", "p2"},
		},
		{
			"a quarantined pod was once promoted",
			[]sibling{running("a", "", 0, nil), stopped("b", 200, aToB)},
			[]string{"p0"},
		},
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
		{"restart from an AOF", []sibling{stopped("a", 90), stopped("b", 5, reloaded)}, []string{"p1"}},
		{"unused successor", []sibling{stopped("b", 100, aToB), stopped("c", 150, aToC)}, []string{"p1"}},
		{"added pod", []sibling{empty, stopped("a", 90)}, []string{"p1"}},

		{"partitioned master", []sibling{crashedMaster(5000), stopped("b", 900, aToB)}, []string{"p1", "p0"}},
		{"one unreplicated byte", []sibling{stopped("a", 101), stopped("b", 900, aToB)}, []string{"p1", "p0"}},
		{
			"the true offset of a promotion wins",
			[]sibling{stopped("a", 150), stopped("b", 200, missedAToB), stopped("b", 190, aToB)},
			[]string{"p1", "p0"},
		},
		{"two used successors", []sibling{stopped("b", 110, aToB), stopped("c", 150, aToC)}, []string{"p0", "p1"}},
		{
			"a missed promotion may hide writes",
			[]sibling{stopped("c", 400, promoted("a", "c", 300)), stopped("b", 200, missedAToB)},
			[]string{"p0", "p1"},
		},
		{"master crashed last", []sibling{stopped("a", 90), crashedMaster(80)}, []string{"p1", "p0"}},
		{"replica probed last", []sibling{crashedMaster(80), crashedReplica(90)}, []string{"p0", "p1"}},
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

func TestRegistrationWaitsForEveryPod(t *testing.T) {
	missing := sibling{addr: &sentinelv1.Address{Host: "p0"}, err: errNotPublished}
	loading := sibling{addr: missing.addr, info: &detector.Info{Loading: true}, err: errNotPublished}
	started := sibling{addr: &sentinelv1.Address{Host: "p1"}, info: &detector.Info{}}
	waited := sibling{addr: started.addr, info: &detector.Info{Uptime: siblingWait}}
	master := sibling{addr: started.addr, info: &detector.Info{Role: raftfsm.RoleMaster}}
	for name, c := range map[string]struct {
		pods  []sibling
		waits bool
	}{
		"all have started":         {[]sibling{started, started}, false},
		"one is missing":           {[]sibling{missing, started}, true},
		"one is missing for long":  {[]sibling{missing, waited}, false},
		"one is loading for long":  {[]sibling{loading, waited}, true},
		"the group has its master": {[]sibling{missing, master}, false},
	} {
		if err := checkAllStarted(c.pods); (err != nil) != c.waits {
			t.Errorf("%s: got %v; want to wait: %t", name, err, c.waits)
		}
	}
}
