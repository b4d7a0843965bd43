package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestNoCrashIsDetectedDuringShortFaults checks that crash-after-milliseconds does not replace a master
// whose process keeps running or restarts in time, during host and network faults shorter than
// down-after. The quorum is 1, so a single wrong vote would fail the test. With E2E_USUAL_CRASH_AFTER=1,
// the masters keep the option's default.
func TestNoCrashIsDetectedDuringShortFaults(t *testing.T) {
	tier.LongOnly(t)
	runAlone(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	const masters = 8 // With 10 unresponsive masters, the failover brake would engage.
	l, net, nodes, hosts := newHosts(t, 2)
	masterHost, replicaHost := hosts[0], hosts[1]
	usual := os.Getenv("E2E_USUAL_CRASH_AFTER") != ""
	var groups []*group
	for i := range masters {
		s := l.newGroup(fmt.Sprintf("m%d", i), groupOptions{
			replicas: 1, quorum: 1, downAfter: 10 * time.Second, masterHost: masterHost, replicaHost: replicaHost,
			config:            []string{"appendonly yes"},
			defaultCrashAfter: usual,
		})
		groups = append(groups, s)
	}
	var asked []*redis.Client
	for _, n := range l.Nodes {
		asked = append(asked, l.client(n.Addr(), ""))
	}
	all := func(do func(master *server) error) error {
		var errs []error
		for _, s := range groups {
			errs = append(errs, do(s.Servers[0]))
		}
		return errors.Join(errs...)
	}
	var idle func()
	for _, harm := range []struct {
		name       string
		crashAfter int64
		begin, end func(round int) error
	}{
		{
			"overloaded hosts", 100,
			func(int) (err error) { idle, err = network.Overload(t.Context()); return err },
			func(int) error { idle(); return nil },
		},
		{
			"SIGSTOP", 100,
			func(int) error { return all(func(m *server) error { return m.Freeze() }) },
			func(int) error { return all(func(m *server) error { return m.Thaw() }) },
		},
		{
			"dropped packets", 100,
			func(round int) error {
				if round%2 == 0 {
					return net.Lose(masterHost, 50)
				}
				return net.CutOff(masterHost, append(nodes[:3:3], replicaHost)...)
			},
			func(int) error { return net.Heal() },
		},
		{
			"a firewall rejects the nodes", 100,
			func(round int) error { return net.Refuse(masterHost, round%2 == 0, nodes...) },
			func(int) error { return net.Admit(masterHost) },
		},
		{
			"a node without its network", 100,
			func(round int) error { return net.Plug(nodes[round%3], false) },
			func(round int) error { return net.Plug(nodes[round%3], true) },
		},
		{
			"a restart within crash-after", 3000, // a busy machine may take long to start a process
			func(int) error { return all(func(m *server) error { return m.Restart(t.Context()) }) },
			func(int) error { return nil },
		},
	} {
		if !t.Run(harm.name, func(t *testing.T) {
			l := l.in(t)
			for _, s := range groups {
				s.testLab = l
				if !usual {
					s.setCrashAfter(harm.crashAfter)
				}
			}
			done := 0
			for round := 0; done < rounds(t, 2*masters); round++ {
				l.must(harm.begin(round))
				// Long enough for every node to probe every master.
				l.sleep(1500 * time.Millisecond)
				l.must(harm.end(round))
				over := time.Now()
				for _, s := range groups {
					s.waitSettled(s.Servers[0])
					s.waitPingReplies(asked, over)
				}
				done += masters
			}
			for _, s := range groups {
				s.checkNoFailover()
			}
			t.Logf("%d rounds", done)
		}) {
			return
		}
	}
	t.Run("a crash", func(t *testing.T) {
		s := groups[0]
		s.testLab = l.in(t)
		if !usual {
			s.setCrashAfter(100)
		}
		began := time.Now()
		s.must(s.Servers[0].Kill())
		s.waitNewMaster(s.Servers[0])
		t.Logf("replaced %v after the kill", time.Since(began))
	})
}

// waitPingReplies waits until the master has replied to a PING from every node after since. Without
// this wait, consecutive faults would count as one long outage.
func (s *group) waitPingReplies(nodes []*redis.Client, since time.Time) {
	s.t.Helper()
	s.eventually(s.Name+" responds to every node", waitLimit, func(ctx context.Context) error {
		for _, n := range nodes {
			m := redis.NewMapStringStringCmd(ctx, "SENTINEL", "MASTER", s.Name)
			if err := n.Process(ctx, m); err != nil {
				return err
			}
			ago, err := strconv.ParseInt(m.Val()["last-ok-ping-reply"], 10, 64)
			if err != nil || ago >= time.Since(since).Milliseconds() {
				return fmt.Errorf("%s: the last reply was %d ms ago, %w", n.Options().Addr, ago, err)
			}
		}
		return nil
	})
}
