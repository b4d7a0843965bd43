package e2e

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const (
	rebootedHost  = "127.0.0.2"
	shutdownCause = "host shutdown"
)

// drainedGroup returns a group whose first server was the master until rebootedHost was drained, and the new master.
func drainedGroup(l *testLab) (s *group, successor *server) {
	l.t.Helper()
	s = l.emptyGroup("m")
	master := s.add(launcher.RedisOptions{Name: "m-0", Host: rebootedHost})
	s.add(launcher.RedisOptions{Name: "m-1", ReplicaOf: master.At})
	s.add(launcher.RedisOptions{Name: "m-2", ReplicaOf: master.At})
	s.monitor(l.Nodes[0], groupOptions{downAfter: 5 * time.Second})
	s.waitSettled(master)
	l.start("host", "drain", rebootedHost, "--reason", shutdownCause).expectExit(0)
	return s, s.waitNewMaster(master)
}

// undrainAndReturn runs the command of sentineld-host-undrain.service with OPTIONS=--return.
func undrainAndReturn(l *testLab, flags ...string) *runningCommand {
	l.t.Helper()
	return l.start(append([]string{"host", "undrain", rebootedHost, "--reason", shutdownCause, "--wait", "--return"},
		flags...)...)
}

func TestUndrainReturnsTheMasterAfterAReboot(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s, successor := drainedGroup(l)
	original := s.Servers[0]
	l.must(original.Stop())
	l.must(successor.Client.Set(t.Context(), "during", "reboot", 0).Err())

	// The first attempt ends the maintenance, but Redis is not back yet.
	undrainAndReturn(l, "--max-wait", "1s").expectExit(5)
	s.checkSwitchCount(1)

	retry := undrainAndReturn(l)
	l.must(original.Start(t.Context()))
	retry.expectExit(0, original.At+" is the master of m again")
	s.waitSettled(original)
	if got, err := original.Client.Get(t.Context(), "during").Result(); got != "reboot" {
		t.Errorf("got %q, %v; want the write that was made during the reboot", got, err)
	}
	undrainAndReturn(l).expectExit(0)
	s.checkSwitchCount(2)
}

func TestUndrainKeepsLaterDecisionsOfAnOperator(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s, successor := drainedGroup(l)
	original, third := s.Servers[0], s.Servers[1]
	if third == successor {
		third = s.Servers[2]
	}
	l.must(l.tryCtl("maintenance", "start", original.At, "--reason", "bad memory"))
	undrainAndReturn(l).expectExit(0, "is still in maintenance mode")
	l.must(l.tryCtl("maintenance", "end", original.At))
	s.waitSettled(successor)

	l.must(l.tryCtl("pause", s.Name, "--reason", "migration"))
	undrainAndReturn(l).expectExit(0, "it is paused")
	l.must(l.tryCtl("resume", s.Name))

	// The master ends up where the drain has put it, but now because the operator wants it there.
	for _, to := range []*server{third, successor} {
		l.must(l.tryCtl("switchover", s.Name, "--to", to.At))
		s.waitSettled(to)
		undrainAndReturn(l).expectExit(0, "it has moved again since the drain")
	}
	for _, to := range []*server{original, successor} {
		l.must(l.tryCtl("switchover", s.Name, "--to", to.At))
		s.waitSettled(to)
	}
	undrainAndReturn(l).expectExit(0)
	s.checkSwitchCount(5)
}
