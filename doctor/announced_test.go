package doctor

import (
	"strings"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func announcedAddressCases() []findingCase {
	const code = "announced_address_unusable"
	wildcardProxy := func(s *scene) {
		s.state = applied(stateWithZones("", "", ""), &raftlogv1.Command{Op: &raftlogv1.Command_Monitor{
			Monitor: &raftlogv1.Monitor{Name: "m", Address: at("r1").Proto(), Options: s.Options.Values()},
		}})
		proxy := raftfsm.Proxy{Name: "m", Host: "0.0.0.0", Port: 6400, To: raftfsm.ProxyMaster}
		s.state = applied(s.state, &raftlogv1.Command{Op: &raftlogv1.Command_SetProxy{SetProxy: proxy.Command()}})
	}
	announces := func(value string) func(*scene) { return func(s *scene) { s.Options.AnnounceProxy = value } }
	return []findingCase{
		{"a stored wildcard address", masterFindings(announces("0.0.0.0:6400")), code, "0.0.0.0:6400"},
		{"a wildcard proxy that is announced", masterFindings(wildcardProxy, announces("yes")), code, "only its port"},
		{"a wildcard proxy that is not announced", masterFindings(wildcardProxy), "", ""},
		{
			"a replica that announces a wildcard address",
			masterFindings(func(s *scene) { s.Instances[1].Addr = at("0.0.0.0") }), code, "replica-announce-ip",
		},
	}
}

func TestFindingsShortenLongWords(t *testing.T) {
	rep := &reporter{report: &report{}}
	f := rep.add("readonly_errors", "client %s is writing", strings.Repeat("y", 20_000))
	if len(f.Text) > 2*maxWordBytes || !strings.HasSuffix(f.Text, "... is writing") {
		t.Errorf("got %d bytes: %.400s", len(f.Text), f.Text)
	}
}
