package majority

import (
	"context"
	"fmt"
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestWarningNamesTheNodesThatTheMajorityNeeds(t *testing.T) {
	lookup := func(_ context.Context, name string) ([]string, error) {
		return []string{"10.0.0." + strings.TrimPrefix(name, "host")}, nil
	}
	for _, c := range []struct{ nodes, hosts, want string }{
		{"up up up", "host1", ""},
		{"up up down", "host1", "node n1 is needed"},
		{"up up down", "10.0.0.2", "node n2 is needed"},
		{"up up down", "host3", ""},
		{"up up down", "host9", ""},
		{"up up observer", "host1", "only 1 of 2 voters"},
		{"up up observer", "host3", ""},
		{"up up up", "host1 host2", "nodes n1, n2 are needed"},
		{"up up up up down", "host1", ""},
	} {
		var nodes []*sentinelv1.Node
		for i, kind := range strings.Fields(c.nodes) {
			nodes = append(nodes, &sentinelv1.Node{
				NodeId: fmt.Sprint("n", i+1), Raft: &sentinelv1.Address{Host: fmt.Sprint("host", i+1)},
				Voter: kind != "observer", Heard: new(kind != "down"),
			})
		}
		got := Of(t.Context(), nodes, lookup).Warning(strings.Fields(c.hosts)...)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
