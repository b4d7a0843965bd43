package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// byName returns a second address of a server that listens on 127.0.0.1.
func byName(v *server) string { return fmt.Sprint("localhost:", v.Port()) }

// longFailoverTimeout keeps an address that the master does not list from expiring during a test.
const longFailoverTimeout = "--set=failover-timeout=180000"

// waitListedOnce waits until the group is settled, and has one instance for each server.
func (s *group) waitListedOnce(master *server) {
	s.t.Helper()
	s.waitSettled(master)
	s.eventually("each server is listed once", waitLimit, func(ctx context.Context) error {
		m, err := s.Nodes[0].Master(ctx, s.Name)
		if err != nil {
			return err
		}
		return s.Complete(m)
	})
}

// checkMasterUndisturbed checks that the group was never held, and that its master was never demoted.
func (s *group) checkMasterUndisturbed(master *server) {
	s.t.Helper()
	s.must(master.Client.Set(s.t.Context(), "key", "value", 0).Err())
	events := s.events(s.Name)
	if countEvents(events, raftfsm.EventHold)+countEvents(events, raftfsm.EventConvert) > 0 {
		s.t.Fatalf("got a hold or a demotion:\n%s", formatEvents(events))
	}
}

func TestMasterGivenAsItsOwnReplicaIsNeitherDemotedNorHeld(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newServers("m", groupOptions{replicas: 1, config: []string{"bind 127.0.0.1 127.0.0.2"}})
	master := s.Servers[0]
	secondIP := fmt.Sprint("127.0.0.2:", master.Port())
	// The order of the first probes varies.
	for range 3 {
		for _, second := range []string{byName(master), secondIP} {
			s.ctl(s.Nodes[0], 0, "monitor", s.Name, "127.0.0.1", fmt.Sprint(master.Port()), "2", "--replica", second)
			s.waitListedOnce(master)
			s.checkMasterUndisturbed(master)
			s.ctl(s.Nodes[0], 0, "remove", s.Name, "--yes")
		}
	}
}

func TestReplicasGivenByNameAreListedOnce(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newServers("m", groupOptions{})
	master, next := s.Servers[0], s.Servers[1]
	s.ctl(s.Nodes[0], 0, "monitor", s.Name, "127.0.0.1", fmt.Sprint(master.Port()), "2", longFailoverTimeout,
		"--replica", byName(next), "--replica", byName(s.Servers[2]))
	s.waitListedOnce(master)
	s.ctl(s.Nodes[0], 0, "switchover", s.Name, "--to", next.Addr())
	s.waitListedOnce(next)

	// The API can also add replicas to an existing group.
	_, err := s.Nodes[0].Admin.MonitorMaster(t.Context(), &sentinelv1.MonitorMasterRequest{
		Name: s.Name, Address: lab.Address(next.Addr()), Options: &sentinelv1.MasterOptions{Quorum: new(int32(2))},
		Replicas: []*sentinelv1.Address{lab.Address(byName(master)), lab.Address(byName(next))}, AddReplicas: true,
	})
	s.must(err)
	s.waitListedOnce(next)
	s.checkMasterUndisturbed(next)
}

// With safe restarts, the master's second address first looks like any other replica.
func TestNewSafeGroupWithEveryServerGivenByName(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).emptyGroup("m")
	var replicas []string
	for n := range 2 {
		v := s.add(launcher.RedisOptions{Name: fmt.Sprint("m-", n), ReplicaOf: raftfsm.QuarantineAddr.String()})
		replicas = append(replicas, "--replica", byName(v))
	}
	master := s.Servers[0]
	monitor := []string{"monitor", s.Name, "127.0.0.1", fmt.Sprint(master.Port()), "2", longFailoverTimeout}
	s.ctl(s.Nodes[0], 0, append(monitor, replicas...)...)
	s.waitListedOnce(master)
	s.checkMasterUndisturbed(master)
}
