package provision

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

func TestReplacedHostsLeaveAllDirectories(t *testing.T) {
	dir := t.TempDir()
	mustGenerate(t, Request{Dir: dir, Hosts: threeHosts, TLS: true})
	before := snapshot(t, dir)
	for message, r := range map[string]Request{
		"is not a host":    {Dir: dir, Replace: "10.0.0.9", Hosts: []string{"10.0.0.4"}},
		"the same address": {Dir: dir, Replace: "10.0.0.3", Hosts: []string{"10.0.0.3"}},
		"only 2 hosts":     {Dir: dir, Replace: "10.0.0.3", Hosts: []string{"10.0.0.2"}},
		"has no cluster":   {Dir: t.TempDir(), Replace: "10.0.0.3", Hosts: []string{"a", "b", "c"}},
	} {
		_, err := generate(r)
		checkExit(t, err, exit.Usage, message)
	}
	if !maps.Equal(snapshot(t, dir), before) {
		t.Fatal("the refused commands have changed files")
	}

	// The cluster grows beyond its bootstrap-expect, and a retired address is used again.
	mustGenerate(t, Request{Dir: dir, Replace: "10.0.0.1", Hosts: []string{"10.0.0.4"}})
	mustGenerate(t, Request{Dir: dir, Hosts: []string{"10.0.0.5", "10.0.0.6", "10.0.0.7"}})
	mustGenerate(t, Request{Dir: dir, Replace: "10.0.0.3", Hosts: []string{"10.0.0.1"}})
	want := []string{"10.0.0.1", "10.0.0.2", "10.0.0.4", "10.0.0.5", "10.0.0.6", "10.0.0.7"}
	if hosts, err := hostDirectories(dir); err != nil || !slices.Equal(hosts, want) {
		t.Fatalf("got the directories %q, %v; want %q", hosts, err, want)
	}
	for _, host := range want {
		set := readHost(t, dir, host)
		c, endpoints := parse(t, set), set.value(ctlConf, "endpoints")
		if !slices.Equal(slices.Sorted(slices.Values(hostsOf(c.Peers))), want) || c.BootstrapExpect != 0 ||
			!strings.HasPrefix(endpoints, host) || strings.Contains(endpoints, "10.0.0.3") {
			t.Errorf("%s has the endpoints %s and the configuration %q", host, endpoints, c.Show())
		}
	}
}
