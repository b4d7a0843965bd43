package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestInstancesShowsCurrentReadings lists a master with too many keys for the routine probes to read its memory,
// and then replicas that are dead or in maintenance mode, with and without a leader.
func TestInstancesShowsCurrentReadings(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	o := groupOptions{replicaHost: "127.0.0.2", config: []string{"maxmemory 64mb"}, downAfter: 2 * time.Second}
	s := l.newServers("m", o)
	master, dead, kept := s.Servers[0], s.Servers[1], s.Servers[2]
	s.must(master.Client.Eval(t.Context(), "for i = 1, 2000 do redis.call('set', i, i) end return 1", nil).Err())
	s.monitor(l.Nodes[0], o)
	s.waitSettled(master)
	shows := func(rows []string, args ...string) {
		t.Helper()
		want := regexp.MustCompile(`^MASTER .*\n` + strings.Join(rows, `\n`) + `\n$`)
		s.eventually(fmt.Sprint("instances ", args), waitLimit, func(context.Context) error {
			_, out, errs := execute(t, paths.ctl,
				append([]string{"--endpoints", l.Nodes[0].GRPCAddr(), "instances"}, args...)...)
			if !want.MatchString(regexp.MustCompile(` +`).ReplaceAllString(out, " ")) {
				return fmt.Errorf("got\n%s%swant %s", out, errs, want)
			}
			return nil
		})
	}
	const load = ` 2001 [0-9.]+[KM]/64M [1-9][0-9]* (Redis|Valkey) [0-9.]+`
	replica := `m 127.0.0.2:[0-9]+ replica ok [0-9]+ B` + load
	shows([]string{"m " + master.Addr() + " master ok -" + load, replica, replica})

	s.must(master.Client.ConfigSet(t.Context(), "maxmemory", "1gb").Err())
	shows([]string{`m .* master ok - 2001 [0-9.]+[KM]/1G .*`}, "m", "--host", "localhost")

	s.start("maintenance", "start", dead.Addr()).expectExit(exit.OK)
	s.must(dead.Kill())
	rows := []string{"m " + dead.Addr() + ` replica sdown,maintenance \? \? \? \? \?`, replica}
	if kept.Addr() < dead.Addr() {
		rows[0], rows[1] = rows[1], rows[0]
	}
	shows(rows, "--host", "127.0.0.2")
	s.start("masters").expectExit(exit.OK, "1/2 available")
	s.start("replicas", "m").expectExit(exit.OK, dead.Addr()+"  sdown ")
	s.start("instances", "--host", "127.0.0.3").expectExit(exit.Refused, `no monitored master has an instance on`)

	s.must(launcher.KillAll(l.Nodes[1].Process, l.Nodes[2].Process))
	shows(rows, "--host", "127.0.0.2")
}
