package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var sentinelPortOfB = raftfsm.Addr{Host: "b", Port: 26379}

// withSentinel returns the facts of a healthy cluster whose master is also monitored by a Redis Sentinel.
func withSentinel(s Sentinel) Facts {
	f := healthyFacts()
	f.State = applied(stateWithVoters("a", "c"), &raftlogv1.Command{
		Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
			RaftId: "b", NodeId: "b", MaxLevel: raftfsm.Level, Resp: sentinelPortOfB.Proto(),
		}},
	})
	f.Groups[0].Instances[0].Sentinels = []Sentinel{s}
	return f
}

func TestVerdictDependsOnTheAnswerOfASentinel(t *testing.T) {
	elsewhere := raftfsm.Addr{Host: "s", Port: 26379}
	for name, c := range map[string]struct {
		sentinel Sentinel
		want     Service
		text     string
	}{
		"agrees":             {Sentinel{Addr: elsewhere, Master: "m", MasterAddr: at("r1")}, NotJudged, ""},
		"agrees at a node":   {Sentinel{Addr: sentinelPortOfB, Master: "m", MasterAddr: at("R1")}, NotJudged, ""},
		"no hello message":   {Sentinel{Addr: raftfsm.Addr{Host: "b"}}, Unknown, "may not return the master r1:6379"},
		"disagrees":          {Sentinel{Addr: elsewhere, Master: "m", MasterAddr: at("r2")}, Unknown, "r2:6379"},
		"possible alias":     {Sentinel{Addr: sentinelPortOfB, Master: "m", MasterAddr: at("db")}, Unknown, "may not"},
		"other master name":  {Sentinel{Addr: sentinelPortOfB, Master: "x", MasterAddr: at("r2")}, Unknown, "r2:6379"},
		"misleads at a node": {Sentinel{Addr: sentinelPortOfB, Master: "m", MasterAddr: at("r2")}, Failing, "b:26379"},
	} {
		found := CheckGroups(withSentinel(c.sentinel))
		f := found[slices.IndexFunc(found, func(x Finding) bool { return x.Code == "sentinels_active" })]
		if f.service() != c.want || !strings.Contains(f.Text, c.text) {
			t.Errorf("%s: got verdict %v and %q; want %v and %q", name, f.service(), f.Text, c.want, c.text)
		}
	}
}

func TestSentinelOnThePortOfANodeReplacesTheFindingsAboutThatNode(t *testing.T) {
	f := withSentinel(Sentinel{Addr: sentinelPortOfB, Master: "m", MasterAddr: at("r1")})
	f.Groups = append(f.Groups, f.Groups[0]) // Each group finds the Sentinel.
	f.Nodes[1] = Node{ID: "b", Fault: connfault.Fault{Text: "refused"}}
	f.Nodes[0].Ports = []Port{{Node: "b", Kind: "sentinel"}, {Node: "b", Kind: "raft", DialError: "refused"}}
	l := &List{}
	l.Add(slices.DeleteFunc(slices.Concat(CheckNodes(f), CheckGroups(f)), func(x Finding) bool {
		return x.Severity == OK
	}))
	l.PruneAndSort()
	var codes []string
	for _, x := range l.Findings {
		codes = append(codes, x.Code)
		if !slices.Equal(x.Commands, []string{"systemctl mask --now redis-sentinel"}) {
			t.Errorf("%s: got the commands %q, want only the one that masks the unit", x.Code, x.Commands)
		}
	}
	if want := []string{"node_port_taken", "sentinels_active", "sentinels_active"}; !slices.Equal(codes, want) {
		t.Errorf("got %v, want %v", codes, want)
	}
}
