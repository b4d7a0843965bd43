package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

const (
	// downAfter is the down-after of a group unless the test sets another.
	downAfter = time.Second
	// failoverTimeout is the failover-timeout of every group.
	failoverTimeout = 20 * time.Second
	// waitLimit is the default time limit of a wait. For comparison, a failover that includes an
	// election takes 3 s.
	waitLimit = 30 * time.Second
	pollEvery = 20 * time.Millisecond
	callLimit = 3 * time.Second
)

type (
	node   = lab.Node
	server = lab.Server
)

// testLab is the shared fixture as one test sees it: its methods wait for their condition, and fail
// the test instead of returning errors.
type testLab struct {
	*lab.Cluster
	t     *testing.T
	stage *lab.Lab
}

// newLab starts three nodes with additional configuration lines, and waits until they have formed a
// cluster. The test runs in parallel with others, unless it has called [runAlone].
func newLab(t *testing.T, config ...string) *testLab {
	t.Helper()
	return newLabOn(t, nil, config...)
}

// newLabOn is [newLab] with each node at its own address: a loopback address, or a host of package
// network. Without hosts, all nodes use 127.0.0.1.
func newLabOn(t *testing.T, hosts []string, config ...string) *testLab {
	t.Helper()
	l := newEmptyLab(t)
	var err error
	l.Cluster, err = l.stage.NewCluster(3, launcher.ClusterOptions{
		Binary: paths.node, Config: append([]string{"loglevel debug"}, config...), Hosts: hosts,
	})
	l.must(err)
	l.must(l.Start(t.Context()))
	l.waitFormed()
	return l
}

// newEmptyLab is [newLab] for a test that starts its own nodes.
func newEmptyLab(t *testing.T) *testLab {
	t.Helper()
	schedule(t)
	l := &testLab{Cluster: &lab.Cluster{}, t: t, stage: lab.ForTest(t)}
	t.Cleanup(func() {
		if t.Failed() {
			var state bytes.Buffer
			l.dumpState(&state)
			l.must(os.WriteFile(filepath.Join(l.stage.Dir(), "state.log"), state.Bytes(), 0o600))
		}
	})
	return l
}

// in returns the lab for a subtest.
func (l *testLab) in(t *testing.T) *testLab {
	return &testLab{Cluster: l.Cluster, t: t, stage: l.stage}
}

// dumpState writes each running node's local view and explanation of each group to w.
func (l *testLab) dumpState(w io.Writer) {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	for _, n := range l.Running() {
		once, cancelOnce := context.WithTimeout(ctx, callLimit)
		r, err := n.Masters.ListMasters(once,
			&sentinelv1.ListMastersRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
		fmt.Fprintf(w, "--- %s: %v\n", n.Name(), err)
		for _, m := range r.GetMasters() {
			e, err := n.Admin.ExplainMaster(once, &sentinelv1.ExplainMasterRequest{
				Name: m.GetName(), Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL,
			})
			fmt.Fprintf(w, "%v\n%v, %v\n", m, e, err)
		}
		cancelOnce()
	}
}

// eventually polls until check returns nil, and fails the test with the last error if the limit
// passes first.
func (l *testLab) eventually(what string, limit time.Duration, check func(ctx context.Context) error) {
	l.t.Helper()
	lab.Poll.Within(limit).For(l.t, what, check)
}

// sleep keeps a fault in place for a duration, or gives an unwanted event time to occur.
func (l *testLab) sleep(d time.Duration) { wait.Sleep(l.t.Context(), d) }

func (l *testLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// waitFormed waits until all running nodes have the same leader and know all voters by name.
func (l *testLab) waitFormed() {
	l.t.Helper()
	l.eventually("one cluster with a leader", waitLimit, l.Formed)
}

// leader waits until a running node reports that it is the leader, and returns that node.
func (l *testLab) leader() *node {
	l.t.Helper()
	var found *node
	l.eventually("a leader", waitLimit, func(ctx context.Context) (err error) {
		found, err = l.Leader(ctx)
		return err
	})
	return found
}

// follower returns a running node that is not the leader.
func (l *testLab) follower() *node {
	l.t.Helper()
	leader := l.leader()
	for _, n := range l.Running() {
		if n != leader {
			return n
		}
	}
	l.t.Fatal("no follower")
	return nil
}

// makeLeader transfers leadership to n and waits until n is the leader.
func (l *testLab) makeLeader(n *node) {
	l.t.Helper()
	l.eventually(n.Name()+" leads", waitLimit, func(ctx context.Context) error {
		if l.leader() == n {
			return nil
		}
		_, err := n.Cluster.TransferLeadership(ctx, &sentinelv1.TransferLeadershipRequest{Node: n.Name()})
		return errors.Join(errors.New("another node is the leader"), err)
	})
}

// events returns the stored events of a master, from the first running node that responds.
func (l *testLab) events(master string) []*sentinelv1.Event {
	l.t.Helper()
	var out []*sentinelv1.Event
	l.eventually("events of "+master, waitLimit, func(ctx context.Context) error {
		var errs []error
		for _, n := range l.Running() {
			events, err := n.Events(ctx, master)
			if err == nil {
				out = events
				return nil
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
	return out
}

// countEvents returns the number of events of a kind.
func countEvents(events []*sentinelv1.Event, kind string) int {
	n := 0
	for _, e := range events {
		if e.GetKind() == kind {
			n++
		}
	}
	return n
}

// formatEvents formats events for a failure message, one per line.
func formatEvents(events []*sentinelv1.Event) string {
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "\n  %s %s %s %s", e.GetAt().AsTime().Format("15:04:05.000"), e.GetKind(), e.GetPayload(),
			e.GetDetail())
	}
	return b.String()
}

// client returns a client without retries for a Redis server or the Sentinel port of a node.
func (l *testLab) client(addr, password string) *redis.Client {
	return l.stage.Login(addr, "", password)
}

// reloadWith adds lines to a running node's configuration file, and makes the node reload it.
func (l *testLab) reloadWith(n *node, lines ...string) {
	l.t.Helper()
	l.must(n.AppendConfig(lines...))
	l.must(n.Reload())
}

func dataDir(n *node) string { return filepath.Join(n.Dir(), "data") }
