package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestStatusOfAnIncidentFitsOneScreen checks that status and explain show one incident within 24 lines of 80
// columns. Each incident has its own cluster, because status shows all masters.
func TestStatusOfAnIncidentFitsOneScreen(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	for name, incident := range map[string]func(*testLab){
		"dead master":            func(l *testLab) { screenOfDeadMaster(l, 1, (*server).Kill) },
		"hung master":            func(l *testLab) { screenOfDeadMaster(l, 2, (*server).Freeze) },
		"paused":                 screenOfPausedMaster,
		"dead node":              screenOfDeadNode,
		"held with two replicas": func(l *testLab) { screenOfHeldGroup(l, 2) },
		"held, three replicas":   func(l *testLab) { screenOfHeldGroup(l, 3) },
		"backup of a replica":    func(l *testLab) { screenOfBackup(l, 1, (*server).Kill) },
		"backup and hung master": func(l *testLab) { screenOfBackup(l, 2, (*server).Freeze) },
	} {
		t.Run(name, func(t *testing.T) { incident(newLab(t)) })
	}
}

// screenOfDeadMaster checks the output for a master that is down and cannot be replaced. An
// outdated RDB file gives the longest advice about persistence. A timeout adds a warning to it.
func screenOfDeadMaster(l *testLab, replicas int, fail func(*server) error) {
	s := l.newServers("orders", groupOptions{replicas: replicas, config: []string{"replica-priority 0", "save 3600 1"}})
	ctx, master := l.t.Context(), s.Servers[0]
	s.save(master)
	s.monitor(l.Nodes[0], groupOptions{})
	s.waitSettled(master)
	l.must(master.Client.Set(ctx, "newer", "x", 0).Err())
	l.eventually("the replica has the write", waitLimit, func(ctx context.Context) error {
		return s.Servers[1].Client.Get(ctx, "newer").Err()
	})
	l.must(fail(master))
	s.waitFinding("master_down", "only if it saved its data on shutdown", "replica-priority")
	s.waitFinding("no_promotable")
	s.statusFits("only if it saved its data on shutdown", "CONFIG SET replica-priority 100")
	for _, command := range []string{"status", "explain orders", "doctor orders"} {
		out := unwrapped(s.onTerminal(command))
		if strings.Count(out, "replica-priority is 0") != replicas || strings.Contains(out, "sentinelctl "+command) {
			l.t.Fatalf("%s: want the reason once per replica, and no recommendation of the same command", command)
		}
	}
}

// screenOfBackup is like [screenOfDeadMaster], but the first replica has another replication
// history, so the advice begins with a backup.
func screenOfBackup(l *testLab, replicas int, fail func(*server) error) {
	s := l.newDivergedGroup("orders", replicas)
	l.must(fail(s.Servers[0]))
	s.waitFinding("master_down", "back up "+s.Servers[1].At+" first")
	s.waitFinding("no_promotable")
	s.statusFits("BGSAVE", "only if it saved its data on shutdown")
}

func screenOfPausedMaster(l *testLab) {
	s := l.newGroup("orders", groupOptions{replicas: 2})
	s.sentinelctl("pause", s.Name, "--reason", "replacing disks")
	l.must(s.Servers[0].Kill())
	s.waitFinding("master_down", "resume automatic failover")
	s.statusFits("replacing disks", "sentinelctl resume orders")
	if strings.Count(unwrapped(s.onTerminal("explain orders")), "replacing disks") != 1 {
		l.t.Fatal("explain: want the reason once")
	}
}

func screenOfDeadNode(l *testLab) {
	s := l.newGroup("orders", groupOptions{replicas: 1, quorum: 3, downAfter: steady.downAfter})
	l.must(l.follower().Kill())
	s.waitFinding("quorum_unheard")
	s.waitFinding("node_silent")
	s.statusFits("systemctl start sentineld", "sentinelctl set orders quorum=2")
}

// screenOfHeldGroup returns the group, which is still held. [waitOfHeldGroup] runs it with one replica.
func screenOfHeldGroup(l *testLab, replicas int) *group {
	s := l.newServers("orders", groupOptions{replicas: replicas, config: []string{"replica-priority 0"}})
	ctx, master, replica := l.t.Context(), s.Servers[0], s.Servers[1]
	s.fill(master)
	s.monitor(l.Nodes[0], steady)
	s.waitSettled(master)
	s.setOption("quarantine", &sentinelv1.MasterOptions{Quarantine: new(false)})
	for _, v := range s.Servers[1:] {
		l.eventually(v.Name()+" has the keys", waitLimit, func(ctx context.Context) error {
			return checkFilled(ctx, v)
		})
	}
	l.must(master.Kill())
	for _, v := range s.Servers[1:] {
		l.must(v.Client.Do(ctx, "REPLICAOF", "127.0.0.1", "0").Err())
	}
	l.must(master.Start(ctx))
	adopt := "sentinelctl resume orders --adopt " + replica.At
	s.waitFinding("held", "When BGSAVE has finished", adopt)
	if out := s.statusFits("Any data that is not on that instance is lost"); !strings.Contains(out, adopt) {
		l.t.Fatalf("want %q on one line", adopt)
	}
	return s
}

// statusFits checks that status and explain print at most 24 lines, and that status prints the
// phrases. It returns the output of status.
func (s *group) statusFits(phrases ...string) string {
	s.t.Helper()
	if n := strings.Count(s.onTerminal("explain "+s.Name), "\n"); n > 24 {
		s.t.Fatalf("explain prints %d lines, want at most 24", n)
	}
	out := s.onTerminal("status")
	if n := strings.Count(out, "\n"); n > 24 {
		s.t.Fatalf("status prints %d lines, want at most 24", n)
	}
	for _, phrase := range append(phrases, " healthy no ", " leader ") {
		if !strings.Contains(unwrapped(out), phrase) {
			s.t.Fatalf("status does not print %q", phrase)
		}
	}
	return out
}

// erasedText matches the progress of a slow command, which a terminal no longer shows at the end.
var erasedText = regexp.MustCompile(`(?m)^.*\r\x1b\[K`)

// onTerminal runs a sentinelctl command on a terminal with 80 columns, and checks that every line
// fits.
func (s *group) onTerminal(command string) string {
	s.t.Helper()
	out := s.terminalOutput(command)
	for line := range strings.SplitSeq(out, "\n") {
		if len(line) > 80 {
			s.t.Fatalf("%s: line has %d columns: %s", command, len(line), line)
		}
	}
	return out
}

// terminalOutput is like [group.onTerminal], but allows long lines, such as commands with a path.
func (s *group) terminalOutput(command string) string {
	s.t.Helper()
	endpoint := s.Cluster.Running()[0].GRPCAddr()
	shell := "stty cols 80 rows 24; exec " + paths.ctl + " --endpoints " + endpoint + " " + command
	_, out, _ := execute(s.t, "script", "-qec", shell, os.DevNull)
	out = strings.ReplaceAll(erasedText.ReplaceAllString(out, ""), "\r", "")
	s.t.Logf("$ sentinelctl %s\n%s", command, out)
	return out
}

// unwrapped joins the lines of wrapped text.
func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

// waitFirstScreen waits until the first 24 lines that a command prints on a terminal have the phrases.
func (s *group) waitFirstScreen(command string, phrases ...string) {
	s.t.Helper()
	s.eventually("the first screen of "+command, waitLimit, func(context.Context) error {
		lines := strings.Split(s.terminalOutput(command), "\n")
		screen := unwrapped(strings.Join(lines[:min(len(lines), 24)], "\n"))
		for _, phrase := range phrases {
			if !strings.Contains(screen, phrase) {
				return fmt.Errorf("%q is missing", phrase)
			}
		}
		return nil
	})
}

// waitDoctorOmits waits until doctor finds no problem, and no warning with the code.
func (s *group) waitDoctorOmits(code string) {
	s.t.Helper()
	s.eventually("doctor omits "+code, waitLimit, func(context.Context) error {
		if out := s.sentinelctl("doctor", "-o", "json"); strings.Contains(out, code) {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	})
}
