package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// deleteNodeID deletes node-id from a node's configuration. The names of the lab's nodes differ from the host
// name, so to a node that has joined a cluster, this looks like a renamed host.
func (l *testLab) deleteNodeID(n *node) {
	l.t.Helper()
	conf, err := os.ReadFile(n.ConfigPath())
	l.must(err)
	l.must(n.WriteConfig(regexp.MustCompile(`(?m)^node-id .*\n`).ReplaceAll(conf, nil)))
}

// waitRefusedAsClone waits until a node reports that it is a clone of the original.
func (l *testLab) waitRefusedAsClone(clone, original *node) {
	l.t.Helper()
	want := "original=" + original.GRPCAddr()
	l.eventually("the clone is refused", waitLimit, func(context.Context) error {
		if log := clone.Log(4 << 10); !strings.Contains(log, want) {
			return fmt.Errorf("its log does not have %q: %s", want, log)
		}
		return nil
	})
}

// TestNodeKeepsItsNameOnARenamedHost restarts a node on a renamed host, and then starts clones of it on hosts
// with other names. The node is the only voter, so no leader could refuse a clone.
func TestNodeKeepsItsNameOnARenamedHost(t *testing.T) {
	tier.Extended(t)
	l := newEmptyLab(t)
	n, err := l.stage.NewNode(launcher.NodeOptions{Binary: paths.node, Name: "former-host-name"})
	l.must(err)
	l.Nodes = append(l.Nodes, n)
	l.must(n.Start(t.Context()))
	l.waitFormed()
	l.must(n.Stop())
	l.deleteNodeID(n)
	newClone := func(o launcher.NodeOptions) *node {
		o.Binary = paths.node
		clone, err := l.stage.NewNode(o)
		l.must(err)
		l.deleteNodeID(clone)
		l.must(os.CopyFS(dataDir(clone), os.DirFS(dataDir(n))))
		return clone
	}
	var port int
	_, err = fmt.Sscanf(n.Addr(), "127.0.0.1:%d", &port)
	l.must(err)
	moved := newClone(launcher.NodeOptions{Name: "own-address"})
	// A clone keeps the announce-ip that sentinelctl init has written.
	announcing := newClone(launcher.NodeOptions{
		Name: "same-address", Host: "127.0.0.2", Port: port, Config: []string{"announce-ip 127.0.0.1"},
	})

	l.must(announcing.Start(t.Context()))
	l.eventually("the clone runs while the original is stopped", waitLimit, func(ctx context.Context) error {
		return l.client(announcing.Addr(), "").Do(ctx, "ROLE").Err()
	})
	l.must(n.Start(t.Context()))
	l.waitFormed()
	if id, err := l.client(n.Addr(), "").Do(t.Context(), "SENTINEL", "MYID").Text(); id != api.SentinelID(n.Name()) {
		t.Errorf("SENTINEL MYID: got %s, %v; want the ID of %s", id, err, n.Name())
	}
	l.waitRefusedAsClone(announcing, n)
	l.must(moved.Launch())
	l.waitRefusedAsClone(moved, n)
	for _, asked := range []*node{n, moved, announcing} {
		err := l.client(asked.Addr(), "").Do(t.Context(), "SENTINEL", "MASTERS").Err()
		if isOriginal := asked == n; isOriginal != (err == nil) {
			t.Errorf("SENTINEL MASTERS on %s: got the error %v; want only the original to respond", asked.Name(), err)
		}
	}
}
