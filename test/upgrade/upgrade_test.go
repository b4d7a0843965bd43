package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestRollingUpgradeFromNewestRelease upgrades a cluster of the latest release to this build, and
// downgrades one node on the way, or two in the long tier. The nodes use TLS, and one group uses synchronous mode
// and replicated users.
func TestRollingUpgradeFromNewestRelease(t *testing.T) {
	c := newCluster(t)
	versions := must(released())(t)
	old := versions[len(versions)-1]
	// v0.16.0 takes a byte order mark for a part of the secret, and this build does not.
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("\ufeff"+strings.Repeat(password, 3)+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.create(old, append(c.tlsConfig(),
		"user "+fileUser+" on >"+password+" +sentinel|get-master-addr-by-name", "cluster-secret-file "+secret)...)
	proxies := c.addProxies("a")
	c.startAll()
	c.waitFormed()
	level := c.waitCommonLevel()
	c.startGroups("a", "b", "c", "d")
	c.startWorkload()
	c.startLogins()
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
	c.upgradeLast(n2, level, secret)
	c.checkNothingLost(synchronous)
}

// upgradeLast upgrades the last node. If that raises the feature level, it checks that a downgrade
// is no longer possible: the old program can neither start as that node nor join as a new one.
func (c *cluster) upgradeLast(n *node, before uint32, secretFile string) {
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
		Config: []string{"cluster-name " + c.name(), "bootstrap-expect 0", "cluster-secret-file " + secretFile},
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
	c.stop(n)
	c.setVersion(n, old)
	log := c.runUntilExit(n)
	// The program exits at the newer entry, or at a snapshot if the node has written one since.
	advised := strings.Contains(log, "run the version that wrote the entry") ||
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
