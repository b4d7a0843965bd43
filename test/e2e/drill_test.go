package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// drillReport is the JSON of a drill.
type drillReport struct {
	Passed bool
	Stages []struct {
		Name, Happened string
		Operations     []string
		Clients        []struct {
			Via           string
			LongestWaitMs int64 `json:"longest_wait_ms"`
			Acknowledged  int
			Lost          *int
		}
	}
}

// report parses the output of a drill. It fails the test if a client wrote nothing or lost a write.
func (r *runningCommand) report() (report drillReport) {
	r.t.Helper()
	if err := json.Unmarshal(r.stdout.Bytes(), &report); err != nil || len(report.Stages) == 0 {
		r.t.Fatalf("got %v; want a report in\n%s", err, &r.stdout)
	}
	for _, s := range report.Stages {
		for _, c := range s.Clients {
			if c.Acknowledged == 0 || c.Lost == nil || *c.Lost > 0 {
				r.t.Errorf("%s, by %s: want writes, and none lost:\n%s", s.Name, c.Via, &r.stdout)
			}
		}
	}
	return report
}

// withProxy opens a proxy for a group on one node.
func (s *group) withProxy(n *node, master *server) *proxyClient {
	s.t.Helper()
	f := s.newProxyClient()
	f.Client = s.client(f.at, s.Password)
	s.reloadWith(n, "proxy "+s.Name+" "+f.port())
	f.waitRoutesTo(master)
	return f
}

// waitHealthy waits until the group is settled and no node reports a problem, which a drill
// requires.
func (s *group) waitHealthy(master *server) {
	s.t.Helper()
	s.waitSettled(master)
	s.eventually("no node reports a problem", waitLimit, func(ctx context.Context) error {
		for _, n := range s.Nodes {
			status, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
			if v := status.GetVerdict(); err != nil || v.GetProblems() > 0 || !status.GetHealthy() {
				return fmt.Errorf("%v, %w", v, err)
			}
		}
		return nil
	})
}

// TestDrillSwitchesOverAndBackWithoutLosingWrites runs a switchover and back as a Redis user that may
// only do the writes of a drill. A failed precondition, wrong credentials or a proxy that routes
// elsewhere must change nothing.
func TestDrillSwitchesOverAndBackWithoutLosingWrites(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{
		password: "secret", downAfter: 5 * time.Second,
		config: []string{"user drill on >its-own ~sentineld:drill:* +sadd +expire +smembers +del +info"},
	})
	master := s.Servers[0]
	front := s.withProxy(l.Nodes[2], master)
	file := filepath.Join(t.TempDir(), "password")
	l.must(os.WriteFile(file, []byte("its-own\n"), 0o600))
	drill := func(more ...string) *runningCommand {
		return l.start(
			append([]string{"drill", "m", "--redis-user", "drill", "--redis-password-file", file}, more...)...,
		)
	}
	s.waitHealthy(master)
	l.start("drill", "m").expectExit(7, "REDISCLI_AUTH")
	other := l.emptyGroup("other")
	drill("--proxy", other.add(redisOptions("other", "", "user drill on >its-own ~* +@all")).At).expectExit(4,
		"is missing")
	drill("--sentinel", "", "--proxy", "").expectExit(2, "no node has a Sentinel port")
	drill("--crash", "true", "--yes").expectExit(4, "nothing was changed",
		"Every replica of m that could take over is also on")
	drill("--crash", "true $PORT").expectExit(2, "unable to write for about", "--yes")
	drill("--crash", "true $PORT", "--yes").expectExit(4, "nothing was changed", "client|pause")
	l.start("pause", "m").expectExit(0)
	drill().expectExit(4, "drill refused", "paused")
	l.start("resume", "m").expectExit(0)
	s.checkNoFailover()

	s.waitHealthy(master)
	report := drill("-o", "json").expectExit(0).report()
	if c := report.Stages[0].Clients; !report.Passed || len(report.Stages) != 2 || len(c) != 2 ||
		c[0].Via != "sentinel" || c[1].Via != "proxy "+front.at {
		t.Errorf("got %+v; want two stages, each by Sentinel and by the proxy", report)
	}
	s.waitHealthy(master)
	s.checkSwitchCount(2)
	if history := l.start("history").expectExit(0).stdout.String(); strings.Count(history, "planned (drill)") != 2 {
		t.Errorf("want two failovers marked as a drill in\n%s", history)
	}
	t.Logf("\n%s", &drill().expectExit(0, "LONGEST WAIT", "passed: no acknowledged write was lost").stdout)
	if keys, err := master.Client.Keys(t.Context(), "sentineld:*").Result(); err != nil || len(keys) > 0 {
		t.Errorf("got %v, %v; want no key left", keys, err)
	}
}

// TestCrashDrillLosesNoWriteAndReportsOutage checks that a crash drill loses no acknowledged write,
// leaves no client pause behind, and reports the outage that a separate application sees. In every
// fourth round, starting with the second, the leader dies with the master. E2E_ROUNDS sets the number of
// rounds.
func TestCrashDrillLosesNoWriteAndReportsOutage(t *testing.T) {
	tier.LongOnly(t)
	runAlone(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{downAfter: 30 * time.Second})
	l.start("set", "m", "crash-after-milliseconds=2000").expectExit(0)
	master := s.Servers[0]
	for round := range rounds(t, 2) {
		s.waitHealthy(master)
		victims := []string{fmt.Sprint(master.PID())}
		leader, follower := l.leader(), l.follower()
		if round%4 == 1 {
			victims = append(victims, fmt.Sprint(leader.PID()))
		}
		front := s.withProxy(follower, master)
		a := s.newApp(l.GRPCAddrs()...)
		// The command must mention $PORT, because the replicas are on the same host.
		kill := "true $PORT; kill -KILL " + strings.Join(victims, " ")
		r := l.start("drill", "m", "--crash", kill, "--proxy", front.at, "--yes", "-o", "json").expectExit(0)
		report := r.report()
		a.waitProgress()
		outage, successor := a.stopAndMeasureOutage(), s.waitNewMaster(master)
		a.checkNoLoss(successor)
		a.Stop()
		for _, c := range report.Stages[0].Clients {
			t.Logf("round %d, %d killed: %s waited %d ms, the application %d ms", round+1, len(victims), c.Via,
				c.LongestWaitMs, outage.Milliseconds())
			// One client may resume up to one timeout later than another.
			if waited := time.Duration(c.LongestWaitMs) * time.Millisecond; waited < 2*time.Second ||
				(waited-outage).Abs() > 1500*time.Millisecond {
				t.Errorf("%s: got %v; want the application's outage of %v", c.Via, waited, outage)
			}
		}
		if f := s.failovers()[0]; !f.GetDrill() || f.GetKind() != sentinelv1.FailoverKind_FAILOVER_KIND_AUTOMATIC ||
			f.GetOperationId() != report.Stages[0].Operations[0] {
			t.Errorf("got %v; want the automatic failover of the report, marked as a drill", f)
		}
		if len(victims) > 1 {
			l.must(leader.Restart(t.Context()))
			l.waitFormed()
		}
		l.must(master.Restart(t.Context()))
		master = successor
	}
	s.waitSettled(master)
	for _, v := range s.Servers { // A paused replica would not apply the write.
		l.must(master.Client.Set(t.Context(), "last", v.At, 0).Err())
		l.eventually(v.Name()+" is not paused", time.Second, func(ctx context.Context) error {
			if got := v.Client.Get(ctx, "last").Val(); got != v.At {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
	}
}

// TestCrashDrillFailsIfCommandCausesNoFailover covers crash commands that cause no failover: the command
// fails, the process survives, or a service manager restarts Redis immediately, which would load an old
// RDB file. The drill must report each case correctly, and writes must continue without loss.
func TestCrashDrillFailsIfCommandCausesNoFailover(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{downAfter: 30 * time.Second, config: []string{"save 3600 1000000"}})
	l.start("set", "m", "crash-after-milliseconds=10000").expectExit(0)
	master := s.Servers[0]
	a := s.newApp(l.GRPCAddrs()...)
	for _, tt := range []struct{ command, limit, says string }{
		{"true $PORT; exit 3", "20s", "failed: exit status 3"},
		{"true $PORT", "3s", "was still running 3s after the command"},
		{l.serviceManager("$PORT", func(string) error {
			return master.Restart(t.Context())
		}), "20s", "the service manager restarted Redis first"},
	} {
		s.waitHealthy(master)
		report := l.start("drill", "m", "--crash", tt.command, "--max-wait", tt.limit, "--yes", "-o",
			"json").expectExit(5, tt.says, "saved an RDB file").report()
		if waited := report.Stages[0].Clients[0].LongestWaitMs; report.Passed || tt.limit == "3s" && waited > 7000 ||
			waited > 20000 {
			t.Errorf("%s: got %+v; want a failed drill that lifts the client pause before it expires",
				tt.command, report)
		}
		l.must(master.Client.Set(t.Context(), "key", "value", 0).Err())
	}
	a.waitProgress()
	a.stopAndMeasureOutage()
	a.checkNoLoss(master)
	s.checkNoFailover()

	l.newGroup("beside", groupOptions{downAfter: 30 * time.Second})
	s.waitHealthy(master)
	l.start("drill", "m", "--crash", "true", "--yes").expectExit(4, "The master of beside is on the same host")
}
