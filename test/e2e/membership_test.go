package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// ctl runs sentinelctl against a node, checks the exit code, and returns stdout followed by stderr.
func (l *testLab) ctl(n *node, want int, args ...string) (output string) {
	l.t.Helper()
	code, stdout, stderr := execute(l.t, paths.ctl, append([]string{"--endpoints", n.GRPCAddr()}, args...)...)
	if code != want {
		l.t.Fatalf("sentinelctl %v: exit %d, want %d\n%s%s", args, code, want, stdout, stderr)
	}
	return stdout + stderr
}

// wipe empties the data directory of a stopped node.
func (l *testLab) wipe(n *node) {
	l.t.Helper()
	data := dataDir(n)
	l.must(os.RemoveAll(data))
	l.must(os.Mkdir(data, 0o700))
}

// waitVoter waits until a node is a registered voter with a Raft ID that differs from the given
// one.
func (l *testLab) waitVoter(n *node, but string) {
	l.t.Helper()
	l.eventually(n.Name()+" votes", waitLimit, func(ctx context.Context) error {
		r, err := n.Cluster.ListNodes(ctx, &sentinelv1.ListNodesRequest{})
		if err != nil {
			return err
		}
		for _, m := range r.GetNodes() {
			if m.GetNodeId() == n.Name() && m.GetVoter() && m.GetRaftId() != but {
				return nil
			}
		}
		return fmt.Errorf("members are %v", r.GetNodes())
	})
}

func (l *testLab) raftID(n *node) string {
	l.t.Helper()
	s, err := n.Cluster.GetStatus(l.t.Context(),
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	l.must(err)
	return s.GetRaftId()
}

// TestDrainedNodeIsNotElectedLeader checks that a drained leader hands over leadership and is not
// elected again, even after a restart, until it is undrained. Failovers continue meanwhile.
func TestDrainedNodeIsNotElectedLeader(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("drained", groupOptions{})
	first := l.leader()
	l.eventually("the cluster reaches feature level 4", waitLimit, func(ctx context.Context) error {
		r, err := first.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err != nil || r.GetFeatureLevel() < 4 {
			return fmt.Errorf("level %d, %w", r.GetFeatureLevel(), err)
		}
		return nil
	})
	for _, said := range []string{"is drained; ", "is already drained; nothing was changed"} {
		if out := l.ctl(l.follower(), 0, "node", "drain", first.Name(), "--reason",
			"new disk"); !strings.Contains(out, said) {
			t.Errorf("%q, want %q", out, said)
		}
	}
	second := l.leader()
	if second == first {
		t.Fatal("the drained node is still the leader")
	}
	if out := l.ctl(first, 0, "nodes"); !strings.Contains(out, "voter, drained") || strings.Contains(out, "?") {
		t.Errorf("nodes:\n%s", out)
	}
	if out := l.ctl(first, 4, "node", "transfer-leadership", first.Name()); !strings.Contains(out,
		"is drained; undrain it first") {
		t.Errorf("transfer: %q; want \"is drained; undrain it first\" in it", out)
	}
	l.must(first.Restart(t.Context()))
	l.waitFormed()
	l.must(second.Kill())
	third := l.leader()
	if third == first {
		t.Fatal("a drained node was elected")
	}
	if out := l.ctl(first, 4, "node", "drain", third.Name()); !strings.Contains(out,
		"no voter other than node "+third.Name()) {
		t.Errorf("drain of the last undrained voter: %q; want \"no voter other than\" in it", out)
	}
	l.must(s.Servers[0].Kill())
	to := s.waitNewMaster(s.Servers[0])
	l.must(s.Servers[0].Restart(t.Context()))
	l.must(second.Restart(t.Context()))
	l.waitFormed()
	s.waitSettled(to)
	l.ctl(second, 0, "node", "undrain", first.Name())
	l.makeLeader(first)
	s.waitSettled(to)
	s.checkSwitchCount(1)
}

// TestNodeWithEmptyDataDirReplacesItsFormerMember checks that a node with an empty data directory
// automatically replaces its former member, both after a disk loss and after a removal. A removed node
// rejects all requests, even after a restart.
func TestNodeWithEmptyDataDirReplacesItsFormerMember(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("kept", groupOptions{})
	n := l.follower()
	former := l.raftID(n)
	l.must(n.Kill())
	l.wipe(n)
	l.must(n.Start(t.Context()))
	l.eventually("the node reports why it cannot join yet", waitLimit, func(ctx context.Context) error {
		r, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		want := fmt.Sprintf("the member %s (%s) was reachable recently", n.Name(), former)
		if err != nil || !strings.Contains(strings.Join(r.GetProblems(), "; "), want) {
			return fmt.Errorf("problems %q, want %q, %w", r.GetProblems(), want, err)
		}
		return nil
	})
	l.waitVoter(n, former)
	l.waitFormed()
	s.waitSettled(s.Servers[0])

	former = l.raftID(n)
	l.ctl(l.leader(), 0, "node", "remove", n.Name(), "--yes")
	l.checkRemovedNodeRefuses(n, s)
	l.must(n.Restart(t.Context()))
	l.checkRemovedNodeRefuses(n, s)
	others := slices.DeleteFunc(slices.Clone(l.Nodes), func(o *node) bool { return o == n })
	if out := l.ctl(others[0], 4, "node", "remove", others[1].Name(), "--yes"); !strings.Contains(out, s.Name) {
		t.Errorf("a removal that leaves one voter for a quorum of 2 printed %q; want it to name %v", out, s.Name)
	}
	l.must(n.Stop())
	l.wipe(n)
	l.must(n.Start(t.Context()))
	l.waitVoter(n, former)
	l.waitFormed()
	s.waitSettled(s.Servers[0])
	s.checkNoFailover()
}

// checkRemovedNodeRefuses waits until a node knows that it was removed, and checks that it rejects
// requests on every port.
func (l *testLab) checkRemovedNodeRefuses(n *node, s *group) {
	l.t.Helper()
	l.eventually(n.Name()+" knows that it was removed", waitLimit, func(ctx context.Context) error {
		r, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err != nil || r.GetRole() != sentinelv1.NodeRole_NODE_ROLE_REMOVED {
			return fmt.Errorf("the node reports the role %v, %w", r.GetRole(), err)
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(l.t.Context(), callLimit)
	defer cancel()
	for _, c := range []sentinelv1.Consistency{
		sentinelv1.Consistency_CONSISTENCY_LOCAL, sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE,
	} {
		if r, err := n.Masters.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: s.Name, Consistency: c}); err == nil ||
			!strings.Contains(err.Error(), "was removed") {
			l.t.Errorf("gRPC, %v: %v, %v; want an error with \"was removed\"", c, r, err)
		}
		if r, err := n.Cluster.ListNodes(ctx, &sentinelv1.ListNodesRequest{Consistency: c}); err == nil {
			l.t.Errorf("nodes, %v: %v; want an error", c, r)
		}
	}
	client := l.client(n.Addr(), "")
	for _, command := range [][]any{
		{"SENTINEL", "GET-MASTER-ADDR-BY-NAME", s.Name}, {"SENTINEL", "MASTERS"}, {"SENTINEL", "REPLICAS", s.Name},
	} {
		if r, err := client.Do(ctx, command...).Result(); err == nil {
			l.t.Errorf("%v: got %v; want an error", command, r)
		}
	}
	_, port, _ := strings.Cut(n.Addr(), ":")
	sentinel, err := strconv.Atoi(port)
	l.must(err)
	for _, path := range []string{
		"/v1/masters/" + s.Name, "/v1/masters/" + s.Name + "/is-master?addr=" + s.Servers[0].At, "/readyz",
	} {
		code, err := httpStatus(ctx, fmt.Sprintf("http://127.0.0.1:%d%s", sentinel+300, path))
		if err != nil || code != http.StatusServiceUnavailable {
			l.t.Errorf("%s: got %d, %v; want %d and no error", path, code, err, http.StatusServiceUnavailable)
		}
	}
}

// httpStatus returns the status code of a GET request.
func httpStatus(ctx context.Context, url string) (code int, err error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	r, err := (&http.Client{Timeout: time.Second}).Do(q)
	if err != nil {
		return 0, err
	}
	return r.StatusCode, errors.Join(r.Body.Close())
}
