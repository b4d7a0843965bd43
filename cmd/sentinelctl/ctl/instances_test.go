package ctl

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
)

func TestInstancesRejectsAnEmptyZone(t *testing.T) {
	r := ctl(t.Context(), t, sample().serve(t), nil, "instances", "--zone", "")
	if want := "the name of the zone is empty"; r.status != exit.Usage || !strings.Contains(r.stderr, want) {
		t.Errorf("got %+v; want the usage error %q", r, want)
	}
}

func TestInstancesCompletesHosts(t *testing.T) {
	r := ctl(t.Context(), t, sample().serve(t), nil, "__complete", "instances", "cache", "--host", "")
	if !strings.Contains(r.stdout, "10.0.0.2\n") {
		t.Errorf("the completion of --host is %q", r.stdout)
	}
}
