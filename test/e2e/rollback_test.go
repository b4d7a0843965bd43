package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/internal/private"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// copyData copies a data directory into an empty one.
func (l *testLab) copyData(from, to string) {
	l.t.Helper()
	l.must(errors.Join(os.CopyFS(to, os.DirFS(from)), private.Tree(to)))
}

// takeImage returns a copy of a node's data directory, as in a snapshot of its virtual machine. It
// restarts the node, because a signal does not freeze a process at a known moment.
func (l *testLab) takeImage(n *node) (dir string) {
	l.t.Helper()
	dir = l.t.TempDir()
	l.must(n.Kill())
	l.copyData(dataDir(n), dir)
	l.must(n.Start(l.t.Context()))
	return dir
}

// rollBack kills a node, and starts it with the files of an image.
func (l *testLab) rollBack(n *node, image string) {
	l.t.Helper()
	l.must(n.Kill())
	l.wipe(n)
	l.copyData(image, dataDir(n))
	l.must(n.Start(l.t.Context()))
}

// changeOptions commits a number of changes through a node, from several clients at a time.
func (s *group) changeOptions(n *node, changes int) {
	s.t.Helper()
	const clients = 10
	var next atomic.Int64
	s.must(lab.Each(slices.Repeat([]*node{n}, clients), func(n *node) (err error) {
		for i := next.Add(1); i <= int64(changes) && err == nil; i = next.Add(1) {
			err = n.Client.Do(s.t.Context(), "SENTINEL", "SET", s.Name, "failover-timeout",
				failoverTimeout.Milliseconds()+i).Err()
		}
		return err
	}))
}

// waitClusterFinding waits until every running node has a finding with a code, whose text has all the
// words.
func (l *testLab) waitClusterFinding(code string, words ...string) {
	l.t.Helper()
	for _, n := range l.Running() {
		l.eventually(n.Name()+" reports "+code, waitLimit, func(ctx context.Context) error {
			status, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
			for _, f := range status.GetVerdict().GetFindings() {
				lacks := func(w string) bool { return !strings.Contains(f.GetText(), w) }
				if f.GetCode() == code && !slices.ContainsFunc(words, lacks) {
					return nil
				}
			}
			return fmt.Errorf("got %v, %w; want %q in the finding", status.GetVerdict(), err, words)
		})
	}
}

// Two nodes commit changes while the third is down. One of the two is then rolled back, and forms a
// majority with the third, which changes the master. The other returns with a state that is ahead of
// the new leader's log, and names the former master.
func TestNodeAheadOfRolledBackMajorityRepairsItself(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	for _, change := range []string{"switchover", "failover"} {
		t.Run(change, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup("ahead", groupOptions{replicas: 1})
			former, next := s.Servers[0], s.Servers[1]
			s.fill(former)
			ahead, restored := l.leader(), l.follower()
			down := l.Without(ahead).Without(restored).Nodes[0]
			id, image := l.raftID(ahead), l.takeImage(restored)
			l.waitFormed()
			l.must(down.Kill())
			s.changeOptions(ahead, 300)
			l.must(ahead.Kill())
			l.rollBack(restored, image)
			l.must(down.Start(t.Context()))
			l.waitFormed()
			s.waitSettled(former)
			if change == "switchover" {
				l.ctl(down, 0, "switchover", s.Name)
			} else {
				l.must(former.Kill())
			}
			s.waitNewMaster(former)

			l.must(ahead.Start(t.Context()))
			l.waitVoter(ahead, id)
			l.waitFormed()
			s.waitLookup(ahead, next)
			l.waitClusterFinding("committed_changes_lost")
			l.must(checkFilled(t.Context(), next))
		})
	}
}

// The lost changes include a new replica and its promotion, so the restored state does not know the real master.
func TestGroupIsHeldIfItsMasterIsUnknownAfterARollback(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	t.Run("former master is a replica", func(t *testing.T) { loseThePromotionOfANewReplica(t, false) })
	t.Run("former master restarts empty", func(t *testing.T) { loseThePromotionOfANewReplica(t, true) })
}

func loseThePromotionOfANewReplica(t *testing.T, emptied bool) {
	l := newLab(t)
	s := l.newGroup("unknown", groupOptions{replicas: 1})
	former, stranger := s.Servers[0], l.emptyGroup("other").add(launcher.RedisOptions{Name: "stranger"})
	ahead, restored := l.leader(), l.follower()
	down := l.Without(ahead).Without(restored).Nodes[0]
	image := l.takeImage(restored)
	l.waitFormed()
	l.must(down.Kill())
	added := s.add(launcher.RedisOptions{Name: "added", ReplicaOf: former.At})
	s.waitSettled(former)
	l.ctl(ahead, 0, "switchover", s.Name, "--to", added.At)
	s.fill(added)
	for _, v := range s.Servers[:2] {
		s.eventually(v.Name()+" has the new master's data", waitLimit, func(ctx context.Context) error {
			return checkFilled(ctx, v)
		})
	}
	l.must(ahead.Kill())
	if emptied {
		s.appendToConfigFile(former, "replicaof no one")
		l.must(former.Kill())
		s.restartEmpty(former)
	}
	l.rollBack(restored, image)
	l.must(down.Start(t.Context()))

	s.waitFinding("held")
	l.must(checkFilled(t.Context(), s.Servers[1]))
	if out := l.ctl(down, 0, "status"); !strings.Contains(out, "resume unknown --adopt "+added.At) {
		t.Errorf("status does not offer to adopt %s:\n%s", added.At, out)
	}
	l.ctl(down, exit.Refused, "resume", s.Name, "--adopt", stranger.At, "--yes")
	l.ctl(down, 0, "resume", s.Name, "--adopt", added.At, "--yes")
	s.waitLookup(down, added)
	for _, v := range s.Servers {
		s.eventually(
			v.Name()+" has the data",
			waitLimit,
			func(ctx context.Context) error { return checkFilled(ctx, v) },
		)
	}
}

// waitLookup waits until a node returns the given master to Sentinel clients.
func (s *group) waitLookup(n *node, master *server) {
	s.t.Helper()
	s.eventually(n.Name()+" returns "+master.Name(), waitLimit, func(ctx context.Context) error {
		got, err := lab.LookUp(ctx, n.Client, s.Name)
		if err == nil && got != master.At {
			return fmt.Errorf("it returns %s", got)
		}
		return err
	})
}

// truncateLog damages the log of a stopped node.
func (l *testLab) truncateLog(n *node) {
	l.t.Helper()
	l.must(os.Truncate(filepath.Join(dataDir(n), "raft.db"), 20000))
}

// The node's files have the Raft ID of a former member, or none, while the cluster waits for the member
// with the node's name.
func TestNodeWithOutdatedIdentityJoinsAgain(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	for name, restart := range map[string]func(l *testLab, n *node) (memberID string){
		"rolled back to before a repair": func(l *testLab, n *node) string {
			first, image := l.raftID(n), l.takeImage(n)
			l.must(n.Kill())
			l.truncateLog(n)
			l.must(n.Start(l.t.Context()))
			l.waitVoter(n, first)
			id := l.raftID(n)
			l.rollBack(n, image)
			return id
		},
		"identity deleted": func(l *testLab, n *node) string {
			id := l.raftID(n)
			l.must(n.Kill())
			l.must(os.Remove(filepath.Join(dataDir(n), "identity")))
			l.must(n.Start(l.t.Context()))
			return id
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup("outdated", groupOptions{replicas: 1})
			n := l.follower()
			l.waitVoter(n, restart(l, n))
			l.waitFormed()
			s.waitLookup(n, s.Servers[0])
			l.ctl(l.leader(), 0, "status", "--wait", "healthy")
		})
	}
}

// The image predates the removal, so only the other nodes know of it.
func TestRemovedNodeStaysRemovedAfterRestartAndRollback(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("removed", groupOptions{replicas: 1})
	n := l.follower()
	image := l.takeImage(n)
	l.waitFormed()
	other := l.Without(n).Nodes[0]
	l.ctl(other, 0, "node", "remove", n.Name(), "--yes")
	l.checkRemovedNodeRefuses(n, s)
	for _, restart := range []func(){
		func() { l.must(n.Restart(t.Context())) },
		func() { l.rollBack(n, image) },
	} {
		restart()
		l.checkRemovedNodeRefuses(n, s)
		l.sleep(3 * time.Second) // A node that wants to join asks every second.
		l.checkRemovedNodeRefuses(n, s)
		r, err := other.Cluster.ListNodes(t.Context(), &sentinelv1.ListNodesRequest{})
		if err != nil || len(r.GetNodes()) != 2 {
			t.Fatalf("got the members %v, %v; want two", r.GetNodes(), err)
		}
	}
}
