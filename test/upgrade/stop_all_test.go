package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// olderReleases are too old for a rolling upgrade. scripts/get-releases.sh builds them.
var olderReleases = []string{"v0.5.0", "v0.9.0", "v0.15.0"}

// needOlderReleases skips a test outside the long tier, because building those releases takes minutes.
func needOlderReleases(t *testing.T) {
	t.Helper()
	if !tier.Long() {
		tier.Elsewhere(t, "make test-long")
	}
}

// TestUpgradeOfAllNodesTogether upgrades three nodes that have different snapshots. Each node then replays
// another part of the old log, and all must reach the same state.
func TestUpgradeOfAllNodesTogether(t *testing.T) {
	needOlderReleases(t)
	t.Parallel()
	for _, old := range olderReleases {
		t.Run(old, func(t *testing.T) {
			c := newCluster(t)
			c.create(old)
			c.startAll()
			c.waitFormed()
			c.waitCommonLevel()
			c.startGroups("a", "b")
			c.failOver()
			// This node has no snapshot, so it replays the failover that is in the others' snapshots.
			c.stop(c.nodes[2])
			c.makeDifferentSnapshots(c.nodes[0], c.nodes[1])
			c.startWorkload()
			c.failOver()

			c.upgradeTogether()
			c.waitLevel(raftfsm.Level)
			c.waitHealthy(raftfsm.Level)
			c.waitStatesCompared(c.nodes...)
			c.failOver()
			c.waitHealthy(raftfsm.Level)
			c.verify()
		})
	}
}

// TestUpgradeWithMissingVoter upgrades two of three nodes together. The third keeps the feature level down
// until it is removed.
func TestUpgradeWithMissingVoter(t *testing.T) {
	needOlderReleases(t)
	c := newCluster(t)
	c.create(olderReleases[len(olderReleases)-1])
	c.startAll()
	c.waitFormed()
	level := c.waitCommonLevel()
	c.startGroups("a")
	g, missing := c.groups[0], c.nodes[2]
	c.waitSettled(g)
	c.stop(missing)
	c.nodes = c.nodes[:2]
	c.upgradeTogether()

	lab.Poll.For(t, "the leader reports that the missing node blocks the level", func(ctx context.Context) error {
		leader, err := c.all().Leader(ctx)
		if err != nil {
			return err
		}
		s, err := getStatus(ctx, &node{Node: leader})
		if err == nil && !slices.ContainsFunc(s.GetProblemDetails(), func(p *sentinelv1.Problem) bool {
			return p.GetCode() == "feature_level_blocked" && strings.Contains(p.GetText(), missing.Name())
		}) {
			err = fmt.Errorf("the problems are %v", s.GetProblemDetails())
		}
		return err
	})
	c.kill(g)
	// No event marks the absence of a failover. At the current level, it would have begun by now.
	wait.Sleep(t.Context(), 3*lab.DownAfter)
	for _, change := range [][]string{
		{"set", g.Name, "parallel-syncs=7"},
		{"failover", g.Name, "--yes"},
		{"remove", g.Name, "--yes"},
	} {
		if code, out, errs := c.ctl(change...); code == 0 || !strings.Contains(errs, "feature level") {
			t.Errorf("%v: exit %d; want a refusal that names the feature level\n%s%s", change, code, out, errs)
		}
	}
	if promoted, err := g.Promoted(t.Context(), g.master()); err == nil {
		t.Fatalf("%s was promoted at feature level %d", promoted.Name(), level)
	}
	for _, n := range c.nodes {
		if at, err := lab.LookUp(t.Context(), n.Client, g.Name); err != nil || at != g.master().Addr() {
			t.Errorf("%s returns the master %s, %v; want %s", n.Name(), at, err, g.master().Addr())
		}
	}
	if code, _, errs := c.ctl("backup", filepath.Join(t.TempDir(), "backup")); code != 0 {
		t.Errorf("backup: exit %d: %s; want 0", code, errs)
	}
	// The packages read the level from this output.
	var status struct {
		Level uint32 `json:"feature_level"`
	}
	_, out, errs := c.ctl("status", "--local", "--output", "json")
	if err := json.Unmarshal([]byte(out), &status); err != nil || status.Level != level {
		t.Errorf("status: %v; want feature level %d\n%s%s", err, level, out, errs)
	}
	fix := "sentinelctl node remove " + missing.Name()
	if _, out, errs := c.ctl("status"); !strings.Contains(out, fix) {
		t.Errorf("status does not print %q:\n%s%s", fix, out, errs)
	}

	if code, _, errs := c.ctl("node", "remove", missing.Name(), "--yes"); code != 0 {
		t.Fatalf("%s: exit %d: %s; want 0", fix, code, errs)
	}
	c.waitLevel(raftfsm.Level)
	if err := g.revive(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.waitSettled(g)
}

// upgradeTogether stops all nodes, and then starts all of them with this build.
func (c *cluster) upgradeTogether() {
	c.t.Helper()
	c.stop(c.nodes...)
	for _, n := range c.nodes {
		c.setVersion(n, present)
	}
	c.startAll()
}

// makeDifferentSnapshots appends entries until two nodes have snapshots at different indexes. Each node
// takes its snapshot after a random delay, so the indexes are rarely equal.
func (c *cluster) makeDifferentSnapshots(a, b *node) {
	c.t.Helper()
	const snapshotThreshold, batch = 1024, 32
	// The log grows slowly during the wait, because v0.5.0 postpones its snapshot while it is busy.
	slowly := wait.Poller{Limit: lab.Limit, Interval: 80 * time.Millisecond}
	for a.snapshot() == b.snapshot() {
		before := a.snapshot()
		for range snapshotThreshold / batch {
			c.appendEntries(a, batch)
		}
		slowly.True(c.t, "both nodes write a snapshot", func() bool {
			c.appendEntries(a, 1)
			return a.snapshot() != before && b.snapshot() != before
		})
	}
	c.t.Logf("the snapshots have the terms and indexes %s and %s", a.snapshot(), b.snapshot())
}

// appendEntries makes count concurrent changes at a node. It waits for a leader if necessary.
func (c *cluster) appendEntries(n *node, count int) {
	c.t.Helper()
	values := make([]int32, count)
	for i := range values {
		c.changes++
		values[i] = 1 + c.changes%100
	}
	err := lab.Each(values, func(syncs int32) error {
		return lab.Poll.Until(c.t.Context(), func(ctx context.Context) error {
			_, err := n.Admin.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
				Name: c.groups[0].Name, Options: &sentinelv1.MasterOptions{ParallelSyncs: &syncs},
			})
			return err
		})
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// snapshot returns the term and the index of the node's snapshot, or "" if it has none.
func (n *node) snapshot() string {
	// A finished snapshot is named TERM-INDEX-TIME.
	dirs, _ := filepath.Glob(filepath.Join(n.Dir(), "data", "snapshots", "*[0-9]"))
	if len(dirs) == 0 {
		return ""
	}
	name := filepath.Base(dirs[len(dirs)-1])
	return name[:strings.LastIndexByte(name, '-')]
}
