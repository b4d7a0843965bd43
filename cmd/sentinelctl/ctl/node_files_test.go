package ctl

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestNodeRemoveNamesUnresolvedLostWrites(t *testing.T) {
	fake := sample()
	fake.nodes = []*sentinelv1.Node{
		{NodeId: "n1", RaftId: "n1-a", Heard: new(true)},
		{NodeId: "n2", RaftId: "n2-a", Heard: new(true)},
		{NodeId: "n3", RaftId: "n3-a", Heard: new(false)},
	}
	fake.diagnosis = []*sentinelv1.DiagnoseResponse{{
		Summary: &sentinelv1.DiagnosisSummary{},
		Findings: []*sentinelv1.Finding{
			{Code: "lost_writes", NodeId: "n1", What: "writes lost in a failover are saved in /d/a.resp"},
		},
	}}
	fake.failovers = []*sentinelv1.Failover{
		{KeptWrites: "1 commands, 9 bytes, on n2 in /d/resolved.resp", KeptFiles: []string{"/d/resolved.resp"}},
		{KeptWrites: "1 commands, 9 bytes, on n3 in /d/b.resp", KeptFiles: []string{"/d/b.resp"}},
	}
	endpoint := fake.serve(t)
	for node, want := range map[string][]string{
		"n1": {"/d/a.resp"}, "n1-a": {"/d/a.resp"}, "n2": nil, "n3": {"/d/b.resp"},
	} {
		// Without --yes, the command stops at the confirmation, so the files are named before it.
		r := ctl(t.Context(), t, endpoint, nil, "node", "remove", node)
		if r.status != exit.Usage || strings.Count(r.stderr, ".resp") != len(want) ||
			!strings.Contains(r.stderr, strings.Join(want, "")) {
			t.Errorf("%s: got exit %d, %q; want a question, and the files %q", node, r.status, r.stderr, want)
		}
	}
}
