// Package majority warns before the maintenance of a host whose nodes the cluster needs for its majority.
package majority

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/api/hostmatch"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Voters describes the voters of a cluster.
type Voters struct {
	count int
	up    []voter
}

// voter is a voter that is up, with the names and IP addresses of its host.
type voter struct {
	name string
	host hostmatch.Host
}

// Of returns the voters among the nodes. It uses lookup to resolve their host names.
func Of(ctx context.Context, nodes []*sentinelv1.Node, lookup hostmatch.Lookup) Voters {
	var v Voters
	for _, n := range nodes {
		if !n.GetVoter() {
			continue
		}
		v.count++
		// Without a leader, the only sign of life is that the node has reported its role.
		if n.GetHeard() || n.Heard == nil && n.Role != nil {
			host, _ := hostmatch.Resolve(ctx, n.GetRaft().GetHost(), lookup) // An invalid host matches nothing.
			v.up = append(v.up, voter{n.GetNodeId(), host})
		}
	}
	return v
}

// Warning returns a warning if the cluster has no majority without the voters on the hosts, and otherwise "".
// hosts are host names or IP addresses.
func (v Voters) Warning(hosts ...string) string {
	var stopped []string
	for _, up := range v.up {
		if slices.ContainsFunc(hosts, func(host string) bool { return up.host.Has(host, "") }) {
			stopped = append(stopped, up.name)
		}
	}
	left := len(v.up) - len(stopped)
	if len(stopped) == 0 || left > v.count/2 {
		return ""
	}
	nodes := "node " + stopped[0] + " is"
	if len(stopped) > 1 {
		nodes = "nodes " + strings.Join(stopped, ", ") + " are"
	}
	return fmt.Sprintf("%s needed for the cluster's majority. If sentineld stops there, only %d of %s will be up, "+
		"and no master can be failed over; see sentinelctl nodes", nodes, left, text.Count(v.count, "voter"))
}
