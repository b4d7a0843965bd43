package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestPrintedCommandsResolveWaitsForOperator causes the waits of docs/concepts/operator-waits.md, and
// ends each with the command that status prints. Each wait has its own cluster, because status shows all
// masters. The other waits are in [TestManualCrossZoneFailoverPreservesReplicaData],
// [TestRejectedPromotionIsReportedAndCanBeFixed], [TestAOFRestartWithDetachedMembersWaitsForOperator]
// and [TestSyncFindingsAreFixedByPrintedCommands].
func TestPrintedCommandsResolveWaitsForOperator(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	for name, wait := range map[string]func(*testLab){
		"held":             waitOfHeldGroup,
		"paused":           waitOfPausedGroup,
		"low quorum":       waitOfLowQuorum,
		"drained nodes":    waitOfDrainedNodes,
		"master not found": waitOfMissingMaster,
	} {
		t.Run(name, func(t *testing.T) { wait(newLab(t)) })
	}
}

func waitOfHeldGroup(l *testLab) {
	s := screenOfHeldGroup(l, 1)
	ctx, master, replica := l.t.Context(), s.Servers[0], s.Servers[1]
	s.waitFinding("held", "run REPLICAOF NO ONE and CONFIG REWRITE on it")
	adopt := s.printedCommand("sentinelctl resume orders --adopt")
	l.must(replica.Client.Do(ctx, "REPLICAOF", "NO", "ONE").Err())
	l.must(replica.Client.ConfigRewrite(ctx).Err())
	s.runAndConfirm(adopt, "")
	s.waitSettled(replica)
	s.checkWritable(replica)
	l.must(checkFilled(ctx, master))
}

func waitOfPausedGroup(l *testLab) {
	s := l.newGroup("m", groupOptions{replicas: 1})
	s.sentinelctl("pause", s.Name)
	l.must(s.Servers[0].Kill())
	s.waitFinding("paused")
	s.waitFinding("master_down", "resume automatic failover")
	s.paste(s.printedCommand("sentinelctl resume"))
	s.checkWritable(s.waitNewMaster(s.Servers[0]))
}

// One node is enough to consider a working master down, and its replica may not be promoted.
func waitOfLowQuorum(l *testLab) {
	s, p := l.newProxiedGroup(groupOptions{replicas: 1, quorum: 1, config: []string{"replica-priority 0"}})
	p.block(clientsOfProcess(l.t, l.follower().PID()))
	s.waitFinding("master_down", "raise the quorum")
	s.paste(s.printedCommand("sentinelctl set"))
	s.waitLeaderManages(s.Servers[0])
}

func waitOfDrainedNodes(l *testLab) {
	s, p := l.newProxiedGroup(groupOptions{replicas: 1})
	leader := l.leader()
	for _, n := range l.Nodes {
		if n != leader {
			s.sentinelctl("node", "drain", n.Name())
		}
	}
	p.block(clientsOfProcess(l.t, leader.PID()))
	s.waitFinding("master_down", "undrain a node")
	s.paste(s.printedCommand("sentinelctl node undrain"))
	s.waitLeaderManages(s.Servers[0])
}

// The group is added with the address of a replica that may not be promoted, after its master has died.
func waitOfMissingMaster(l *testLab) {
	s := l.newServers("m", groupOptions{replicas: 1, config: []string{"replica-priority 0"}})
	replica := s.Servers[1]
	l.must(s.Servers[0].Kill())
	s.start("monitor", s.Name, "127.0.0.1", fmt.Sprint(replica.Port()), "2", "--force").expectExit(0)
	s.waitFinding("failover_blocked", "start the missing master")
	s.paste(s.printedCommand("redis-cli"))
	s.waitFindingGone("failover_blocked")
	s.waitLeaderManages(replica)
	s.checkHasKey(replica, "key")
}

// newProxiedGroup starts a group whose master is behind a fault proxy.
func (l *testLab) newProxiedGroup(o groupOptions) (s *group, p *faultProxy) {
	o.proxied = func(addr string) string {
		p = newFaultProxy(l.t, addr)
		return p.addr()
	}
	s = l.newGroup("m", o)
	return s, p
}

// waitLeaderManages waits until the leader reaches the master, and the master is not objectively down.
func (s *group) waitLeaderManages(master *server) {
	s.t.Helper()
	s.eventually("the leader reaches "+master.Name(), waitLimit, func(ctx context.Context) error {
		r, err := s.leader().Admin.ExplainMaster(ctx, &sentinelv1.ExplainMasterRequest{Name: s.Name})
		for _, b := range r.GetSwitchoverBlockers() {
			if strings.HasPrefix(b.GetCode(), "master_") || b.GetCode() == "unverified" {
				return fmt.Errorf("a switchover is blocked: %v", b)
			}
		}
		return err
	})
	s.checkWritable(master)
}

// checkWritable fails the test unless a server accepts a write.
func (s *group) checkWritable(v *server) {
	s.t.Helper()
	s.must(v.Client.Set(s.t.Context(), "key", "value", 0).Err())
}

// printedCommand waits until sentinelctl status prints a command with the given beginning, and returns
// the first one. A command ends with its line or its sentence.
func (s *group) printedCommand(beginning string) (command string) {
	s.t.Helper()
	s.eventually("status prints "+beginning, waitLimit, func(context.Context) error {
		_, out, _ := execute(s.t, paths.ctl, "status", "--endpoints", s.Cluster.Running()[0].GRPCAddr())
		start := strings.Index(out, beginning+" ")
		if start < 0 {
			return fmt.Errorf("got:\n%s", out)
		}
		s.t.Logf("$ sentinelctl status\n%s", out)
		command = out[start:]
		for _, end := range []string{"\n", ". ", "; "} {
			command, _, _ = strings.Cut(command, end)
		}
		return nil
	})
	return command
}

// paste runs a command in a shell, and fails the test if the command fails.
func (s *group) paste(command string) {
	s.t.Helper()
	s.runCommands(&sentinelv1.Finding{Commands: []string{command}})
}
