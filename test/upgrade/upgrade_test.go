package upgrade

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestRollingUpgradeFromOldestRelease starts the oldest release on the data directory that it left,
// grows that node to a cluster, and rolls it to this build. In the long tier it also rolls two nodes
// back, after they have written snapshots, before it upgrades the last.
func TestRollingUpgradeFromOldestRelease(t *testing.T) {
	c := newCluster(t)
	old := must(released())(t)[0]
	kept := c.add(old, launcher.NodeOptions{Name: "kept", Config: []string{"cluster-name kept"}})
	archive := filepath.Join(archives, old+".tar.gz")
	if out, err := exec.Command("tar", "-xzf", archive, "-C",
		filepath.Join(kept.Dir(), "data")).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", archive, err, out)
	}
	c.start(kept)
	c.nodes = []*node{kept}
	lab.Poll.For(c.t, "the node has loaded its archived state", func(ctx context.Context) error {
		m, err := getMaster(ctx, kept, "mymaster", linearizable)
		if err == nil && (m.GetEpoch() != 1 || m.GetAddress().GetPort() != 36002) {
			t.Fatalf("the archived state is incomplete: %v", m)
		}
		return err
	})
	for _, name := range []string{"n2", "n3"} {
		n := c.add(old, launcher.NodeOptions{
			Name: name, Peers: []string{kept.GRPCAddr()}, Config: []string{"cluster-name kept", "bootstrap-expect 0"},
		})
		c.start(n)
		c.nodes = append(c.nodes, n)
	}
	c.waitFormed()
	// The servers of the archived group no longer exist.
	lab.Poll.For(c.t, "the old group is removed", func(ctx context.Context) error {
		_, err := kept.Admin.RemoveMaster(ctx, &sentinelv1.RemoveMasterRequest{Name: "mymaster", AllowMissing: true})
		return err
	})
	c.startGroups("a", "b", "c", "d")
	level := c.waitCommonLevel()
	c.waitHealthy(level)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	c.rollNode(n1, present, level)
	c.rollNode(n2, present, level)
	if tier.Long() {
		c.waitSnapshot(n1)
		c.waitSnapshot(n2)
	}
	c.failOverUnder(n2, level)
	if tier.Long() {
		c.rollNode(n2, old, level)
		c.failOverUnder(n1, level)
		c.rollNode(n1, old, level)
		c.rollNode(n1, present, level)
		c.rollNode(n2, present, level)
	}
	c.upgradeLast(n3, level)
}

// TestRollingUpgradeFromNewestRelease upgrades a cluster of the latest release to this build, and
// downgrades one node on the way, or two in the long tier. One group uses synchronous mode and replicated users.
func TestRollingUpgradeFromNewestRelease(t *testing.T) {
	c := newCluster(t)
	versions := must(released())(t)
	old := versions[len(versions)-1]
	made, err := c.lab.NewCluster(3, launcher.ClusterOptions{Binary: must(program(old))(t)})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range made.Nodes {
		c.nodes = append(c.nodes, &node{Node: n, version: old})
	}
	proxies := c.addProxies("a")
	if err := made.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.waitFormed()
	c.startGroups("a", "b", "c", "d")
	level := c.waitCommonLevel()
	c.waitHealthy(level)
	synchronous := c.makeSynchronous(c.groups[0], proxies)
	c.waitHealthy(level)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	c.rollNode(n3, present, level)
	c.failOverUnder(n3, level)
	if tier.Long() {
		c.rollNode(n1, present, level)
		c.waitStatesCompared(n1, n3)
		c.rollNode(n1, old, level)
	}
	c.rollNode(n3, old, level)
	c.rollNode(n3, present, level)
	c.rollNode(n1, present, level)
	c.upgradeLast(n2, level)
	c.checkNothingLost(synchronous)
}

// upgradeLast upgrades the last node. If that raises the feature level, it checks that a downgrade
// is no longer possible: the old program can neither start as that node nor join as a new one.
func (c *cluster) upgradeLast(n *node, before uint32) {
	c.t.Helper()
	old := n.version
	c.rollNode(n, present, raftfsm.Level)
	c.waitStatesCompared(c.nodes...)
	c.verify()
	if before == raftfsm.Level {
		c.t.Logf("%s supports this feature level, so a downgrade is possible", old)
		return
	}
	c.checkDowngradeRefused(n, old)
	blank := c.add(old, launcher.NodeOptions{
		Name: "blank", Peers: []string{n.GRPCAddr()},
		Config: []string{"cluster-name " + c.name(), "bootstrap-expect 0"},
	})
	if err := blank.Launch(); err != nil {
		c.t.Fatal(err)
	}
	want := fmt.Sprintf(
		"the cluster is at feature level %d but node blank only supports level %d: upgrade the node first",
		raftfsm.Level, before,
	)
	lab.Poll.For(c.t, "a blank node of "+old+" is refused", func(context.Context) error {
		if log := blank.Log(1 << 20); !strings.Contains(log, want) {
			return fmt.Errorf("the log does not contain %q:\n%s", want, log)
		}
		return nil
	})
	c.waitHealthy(raftfsm.Level)
}

// checkDowngradeRefused starts the old program on a log with a newer feature level, and checks that
// it exits with an explanation. It then restarts the node with this build.
func (c *cluster) checkDowngradeRefused(n *node, old string) {
	c.t.Helper()
	if err := n.Stop(); err != nil {
		c.t.Fatal(err)
	}
	c.setVersion(n, old)
	said := len(n.Log(64 << 20))
	if err := n.Launch(); err != nil {
		c.t.Fatal(err)
	}
	select {
	case <-n.Ended():
	case <-time.After(lab.Limit):
		c.t.Fatalf("%s keeps running as %s at level %d; want it to exit", old, n.Name(), raftfsm.Level)
	}
	log := n.Log(64 << 20)[said:]
	// The program exits at the newer entry, or at a snapshot if the node has written one since.
	// Releases up to v0.13.0 advise to "start the version that wrote the entry", later ones to
	// "run" it.
	advised := strings.Contains(log, "start the version that wrote the entry") ||
		strings.Contains(log, "run the version that wrote the entry") ||
		strings.Contains(log, "upgrade this node")
	if n.ExitCode() <= 0 || !strings.Contains(log, "written at a newer feature level") || !advised {
		c.t.Errorf("%s exited with %d; want a failure that reports the newer feature level and the fix:\n%s", old,
			n.ExitCode(), log)
	}
	c.setVersion(n, present)
	c.start(n)
	c.waitHealthy(raftfsm.Level)
}

// name returns the cluster's name.
func (c *cluster) name() string {
	c.t.Helper()
	s, err := getStatus(c.t.Context(), c.nodes[0])
	if err != nil {
		c.t.Fatal(err)
	}
	return s.GetClusterName()
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}
