package e2e

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/test/tier"
)

// askNode sends one command to the node's Sentinel port and returns the reply.
func askNode(t *testing.T, n *node, command string) string {
	t.Helper()
	return dialRESP(t, n.Addr()).ask(command).String()
}

// TestSimulateFailureAndShutdownStopTheNode checks that the leader exits with Sentinel's status 99 at
// the point that SENTINEL SIMULATE-FAILURE selects, and that another node finishes the failover. It also
// checks that SHUTDOWN stops a node as SIGTERM does.
func TestSimulateFailureAndShutdownStopTheNode(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("simulated", groupOptions{})
	master := s.Servers[0]
	for i, flag := range []string{"crash-after-election", "crash-after-promotion"} {
		leader := l.leader()
		if got := askNode(t, leader, "SENTINEL SIMULATE-FAILURE "+flag); got != "+OK" {
			t.Fatalf("got %q; want +OK", got)
		}
		if got := askNode(t, leader, "INFO sentinel"); !strings.Contains(got,
			"sentinel_simulate_failure_flags:"+[]string{"1", "2"}[i]+"\r\n") {
			t.Errorf("got %q; want the flag of %s", got, flag)
		}
		l.must(master.Kill())
		l.waitExit(leader)
		if code := leader.ExitCode(); code != 99 {
			t.Errorf("%s: status %d; want 99", flag, code)
		}
		to := s.waitNewMaster(master)
		l.must(master.Restart(t.Context()))
		l.must(leader.Restart(t.Context()))
		l.waitFormed()
		s.waitSettled(to)
		master = to
	}
	s.checkSwitchCount(2)
	follower := l.follower()
	c := dialRESP(t, follower.Addr())
	if _, err := c.conn.Write([]byte("SHUTDOWN NOSAVE\r\n")); err != nil {
		t.Fatal(err)
	}
	if a, err := c.read(); err == nil {
		t.Errorf("SHUTDOWN got the reply %s; want none", a)
	}
	l.waitExit(follower)
	if code := follower.ExitCode(); code != 0 {
		t.Errorf("status %d after SHUTDOWN; want 0", code)
	}
}
