package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// problemsOf returns the code and the node of each problem, with a "!" if clients are failing.
func problemsOf(f Facts) (all []string) {
	for _, x := range CheckNodes(f) {
		if x.Severity == Problem {
			all = append(all, x.Code+" "+x.Subject.Node+map[bool]string{true: "!"}[x.ClientsFailing])
		}
	}
	return all
}

// losing returns facts in which some attempts fail on each link. "ab" is the link from a to b.
func losing(failures int, links ...string) Facts {
	f := healthyFacts()
	for _, n := range f.Nodes {
		for i, p := range n.Ports {
			if n.Ports[i].Attempts = 8; slices.Contains(links, n.ID+p.Node) {
				n.Ports[i].Failures = failures
			}
		}
	}
	return f
}

func TestPacketLossIsBlamedOnOneHost(t *testing.T) {
	for name, c := range map[string]struct {
		facts Facts
		want  []string
	}{
		"both directions":      {losing(2, "ac", "bc", "ca", "cb"), []string{"host_unreliable c"}},
		"seen by that host":    {losing(2, "ca", "cb"), []string{"host_unreliable c"}},
		"seen by one other":    {losing(2, "ac"), []string{"host_unreliable c"}},
		"a single lost packet": {losing(1, "ac"), nil},
	} {
		if got := problemsOf(c.facts); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestUnreachableProxyPort(t *testing.T) {
	// blocked returns facts in which the given nodes cannot reach the proxy of node c.
	blocked := func(proxy Proxy, from ...string) Facts {
		f := healthyFacts()
		f.Nodes[2].Config.Proxies = []Proxy{proxy}
		for i, n := range f.Nodes[:2] {
			p := Port{Node: "c", Kind: "proxy", Addr: raftfsm.Addr{Host: "c", Port: 6400}}
			if slices.Contains(from, n.ID) {
				p.DialError = "i/o timeout"
			}
			f.Nodes[i].Ports = append(f.Nodes[i].Ports, p)
		}
		return f
	}
	open := Proxy{Master: "m", Port: "6400"}
	for name, c := range map[string]struct {
		facts Facts
		want  []string
	}{
		"from all nodes":   {blocked(open, "a", "b"), []string{"port_unreachable a!", "port_unreachable b!"}},
		"from one node":    {blocked(open, "a"), []string{"port_unreachable a"}},
		"proxy-allow":      {blocked(Proxy{Master: "m", Port: "6400", Restricted: true}, "a", "b"), nil},
		"a listen address": {blocked(Proxy{Master: "m", Port: "127.0.0.1:6400"}, "a", "b"), nil},
	} {
		if got := problemsOf(c.facts); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestClientsFailIfNoSentinelPortIsReachable(t *testing.T) {
	for blocked, want := range map[string][]string{
		"abc": {"a!", "a!", "b!", "b!", "c!", "c!"},
		"c":   {"a", "b"},
	} {
		f := healthyFacts()
		f.Masters = []*raftfsm.Master{f.Groups[0].Master}
		for i, n := range f.Nodes {
			for _, p := range n.Ports {
				if p.Kind = "sentinel"; strings.Contains(blocked, p.Node) {
					p.DialError = "i/o timeout"
				}
				f.Nodes[i].Ports = append(f.Nodes[i].Ports, p)
			}
		}
		for i := range want {
			want[i] = "port_unreachable " + want[i]
		}
		if got := problemsOf(f); !slices.Equal(got, want) {
			t.Errorf("blocked on %s: got %q, want %q", blocked, got, want)
		}
	}
}
