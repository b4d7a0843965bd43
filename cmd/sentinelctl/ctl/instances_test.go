package ctl

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

// TestInstancesOfAnOlderNode checks the list, the filters and the completion with a node without ListInstances.
func TestInstancesOfAnOlderNode(t *testing.T) {
	node := sample().serve(t)
	r := ctl(t.Context(), t, node, nil, "instances", "cache", "--host", "10.0.0.2", "-o", "json")
	if r.status != exit.OK || strings.Count(r.stdout, `"master":`) != 1 ||
		!strings.Contains(r.stdout, `"used_memory_bytes": null`) || !strings.Contains(r.stderr, "older than v0.16.0") {
		t.Errorf("got %+v; want one instance with unknown memory, and a notice", r)
	}
	for want, args := range map[string][]string{
		`no master named "other"`:       {"instances", "other"},
		`has an instance on "10.9.9.9"`: {"instances", "--host", "10.9.9.9"},
		`no instance is in zone "up"`:   {"instances", "--zone", "up"},
		"the name of the zone is empty": {"instances", "--zone", ""},
	} {
		if r := ctl(t.Context(), t, node, nil, args...); r.status == exit.OK || !strings.Contains(r.stderr, want) {
			t.Errorf("%q: got %+v; want the error %q", args, r, want)
		}
	}
	r = ctl(t.Context(), t, node, nil, "__complete", "instances", "cache", "--host", "")
	if !strings.Contains(r.stdout, "10.0.0.2\n") {
		t.Errorf("the completion of --host is %q", r.stdout)
	}
}
