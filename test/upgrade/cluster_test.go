package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/programs"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// node is a sentineld process, whose version changes during a test, and a connection to it.
type node struct {
	*lab.Node
	version string
	begun   time.Time
}

// cluster is rolled from one version to another while its groups fail over.
type cluster struct {
	t       *testing.T
	lab     *lab.Lab
	ctlPath string
	nodes   []*node
	groups  []*group
	apps    []*application
	witness *witness
	ids     []string // Raft ids of the members
	kills   int      // the number of masters that were killed
	changes int32    // the number of changes that appendEntries has made
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	t.Parallel()
	// Build first: a compiler next to a running cluster would starve its nodes.
	must(programs.Sentineld())(t)
	ctl := must(programs.Sentinelctl())(t)
	return &cluster{t: t, ctlPath: ctl, lab: lab.ForTest(t), witness: newWitness()}
}

// all returns the nodes as a cluster of the fixture.
func (c *cluster) all() *lab.Cluster {
	all := &lab.Cluster{}
	for _, n := range c.nodes {
		all.Nodes = append(all.Nodes, n.Node)
	}
	return all
}

// add creates a node of the given version, but does not start it.
func (c *cluster) add(version string, o launcher.NodeOptions) *node {
	c.t.Helper()
	o.Config = append(o.Config, "loglevel debug")
	o.Binary = must(program(version))(c.t)
	return &node{Node: must(c.lab.NewNode(o))(c.t), version: version}
}

func (c *cluster) start(n *node) {
	c.t.Helper()
	n.begun = time.Now()
	if err := n.Start(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// create creates three nodes of the given version with extra configuration lines, but does not start them.
func (c *cluster) create(version string, config ...string) {
	c.t.Helper()
	options := launcher.ClusterOptions{Binary: must(program(version))(c.t), Config: config}
	for _, n := range must(c.lab.NewCluster(3, options))(c.t).Nodes {
		c.nodes = append(c.nodes, &node{Node: n, version: version})
	}
}

// startAll starts the nodes concurrently.
func (c *cluster) startAll() {
	c.t.Helper()
	if err := c.all().Start(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// stop stops the given nodes concurrently.
func (c *cluster) stop(nodes ...*node) {
	c.t.Helper()
	if err := lab.Each(nodes, (*node).Stop); err != nil {
		c.t.Fatal(err)
	}
}

// setVersion replaces the program of a stopped node.
func (c *cluster) setVersion(n *node, version string) {
	c.t.Helper()
	n.SetProgram(must(program(version))(c.t))
	n.version, n.begun = version, time.Now()
}

// runUntilExit starts a node that is expected to exit, and returns its output.
func (c *cluster) runUntilExit(n *node) string {
	c.t.Helper()
	before := len(n.Log(64 << 20))
	if err := n.Launch(); err != nil {
		c.t.Fatal(err)
	}
	select {
	case <-n.Ended():
	case <-time.After(lab.Limit):
		c.t.Fatalf("%s keeps running as %s; want it to exit", n.Name(), n.version)
	}
	return n.Log(64 << 20)[before:]
}

// background runs do until the test ends.
func (c *cluster) background(do func(context.Context)) {
	done := make(chan struct{})
	go func() { defer close(done); do(c.t.Context()) }()
	c.t.Cleanup(func() { <-done })
}

// waitFormed waits until all nodes are registered voters, and records their Raft IDs.
func (c *cluster) waitFormed() {
	c.t.Helper()
	lab.Poll.For(c.t, "all nodes are voters", func(ctx context.Context) error {
		err := c.all().Formed(ctx)
		if err == nil {
			c.ids, err = c.members(ctx)
		}
		return err
	})
}

// members returns the Raft IDs of the registered voters, or an error if the nodes disagree.
func (c *cluster) members(ctx context.Context) ([]string, error) {
	var all []string
	for i, n := range c.nodes {
		ids, err := n.Voters(ctx)
		if err != nil {
			return nil, err
		}
		if i > 0 && !slices.Equal(ids, all) {
			return nil, fmt.Errorf("%s knows the members %v, and another %v", n.Name(), ids, all)
		}
		all = ids
	}
	return all, nil
}

// startGroups starts and monitors a group for each name.
func (c *cluster) startGroups(names ...string) {
	c.t.Helper()
	for _, name := range names {
		g := must(c.lab.StartGroup(c.t.Context(), name, 2))(c.t)
		c.groups = append(c.groups, &group{Group: g, masters: []*lab.Server{g.Servers[0]}})
		options := &sentinelv1.MasterOptions{Quorum: new(int32(2)), DownAfterMs: new(lab.DownAfter.Milliseconds())}
		if !tier.Long() { // by default, a group that has failed over twice is unhealthy for 10 s
			options.FailoverCooldownMs = new(int64(0))
		}
		if err := c.nodes[0].Monitor(c.t.Context(), g, options); err != nil {
			c.t.Fatalf("monitor %s: %v", name, err)
		}
	}
	for _, s := range c.groups {
		lab.Poll.For(c.t, "the replicas of "+s.Name+" are known", func(ctx context.Context) error {
			m, err := getMaster(ctx, c.nodes[0], s.Name, linearizable)
			if err != nil {
				return err
			}
			return s.Complete(m)
		})
	}
}

// startWorkload starts the applications, the witness and changes to the log. They run until the test ends.
func (c *cluster) startWorkload() {
	for _, s := range c.groups {
		app := startApplication(c.t.Context(), s, c.nodes)
		c.apps = append(c.apps, app)
		c.t.Cleanup(app.Stop)
		c.background(func(ctx context.Context) { c.witness.confirm(ctx, c.nodes, s) })
		c.background(func(ctx context.Context) { c.churnLog(ctx, s.Name) })
	}
	for _, n := range c.nodes {
		c.background(func(ctx context.Context) { c.witness.watch(ctx, n, c.groups) })
	}
}

// churnLog changes an option of a group repeatedly, so that the Raft log grows and nodes write
// snapshots.
func (c *cluster) churnLog(ctx context.Context, group string) {
	for i := int32(0); ctx.Err() == nil; i++ {
		syncs := 1 + i%2
		once, cancel := context.WithTimeout(ctx, time.Second)
		_, _ = c.nodes[int(i)%len(c.nodes)].Admin.UpdateMaster(once, &sentinelv1.UpdateMasterRequest{
			Name: group, Options: &sentinelv1.MasterOptions{ParallelSyncs: &syncs},
		})
		cancel()
		wait.Sleep(ctx, 15*time.Millisecond)
	}
}

// nextGroup returns the group whose master is to be killed next, and counts the kill.
func (c *cluster) nextGroup() *group {
	s := c.groups[c.kills%len(c.groups)]
	c.kills++
	return s
}

// rollNode moves a node to another version as an operator would: it stops the node, replaces the
// program, starts the node, and waits until the cluster is healthy. It kills one master as the node
// stops, and another while the node is down or starting.
func (c *cluster) rollNode(n *node, version string, level uint32) {
	c.t.Helper()
	begun, from := time.Now(), n.version
	first, second := c.nextGroup(), c.nextGroup()
	c.kill(first)
	c.stop(n)
	away := time.Now()
	c.setVersion(n, version)
	atReturn := c.kills%4 == 0
	if !atReturn {
		c.kill(second)
	}
	if err := n.Launch(); err != nil {
		c.t.Fatal(err)
	}
	if atReturn {
		c.kill(second)
	}
	if err := n.Ready(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	back := time.Now()
	if err := lab.Each([]*group{first, second}, func(s *group) error { return s.revive(c.t.Context()) }); err != nil {
		c.t.Fatal(err)
	}
	over := time.Now()
	c.waitLevel(level)
	leader := c.waitHealthy(level)
	c.lookUpAs(n, fileUser)
	c.checkClusterUsers()
	c.t.Logf("%s from %s to %s: %v in total: down %v, failovers done after %v, healthy %v later; %s leads, at level %d",
		n.Name(), from, version,
		time.Since(begun).Round(time.Millisecond), back.Sub(away).Round(time.Millisecond),
		over.Sub(begun).Round(time.Millisecond),
		time.Since(over).Round(time.Millisecond), leader, level)
}

// failOverUnder makes n the leader, regardless of the other nodes' versions, and runs one failover.
func (c *cluster) failOverUnder(n *node, level uint32) {
	c.t.Helper()
	begun := time.Now()
	lab.Poll.For(c.t, n.Name()+" leads", func(context.Context) error {
		if code, _, errs := c.ctl("node", "transfer-leadership", n.Name()); code != 0 {
			return fmt.Errorf("exit %d: %s", code, errs)
		}
		if leader := c.waitHealthy(level); leader != n.Name() {
			return fmt.Errorf("%s leads", leader)
		}
		return nil
	})
	c.failOver()
	leader := c.waitHealthy(level)
	c.t.Logf("%s of %s became the leader, and a master failed over, in %v; %s leads", n.Name(), n.version,
		time.Since(begun).Round(time.Millisecond), leader)
}

// failOver kills the master of the next group once that group is stable, and waits until the group is
// stable again.
func (c *cluster) failOver() {
	c.t.Helper()
	s := c.nextGroup()
	c.waitSettled(s)
	c.kill(s)
	if err := s.revive(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	c.waitSettled(s)
}

// waitSettled waits until every running node reports a group as stable. It works with every release.
func (c *cluster) waitSettled(s *group) {
	c.t.Helper()
	lab.Poll.For(c.t, s.Name+" is stable", func(ctx context.Context) error {
		return c.all().Settled(ctx, s.Group, s.master())
	})
}

func (c *cluster) kill(s *group) {
	c.t.Helper()
	if err := s.master().Kill(); err != nil {
		c.t.Fatal(err)
	}
}

// waitHealthy waits until sentinelctl reports a healthy cluster, and returns the leader's name. It
// then checks that every node returns the current masters over both protocols and has the given
// feature level, that no member was lost, and that the applications can write.
func (c *cluster) waitHealthy(level uint32) (leader string) {
	c.t.Helper()
	code, out, errs := c.ctl("status", "--wait", "healthy", "--max-wait", "60s", "-o", "json")
	if code != 0 {
		c.t.Fatalf("status --wait healthy: exit %d; want 0\n%s%s", code, out, errs)
	}
	for _, s := range c.groups {
		for _, n := range c.nodes {
			if at, err := lab.LookUp(c.t.Context(), n.Client, s.Name); err != nil || at != s.master().Addr() {
				c.t.Errorf("healthy, but %s returns %s as the master of %s, %v; want %s", n.Name(), at, s.Name, err,
					s.master().Addr())
			}
			for _, consistency := range []sentinelv1.Consistency{local, linearizable} {
				if m, err := getMaster(c.t.Context(), n, s.Name, consistency); err != nil ||
					client.HostPort(m.GetAddress()) != s.master().Addr() {
					c.t.Errorf("healthy, but %s has %s as the master of %s, %v; want %s", n.Name(),
						client.HostPort(m.GetAddress()), s.Name, err, s.master().Addr())
				}
			}
		}
	}
	if ids, err := c.members(c.t.Context()); err != nil || !slices.Equal(ids, c.ids) {
		c.t.Errorf("healthy, but the members are %v, %v; want %v", ids, err, c.ids)
	}
	for _, n := range c.nodes {
		s, err := getStatus(c.t.Context(), n)
		if err != nil || s.GetFeatureLevel() != level {
			c.t.Errorf("%s is at level %d, %v; want %d", n.Name(), s.GetFeatureLevel(), err, level)
		}
	}
	for _, a := range c.apps {
		lab.Poll.For(c.t, "an application writes to "+a.group.Name, a.Progress(1))
	}
	var status struct {
		Leader string `json:"leader_node_id"`
	}
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		c.t.Fatal(err)
	}
	return status.Leader
}

// ctl runs this build's sentinelctl with all nodes as endpoints.
func (c *cluster) ctl(args ...string) (code int, stdout, stderr string) {
	c.t.Helper()
	at := c.all().GRPCAddrs()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(c.t.Context(), c.ctlPath,
		append([]string{"--endpoints", strings.Join(at, ",")}, args...)...)
	cmd.Stdout, cmd.Stderr, cmd.Dir = &out, &errs, c.lab.Dir()
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		c.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// waitLevel waits until every node is at the feature level.
func (c *cluster) waitLevel(level uint32) {
	c.t.Helper()
	lab.Poll.For(c.t, fmt.Sprintf("level %d", level), func(ctx context.Context) error {
		for _, n := range c.nodes {
			s, err := getStatus(ctx, n)
			if err != nil || s.GetFeatureLevel() != level {
				return fmt.Errorf("%s is at level %d, %w", n.Name(), s.GetFeatureLevel(), err)
			}
		}
		return nil
	})
}

// waitCommonLevel waits until the cluster is at the highest feature level that all nodes support,
// and returns that level.
func (c *cluster) waitCommonLevel() (level uint32) {
	c.t.Helper()
	lab.Poll.For(c.t, "the cluster is at the highest level that all nodes support", func(ctx context.Context) error {
		r, err := c.nodes[0].Cluster.ListNodes(ctx, &sentinelv1.ListNodesRequest{Consistency: local})
		if err != nil {
			return err
		}
		level = r.GetNodes()[0].GetFeatureLevel()
		for _, n := range r.GetNodes() {
			level = min(level, n.GetFeatureLevel())
		}
		s, err := getStatus(ctx, c.nodes[0])
		if err == nil && s.GetFeatureLevel() != level {
			err = fmt.Errorf("the level is %d, want %d", s.GetFeatureLevel(), level)
		}
		return err
	})
	return level
}

// waitStatesCompared waits until a comparison has confirmed the state of each given node since its last start.
func (c *cluster) waitStatesCompared(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		lab.Poll.For(c.t, "the state of "+n.Name()+" matches that of the majority", func(ctx context.Context) error {
			s, err := getStatus(ctx, n)
			if err == nil && s.LastVerifiedMs == nil {
				err = errors.New("it has not been compared")
			}
			return err
		})
	}
}

// waitSnapshot waits until a node has written a snapshot since its last start, so that another
// version has to read one.
func (c *cluster) waitSnapshot(n *node) {
	c.t.Helper()
	begun := time.Now()
	poll := wait.Poller{Limit: 90 * time.Second, Interval: 200 * time.Millisecond}
	poll.True(c.t, n.Name()+" of "+n.version+" writes a snapshot", func() bool {
		return slices.ContainsFunc(must(os.ReadDir(filepath.Join(n.Dir(), "data", "snapshots")))(c.t),
			func(e os.DirEntry) bool {
				info, err := e.Info()
				return err == nil && info.ModTime().After(n.begun) && !strings.HasSuffix(e.Name(), ".tmp")
			})
	})
	c.t.Logf("%s of %s has made a snapshot, waited for %v", n.Name(), n.version,
		time.Since(begun).Round(time.Millisecond))
}

// verify compares the cluster's history with what the test observed. Every failover must have a
// record, and no application may have been sent to a server that was never the master.
func (c *cluster) verify() {
	c.t.Helper()
	asked, failovers, writes := 0, 0, 0
	for i, s := range c.groups {
		r, err := c.nodes[0].Admin.ListFailovers(c.t.Context(),
			&sentinelv1.ListFailoversRequest{Name: s.Name, Consistency: linearizable, PageSize: 1000})
		if err != nil {
			c.t.Fatal(err)
		}
		records := r.GetFailovers()
		slices.SortFunc(records, func(a, b *sentinelv1.Failover) int {
			return int(int64(a.GetEpoch()) - int64(b.GetEpoch()))
		})
		kept := []string{s.Servers[0].Addr()}
		for _, f := range records {
			if !f.GetSwitched() {
				continue
			}
			if from := kept[len(kept)-1]; client.HostPort(f.GetFrom()) != from {
				c.t.Errorf("%s: failover %d is from %s, and the master was %s", s.Name, f.GetEpoch(),
					client.HostPort(f.GetFrom()), from)
			}
			if f.GetOutcome() == sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_UNSPECIFIED || f.GetEndedAt() == nil {
				c.t.Errorf("%s: failover %d has not ended", s.Name, f.GetEpoch())
			}
			kept = append(kept, client.HostPort(f.GetTo()))
		}
		var seen []string
		for _, m := range s.masters {
			seen = append(seen, m.Addr())
		}
		if !slices.Equal(seen, kept) {
			c.t.Errorf("%s: its masters were %v, but the history shows %v", s.Name, seen, kept)
		}
		a := c.apps[i]
		a.mu.Lock()
		for at := range a.seen {
			if !slices.Contains(kept, at) {
				c.t.Errorf("%s: an application was sent to %s, which was never the master", s.Name, at)
			}
		}
		writes += a.Count()
		a.mu.Unlock()
		failovers += len(kept) - 1
	}
	c.witness.mu.Lock()
	asked = c.witness.asked
	for _, f := range c.witness.faults {
		c.t.Error(f)
	}
	c.witness.mu.Unlock()
	if failovers < c.kills {
		c.t.Errorf("%d masters were killed, and %d failovers are on record", c.kills, failovers)
	}
	c.t.Logf("%d failovers, %d answers compared, %d writes acknowledged", failovers, asked, writes)
}
