package e2e

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// longDisconnection clearly exceeds the limit of 30 s, although INFO reports the downtime of a link in whole seconds.
const longDisconnection = 33 * time.Second

// TestLongDisconnectedReplicaNeedsAnOperator breaks replication for more than 30 s in two groups. One master then
// crashes with an AOF, and the other one freezes without persistence.
func TestLongDisconnectedReplicaNeedsAnOperator(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	crashed := l.newGroup("crashed", groupOptions{replicas: 1, config: withPersistence})
	frozen := l.newGroup("frozen", groupOptions{replicas: 1, config: withoutPersistence})
	for _, s := range []*group{crashed, frozen} {
		s.waitDataKnown(s.Servers[0])
		s.breakReplication(s.Servers[1])
		s.must(s.Servers[0].Client.Set(t.Context(), "last", "", 0).Err())
	}
	l.sleep(longDisconnection)
	crashed.waitExplained("only a forced failover would promote the replica")
	frozen.waitExplained("only a forced failover would promote the replica")

	l.must(crashed.Servers[0].Kill())
	l.must(frozen.Servers[0].Freeze())
	for _, s := range []*group{crashed, frozen} {
		s.waitExplained("the failover waits indefinitely")
		s.restoreReplication(s.Servers[1])
	}
	crashed.restartAwaitedMaster(crashed.Servers[0])
	l.must(frozen.Servers[0].Thaw())
	frozen.waitSettled(frozen.Servers[0])
	frozen.checkHasKey(frozen.Servers[1], "last")
	frozen.checkSwitchCount(0)
}

// TestLeftoverFileNeedsAnOperator restarts a replica without persistence from an old RDB file, while its master is
// down after a power failure.
func TestLeftoverFileNeedsAnOperator(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	for name, nodesFail := range map[string]bool{"nodes keep running": false, "nodes lose power": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup("m", groupOptions{replicas: 1, config: withPersistence})
			master, replica := s.Servers[0], s.Servers[1]
			s.configure(replica, "appendonly", "no")
			s.must(replica.Client.ConfigRewrite(t.Context()).Err())
			s.save(replica)
			s.must(master.Client.Set(t.Context(), "last", "", 0).Err())
			failed := []*launcher.Process{master.Process, replica.Process}
			var failedNodes []*node
			if nodesFail {
				failedNodes = l.Nodes
			}
			for _, n := range failedNodes {
				failed = append(failed, n.Process)
			}
			s.must(launcher.KillAll(failed...))
			for _, n := range failedNodes {
				s.must(n.Restart(t.Context()))
			}
			s.must(replica.Restart(t.Context()))
			s.waitExplained("has only an RDB file of unknown age; the failover waits indefinitely")
			s.waitFinding("master_down", "--force --to "+replica.At)
			s.restartAwaitedMaster(master)
		})
	}
}

// waitExplained waits until the explanation of a failover contains the given text.
func (s *group) waitExplained(text string) {
	s.t.Helper()
	s.eventually("explain prints "+text, 2*waitLimit, func(ctx context.Context) error {
		r, err := s.leader().Admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: s.Name})
		if !strings.Contains(r.String(), text) {
			return fmt.Errorf("got %v, %w", r, err)
		}
		return nil
	})
}

// TestDownVoteDoesNotOutrankOffset checks that the only replica with the last write is promoted, although one node
// considers it down.
func TestDownVoteDoesNotOutrankOffset(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newServers("m", groupOptions{})
	master, complete, lagging := s.Servers[0], s.Servers[1], s.Servers[2]
	p := newFaultProxy(t, complete.Addr())
	complete.At = p.addr()
	_, port, err := net.SplitHostPort(complete.At)
	s.must(err)
	s.configure(complete, "replica-announce-port", port)
	s.must(complete.Client.Do(t.Context(), "CLIENT", "KILL", "TYPE", "master").Err())
	s.replicateFirstWrite(master)
	s.monitor(s.Nodes[0], groupOptions{})
	s.waitSettled(master)

	p.block(clientsOfProcess(t, s.follower().PID()))
	s.waitExplained("it is considered down by 1 node")
	s.breakReplication(lagging)
	s.must(master.Client.Set(t.Context(), "last", "", 0).Err())
	s.must(master.Client.Wait(t.Context(), 1, time.Second).Err())
	s.must(master.Kill())
	s.checkHasKey(s.waitNewMaster(master), "last")
}
