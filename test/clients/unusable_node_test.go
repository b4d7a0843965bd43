package clients

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// TestClientsSkipNodesThatCannotServeLookups lists a node that has not joined the cluster and a removed node
// before the healthy ones. No client may report an error, and redis-cli must show the reason.
func TestClientsSkipNodesThatCannotServeLookups(t *testing.T) {
	t.Parallel()
	s := newLab(t)
	d, err := s.NewSentineld(sentineld(t))
	if err != nil {
		t.Fatal(err)
	}
	l := startSite(t, s, d)
	startNode := func(name string, peers []string) *lab.Node {
		n, err := s.NewNode(launcher.NodeOptions{
			Name:   name,
			Binary: sentineld(t),
			Peers:  peers,
			Config: []string{"bootstrap-expect 0", "node-role observer"},
		})
		if err == nil {
			err = n.Start(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	waitReason := func(n *lab.Node, want string) {
		lab.Poll.For(t, "the reason of "+n.Name(), func(ctx context.Context) error {
			out, err := exec.CommandContext(ctx, filepath.Join(clientsDir, "redis-cli"),
				"-p", portOf(n.Addr()), "INFO", "raft").CombinedOutput()
			if err == nil && !strings.Contains(string(out), "raft_lookup_error:"+want) {
				err = fmt.Errorf("INFO returns %s", out)
			}
			return err
		})
	}
	removed := startNode("removed", d.GRPCAddrs())
	waitReason(removed, "\r\n")
	lab.Poll.For(t, "the removal", func(ctx context.Context) error {
		_, err := d.Nodes[0].Cluster.RemoveNode(ctx, &sentinelv1.RemoveNodeRequest{Node: removed.Name()})
		return err
	})
	waitReason(removed, "this node was removed from its cluster")
	// Its only peer is no longer a member, so it never joins.
	unready := startNode("unready", []string{removed.GRPCAddr()})
	waitReason(unready, "this node has not caught up")

	clients := newClients(t, s, slices.Concat([]string{unready.Addr(), removed.Addr()}, l.Addrs()))
	waitWriting(t, clients)
	for _, c := range clients {
		if errs := c.errorCounts(time.Time{}); len(errs) > 0 {
			t.Errorf("%s reported errors: %v", c.prefix, errs)
		}
	}
}
