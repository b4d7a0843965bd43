package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// newGroupInZones starts a node and a server of the group m in each of the zones a, b and c. The
// master is in zone a.
func newGroupInZones(t *testing.T) *group {
	t.Helper()
	hosts := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	l := newEmptyLab(t)
	var err error
	l.Cluster, err = l.stage.NewCluster(3, launcher.ClusterOptions{Binary: paths.node, Hosts: hosts})
	l.must(err)
	for i, zone := range []string{"a", "b", "c"} {
		l.must(l.Nodes[i].AppendConfig("zone " + zone))
	}
	l.must(l.Start(t.Context()))
	l.waitFormed()
	s := l.emptyGroup("m")
	master := s.add(launcher.RedisOptions{Name: "m-0", Host: hosts[0]})
	s.add(launcher.RedisOptions{Name: "m-1", Host: hosts[1], ReplicaOf: master.At})
	s.add(launcher.RedisOptions{Name: "m-2", Host: hosts[2], ReplicaOf: master.At})
	s.replicateFirstWrite(master)
	s.monitor(l.Nodes[0], groupOptions{downAfter: 5 * time.Second})
	s.waitSettled(master)
	s.eventually("every instance has a zone", waitLimit, func(context.Context) error {
		for _, in := range s.masterAtLeader().GetInstances() {
			if in.GetZone() == "" {
				return fmt.Errorf("%v has none", in.GetAddress())
			}
		}
		return nil
	})
	return s
}

func (s *group) masterAtLeader() *sentinelv1.Master {
	s.t.Helper()
	m, err := s.leader().Master(s.t.Context(), s.Name)
	s.must(err)
	return m
}

// TestZoneDrainMovesMasterAndLeader drains the zone of the leader and the master, and then a zone with a
// witness.
func TestZoneDrainMovesMasterAndLeader(t *testing.T) {
	s := newGroupInZones(t)
	a, b, c := s.Servers[0], s.Servers[1], s.Servers[2]
	first, witness := s.Nodes[0].Name(), s.Nodes[2].Name()
	s.makeLeader(s.Nodes[0])
	s.start("node", "drain", witness).expectExit(0)
	s.start("set", "m", "home-zone=c", "quorum=3").expectExit(0)
	s.start("zone", "drain", "typo").expectExit(4, "the zones are a, b, c")
	s.start("zone", "drain", "a", "--dry-run").expectExit(0, "master moves to "+c.At, "below the quorum of m")
	s.start("zone", "undrain", "a").expectExit(0, "nothing was changed")

	drained := s.start("zone", "drain", "a").expectExit(0, "master moves to "+c.At, "the leader is "+s.Nodes[1].Name())
	t.Logf("\n%s%s", &drained.stdout, &drained.stderr)
	if got := a.In(s.masterAtLeader()).GetMaintenance(); got.GetZone() != "a" {
		t.Errorf("the former master has the maintenance %v; want that of zone a", got)
	}
	s.start("zone", "drain", "a", "-o", "json").expectExit(0, `"leader_node_id"`)
	s.checkSwitchCount(1)
	s.start("node", "undrain", first).expectExit(4, "sentinelctl zone undrain a")
	s.start("zone", "drain", "b").expectExit(4, "no voter outside zone b")

	s.start("maintenance", "end", a.At).expectExit(0, "zone a is still drained", "in service again: "+a.At)
	if s.start("maintenance", "end", a.At).waitForOutput("still drained") {
		t.Error("maintenance end printed a warning, although it changed nothing")
	}
	s.start("zone", "drain", "a").expectExit(0)

	// A replica in a drained zone is not chosen, even if it is the only one in service.
	s.start("host", "undrain", "127.0.0.1").
		expectExit(0, "zone a is still drained", "in service again: "+a.At, "sentinelctl zone drain a")
	s.waitSettled(c)
	s.start("maintenance", "start", b.At, "--reason", "disk").expectExit(0)
	s.start("zone", "drain", "c").expectExit(4, "outside the drained zones", "not a Raft majority")
	s.start("zone", "undrain", "c").expectExit(0, "zone c is undrained\n")
	s.start("node", "transfer-leadership", witness).expectExit(4, "is drained")
	s.start("zone", "undrain", "a").expectExit(0, "nodes: "+first)

	s.start("zone", "drain", "b").expectExit(0)
	s.start("zone", "undrain", "b").expectExit(0)
	if got := b.In(s.masterAtLeader()).GetMaintenance(); got.GetReason() != "disk" {
		t.Errorf("the operator's maintenance became %v", got)
	}

	// The leader is in zone a again. Without the node in zone b, only the witness is left.
	s.must(s.Nodes[1].Kill())
	s.eventually("the drain of zone a is refused", waitLimit, func(context.Context) error {
		if s.start("zone", "drain", "a", "--dry-run").waitForOutput("no voter outside zone a is reachable") {
			return nil
		}
		return errors.New("the leader still counts on the stopped node")
	})
	s.start("zone", "drain", "c", "--dry-run").expectExit(4, "not a Raft majority")
}

// TestZoneDrainDryRun checks that a dry run predicts the drain of the master's zone, although
// the replicas in the other zone are not promotable before the switchover.
func TestZoneDrainDryRun(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	zones := []string{"east", "east", "west", "west"}
	for _, c := range []struct {
		mode      string
		instances int
	}{{"off", 4}, {"on", 4}, {"off", 3}, {"on", 3}} {
		t.Run(fmt.Sprintf("sync-replication %s, %d instances", c.mode, c.instances), func(t *testing.T) {
			s := newGuideLab(t, []string{"east", "west", "north"}, zones[:c.instances])
			s.start("set", s.Name, "cross-zone-failover=manual", "sync-replication="+c.mode).expectExit(0)
			s.start("status", "--wait", "healthy").expectExit(0)
			s.start("zone", "drain", "east", "--dry-run").expectExit(0)
			s.start("zone", "drain", "east").expectExit(0)
			if c.instances == 3 { // The new master is alone in its zone.
				status := s.start("status")
				_ = status.Wait() // Only the output matters.
				if !containsAny(status.stdout.String(), "no replica can be promoted") {
					t.Errorf("status does not report the missing failover candidate:\n%s", &status.stdout)
				}
			}
		})
	}
}

// TestZoneDrainInStrictModeNeedsReplicaInTargetZone checks that a strict master moves to another zone
// only if a replica can join its in-sync set there.
func TestZoneDrainInStrictModeNeedsReplicaInTargetZone(t *testing.T) {
	s := newGuideLab(t, []string{"east", "west", "north"}, []string{"east", "east", "east", "west"})
	const advice = "Add replicas in that zone, or set cross-zone-failover=auto"
	s.start("set", s.Name, "cross-zone-failover=manual", "sync-replication=strict").expectExit(0)
	s.start("status", "--wait", "healthy").expectExit(0)
	s.start("zone", "drain", "east", "--dry-run").expectExit(4, advice, "2 of 3 instances")
	s.start("zone", "drain", "east").expectExit(4, advice, "2 of 3 instances")
	s.checkSwitchCount(0)

	// If an operator moves the master anyway, the remote replicas get the same advice.
	s.start("zone", "undrain", "east", "--wait").expectExit(0)
	move := []string{"switchover", s.Name, "--to", s.Servers[3].At}
	s.start(append(move, "--dry-run")...).expectExit(4, advice, "sentinelctl "+strings.Join(move, " ")+" --force")
	s.start(move...).expectExit(4, advice)
	s.start(append(move, "--force", "--dry-run")...).expectExit(0, "warning: ", advice)
	s.checkSwitchCount(0)
	s.start(append(move, "--force")...).expectExit(0, "warning: ", advice)
	s.start("zone", "drain", "east").expectExit(4, "Only replicas in the master's zone", advice)
}

// waitForOutput waits for the command to exit, and reports whether it printed the text on stderr.
func (r *runningCommand) waitForOutput(text string) bool {
	_ = r.Wait() // Only the output matters.
	return containsAny(r.stderr.String(), text)
}

// TestOnlyOperatorSwitchoverSuspendsFailback checks that only an operator's switchover keeps the master
// out of its home zone.
func TestOnlyOperatorSwitchoverSuspendsFailback(t *testing.T) {
	tier.Extended(t)
	s := newGroupInZones(t)
	home := s.Servers[0]
	expectReturn := func(switches int) {
		t.Helper()
		if left := s.masterAtLeader().GetFailbackSuspensions(); len(left) > 0 {
			t.Fatalf("failback is still suspended: %v", left)
		}
		s.waitHealthy(home)
		s.checkSwitchCount(switches)
	}
	s.start("set", "m", "home-zone=a", "failback-after-milliseconds=1000").expectExit(0)
	s.start("failback", "resume", "m").expectExit(0, "nothing was changed")
	s.start("switchover", "m").expectExit(0)
	s.start("failback", "resume", "m").expectExit(0, "is resumed")
	expectReturn(2)

	s.start("zone", "drain", "a").expectExit(0)
	s.start("zone", "undrain", "a", "--wait").expectExit(0, "instances: "+home.At)
	expectReturn(4)

	s.startProgram("env", "POD_HOST=127.0.0.1", paths.ctl, "--endpoints", s.Nodes[0].GRPCAddr(),
		"pod", "stop", "m", strconv.Itoa(home.Port())).expectExit(0)
	expectReturn(6)

	// Each command is interrupted while its shell command runs.
	running := make(chan *runningCommand, 1)
	interrupt := s.serviceManager("$HOST:$PORT", func(string) error {
		m, err := s.Nodes[0].Master(t.Context(), "m")
		if held := m.GetFailbackSuspensions(); len(held) != 1 || held[0].GetUntil() == nil {
			t.Errorf("got %v, %v; want one timed suspension", held, err)
		}
		return (<-running).Process.Signal(os.Interrupt)
	})
	for _, args := range [][]string{
		{"roll", "m", "--host", "127.0.0.1", "--exec", interrupt},
		{"drill", "m", "--yes", "--no-save", "--crash", interrupt},
	} {
		command := s.start(args...)
		running <- command
		command.expectExit(130)
		expectReturn(8)
	}
}

// TestProxyReadsFromItsZone checks a node's proxy and standalone proxies.
func TestProxyReadsFromItsZone(t *testing.T) {
	tier.Extended(t)
	s := newGroupInZones(t)
	a, b, c := s.Servers[0], s.Servers[1], s.Servers[2]
	nodeInC, aloneInC, aloneInA := s.newProxyClient(), s.newProxyClient(), s.newProxyClient()
	s.reloadWith(s.Nodes[2], "proxy m "+nodeInC.at+" replicas")
	s.startStandaloneProxy("in-c", "", "--zone", "c", "--proxy", "m", aloneInC.port(), "replicas", "master")
	s.startStandaloneProxy("in-a", "", "--zone", "a", "--proxy", "m", aloneInA.port(), "replicas", "master")

	s.waitNewReadersReach(a, aloneInA)
	s.waitNewReadersReach(c, nodeInC, aloneInC)
	s.start("zone", "drain", "c").expectExit(0)
	s.waitNewReadersReach(b, nodeInC, aloneInC)
	s.start("zone", "undrain", "c").expectExit(0)
	s.waitNewReadersReach(c, nodeInC, aloneInC)
}

// waitNewReadersReach waits until each proxy routes several concurrent connections to the same server.
func (l *testLab) waitNewReadersReach(v *server, proxies ...*proxyClient) {
	l.t.Helper()
	for _, p := range proxies {
		l.eventually("new readers of "+p.at+" reach "+v.At, waitLimit, func(ctx context.Context) error {
			for range 4 {
				reader := redis.NewClient(lab.Plain(p.at))
				defer reader.Close()
				info := reader.InfoMap(ctx, "server")
				if port := info.Item("Server", "tcp_port"); port != strconv.Itoa(v.Port()) {
					return errors.Join(info.Err(), fmt.Errorf("a reader reached port %q", port))
				}
			}
			return nil
		})
	}
}
