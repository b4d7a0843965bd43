package doctor

import (
	"regexp"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
)

func silent(node string, kind connfault.Kind) map[string]connfault.Fault {
	return map[string]connfault.Fault{node: {Kind: kind, Text: "error"}}
}

// wrongAdvice matches the advice to start a node or to open a firewall, on any platform.
var wrongAdvice = regexp.MustCompile(`firewall|\bstart |not running|restart or reconnect|network polic`)

func adviceOf(found []Finding) (all string) {
	for _, f := range found {
		all += f.Advice + " " + strings.Join(f.Commands, " ") + "\n"
	}
	return all
}

func TestAdviceForASilentNodeFollowsTheCause(t *testing.T) {
	st, asker := stateWithVoters("a", "b", "c"), NodeStatus{NodeID: "a"}
	for kind := connfault.Refused; kind < connfault.OnlyThisPort; kind++ {
		for _, platform := range []Platform{OnHost, InContainer, InKubernetes} {
			var l List
			l.Add(CheckLeader(asker))
			l.Add(CheckResponses(Responses{State: st, Asker: asker, Silent: silent("b", kind)}))
			l.PruneAndSort()
			Deployment{Platform: platform}.Adapt(st, l.Findings)
			if got := adviceOf(l.Findings); wrongAdvice.MatchString(got) == kind.ShowsRunning() {
				t.Errorf("cause %d on platform %d: got the advice\n%s", kind, platform, got)
			}
		}
	}
}

func TestNodeThatTheLeaderReachesNeedsNoStart(t *testing.T) {
	found := CheckResponses(Responses{
		State: stateWithVoters("a", "b"), Heard: []string{"a", "b", "c"}, Silent: silent("b", connfault.Refused),
	})
	if got := adviceOf(found); strings.Contains(got, "start ") || strings.Contains(found[1].Text, "firewall") {
		t.Errorf("got %+v; want no advice to start b, or to open the Raft port of c", found)
	}
}

func TestAdviceForAClosedPortFollowsTheCause(t *testing.T) {
	for want, change := range map[string]func(peer *Node, p *Port){
		"open the port in the firewall": func(*Node, *Port) {},
		"check that node b listens":     func(_ *Node, p *Port) { p.Refused = true },
		"fix the DNS record of node b":  func(_ *Node, p *Port) { p.Unresolved = true },
		"":                              func(peer *Node, _ *Port) { peer.Fault.Kind = connfault.OtherIdentity },
	} {
		peer, port := Node{ID: "b"}, Port{Node: "b", Kind: "raft", Addr: at("b"), DialError: "error"}
		change(&peer, &port)
		n, rep := Node{ID: "a", Ports: []Port{port}}, &reporter{report: &report{}}
		checkPorts(rep, Facts{Nodes: []Node{n, peer}}, n)
		if got := adviceOf(rep.report.findings); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("got the advice %q, want %q", got, want)
		}
	}
}

func TestHostWhoseNodeRunsIsNotLost(t *testing.T) {
	for kind, responds := range map[connfault.Kind]bool{connfault.Refused: false, connfault.CertificateInvalid: true} {
		var s site
		if s.addNode("b", map[string][]*Finding{"b": {{Code: "node_silent", Fault: kind}}}); s.responds != responds {
			t.Errorf("cause %d: the host responds: %t, want %t", kind, s.responds, responds)
		}
	}
}
