package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// cloneHost is the address of a clone. No other process of a test has it.
const cloneHost = "127.0.0.4"

// newClone returns a node on another host with the name and the files of a running node. It does not
// start the clone.
func (l *testLab) newClone(original *node) *node {
	l.t.Helper()
	clone, err := l.stage.NewNode(launcher.NodeOptions{
		Name: "clone", Binary: paths.node, Host: cloneHost, Peers: l.GRPCAddrs(),
		Config: []string{"loglevel debug", "node-id " + original.Name(), "announce-ip " + cloneHost},
	})
	l.must(err)
	l.copyData(l.takeImage(original), dataDir(clone))
	l.waitFormed()
	return clone
}

// A clone must not displace its original, even if the clone is damaged and asks for a repair. It must
// serve no lookups, because it does not learn of failovers.
func TestCloneIsRefusedAndServesNoLookups(t *testing.T) {
	tier.Extended(t)
	t.Parallel()
	for _, files := range []string{"intact", "torn"} {
		t.Run(files, func(t *testing.T) {
			l := newLab(t)
			s := l.newGroup("cloned", groupOptions{replicas: 1})
			original := l.follower()
			clone := l.newClone(original)
			voters, err := original.Voters(t.Context())
			l.must(err)
			if files == "torn" {
				l.truncateLog(clone)
			}
			l.must(clone.Start(t.Context()))
			l.waitClusterFinding("node_cloned", cloneHost)
			refuses := func(ctx context.Context) error {
				if master, err := lab.LookUp(ctx, clone.Client, s.Name); err == nil {
					return fmt.Errorf("the clone returns %s on its Sentinel port", master)
				}
				if m, err := clone.Master(ctx, s.Name); err == nil {
					return fmt.Errorf("the clone returns %v on its gRPC port", m.GetAddress())
				}
				return nil
			}
			l.eventually("the clone refuses lookups", callLimit, refuses)

			l.must(s.Servers[0].Kill())
			s.waitLookup(original, s.waitNewMaster(s.Servers[0]))
			l.sleep(2 * downAfter) // The clone repeats its requests every second.
			l.must(refuses(t.Context()))
			l.waitFormed()
			if now, err := original.Voters(t.Context()); err != nil || !slices.Equal(now, voters) {
				t.Errorf("got the voters %v, %v; want %v", now, err, voters)
			}
			if !clone.Running() {
				t.Error("the clone has exited, so its refusals prove nothing")
			}
		})
	}
}

// The followers accept a candidate with the Raft ID and the address of their leader, so no node would refuse this clone.
func TestCloneOfTheLeaderWithItsAddressDoesNotTakeOver(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	original := l.leader()
	var port int
	_, err := fmt.Sscanf(original.Addr(), "127.0.0.1:%d", &port)
	l.must(err)
	clone, err := l.stage.NewNode(launcher.NodeOptions{
		Name: "clone", Binary: paths.node, Host: cloneHost, Port: port, Peers: l.GRPCAddrs(),
		Config: []string{"node-id " + original.Name(), "announce-ip 127.0.0.1"},
	})
	l.must(err)
	l.must(original.Freeze()) // After a restart, it would no longer be the leader.
	l.copyData(dataDir(original), dataDir(clone))
	l.must(original.Thaw())
	l.must(clone.Start(t.Context()))
	l.waitRefusedAsClone(clone, original)
	l.waitClusterFinding("node_cloned", "a clone of node "+original.Name())
	l.waitFormed()
}
