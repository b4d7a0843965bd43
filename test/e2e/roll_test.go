package e2e

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// serviceManager simulates a service manager. It returns a shell command that expands variables and
// passes the result to do. The command fails if do returns an error.
func (l *testLab) serviceManager(variables string, do func(expanded string) error) (command string) {
	l.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	var work sync.WaitGroup
	l.t.Cleanup(func() {
		_ = listener.Close()
		work.Wait()
	})
	work.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			work.Go(func() {
				defer conn.Close()
				expanded, _ := bufio.NewReader(conn).ReadString('\n')
				if err := do(strings.TrimSpace(expanded)); err != nil {
					fmt.Fprintln(conn, strings.ReplaceAll(err.Error(), "\n", " "))
				}
			})
		}
	})
	return fmt.Sprintf(`bash -c 'exec 3<>/dev/tcp/%s; echo "%s" >&3; ! grep . <&3'`,
		strings.Replace(listener.Addr().String(), ":", "/", 1), variables)
}

// runningCommand is a sentinelctl process that may run for minutes.
type runningCommand struct {
	*exec.Cmd
	t              *testing.T
	stdout, stderr bytes.Buffer
}

func (l *testLab) start(args ...string) *runningCommand {
	l.t.Helper()
	endpoints := l.GRPCAddrs()
	return l.startProgram(paths.ctl,
		append([]string{"--endpoints", strings.Join(endpoints, ","), "--timeout", "20s"}, args...)...)
}

func (l *testLab) startProgram(path string, args ...string) *runningCommand {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), 4*waitLimit)
	l.t.Cleanup(cancel)
	r := &runningCommand{Cmd: exec.CommandContext(ctx, path, args...), t: l.t}
	r.Stdout, r.Stderr, r.WaitDelay = &r.stdout, &r.stderr, time.Second
	r.Env = append(os.Environ(), "PATH="+filepath.Dir(paths.ctl)+":"+os.Getenv("PATH"))
	l.must(r.Start())
	return r
}

// expectExit waits for the command to exit, and checks its status and that its output contains the
// words.
func (r *runningCommand) expectExit(status int, words ...string) *runningCommand {
	r.t.Helper()
	_ = r.Wait() // The exit status is checked below.
	printed := r.stdout.String() + r.stderr.String()
	if r.ProcessState.ExitCode() != status ||
		slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(printed, w) }) {
		r.t.Fatalf("%v: got exit %d; want %d and %q in\n%s", r.Args[1:], r.ProcessState.ExitCode(), status,
			words, printed)
	}
	return r
}

// resumeRoll runs the last "resume with" command that a roll printed, verbatim.
func (l *testLab) resumeRoll(r *runningCommand) *runningCommand {
	l.t.Helper()
	lines := strings.Split(r.stderr.String(), "resume with: ")
	command, _, _ := strings.Cut(lines[len(lines)-1], "\n")
	return l.startProgram("sh", "-c", "exec "+command)
}

// waitUptime waits until the servers have run for 4 s, so that a roll that starts now cannot
// mistake them for already restarted.
func (s *group) waitUptime() {
	s.t.Helper()
	for _, v := range s.Servers {
		s.eventually(v.Name()+" has run for some seconds", waitLimit, func(ctx context.Context) error {
			info, err := v.Client.InfoMap(ctx, "server").Result()
			if up := info["Server"]["uptime_in_seconds"]; err == nil && len(up) == 1 && up < "4" {
				return fmt.Errorf("%s s", up)
			}
			return err
		})
	}
}

// checkCleanRoll fails the test if an instance is still in maintenance mode, or if any failover was
// not a successful switchover.
func (s *group) checkCleanRoll() {
	s.t.Helper()
	r, err := s.leader().Masters.GetMaster(s.t.Context(), &sentinelv1.GetMasterRequest{Name: s.Name})
	s.must(err)
	for _, in := range r.GetMaster().GetInstances() {
		if in.GetMaintenance() != nil {
			s.t.Errorf("%s is still in maintenance", client.HostPort(in.GetAddress()))
		}
	}
	for _, f := range s.failovers() {
		if f.GetKind() != sentinelv1.FailoverKind_FAILOVER_KIND_PLANNED || !f.GetSwitched() {
			s.t.Errorf("%s: got %v; want only switchovers", s.Name, f)
		}
	}
}

// TestRollRestartsHostsUnderWrites restarts three hosts, each with a master and two replicas, with one command per
// host while clients write. If E2E_NEWER is the path of a newer server, the instances are upgraded
// to it. "make test-servers" provides one.
func TestRollRestartsHostsUnderWrites(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	hosts, newer := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, os.Getenv("E2E_NEWER")
	var groups []*group
	var apps []*goredisApp
	for i := range hosts {
		s := l.emptyGroup(fmt.Sprint("m", i))
		master := s.add(launcher.RedisOptions{Name: s.Name + "-0", Host: hosts[i]})
		for k := 1; k < 3; k++ {
			s.add(launcher.RedisOptions{Name: fmt.Sprint(s.Name, "-", k), Host: hosts[(i+k)%3], ReplicaOf: master.At})
		}
		s.monitor(l.Nodes[0], groupOptions{downAfter: 5 * time.Second})
		groups = append(groups, s)
	}
	for _, s := range groups {
		apps = append(apps, s.newApp(l.GRPCAddrs()...))
		s.waitSettled(s.Servers[0])
	}
	var mu sync.Mutex
	var restarted []string
	command := l.serviceManager("$HOST", func(host string) error {
		mu.Lock()
		defer mu.Unlock()
		restarted = append(restarted, host)
		var errs []error
		for _, s := range groups {
			for _, v := range s.Servers {
				role, err := v.Role(t.Context())
				at, _, _ := strings.Cut(v.At, ":")
				switch {
				case err != nil || role == "master" &&
					(at == host || len(restarted) < 3 && slices.Contains(restarted, at)):
					errs = append(errs,
						fmt.Errorf("%s has the role %q, %w, when %v are restarted", v.Name(), role, err, restarted))
				case at == host:
					if newer != "" {
						v.SetProgram(newer)
					}
					errs = append(errs, v.Stop(), v.Start(t.Context()))
				}
			}
		}
		return errors.Join(errs...)
	})
	l.start("roll", "--all", "--exec", command, "--dry-run").expectExit(0, "switch over from "+groups[0].Servers[0].At,
		"restart "+groups[2].Servers[2].At)
	if len(restarted) > 0 || len(groups[0].failovers()) > 0 {
		t.Fatal("the dry run restarted a host or moved a master")
	}
	r := l.start("roll", "--all", "--exec", command, "--return").expectExit(0)
	t.Logf("\n%s%s", &r.stdout, &r.stderr)
	if slices.Sort(restarted); !slices.Equal(restarted, hosts) {
		t.Errorf("the command ran for %v; want %v", restarted, hosts)
	}
	for i, s := range groups {
		l.must(s.Replicating(t.Context(), s.Servers[0]))
		s.checkCleanRoll()
		t.Logf("%s: %d switchovers, longest pause %v, %d writes", s.Name, len(s.failovers()),
			apps[i].stopAndMeasureOutage(), apps[i].Count())
		apps[i].checkNoLoss(s.Servers[0])
		apps[i].checkNoFailures()
	}
	if newer == "" {
		return
	}
	older, err := launcher.FindRedis(t.TempDir())
	l.must(err)
	s := groups[0]
	command = l.serviceManager("$HOST:$PORT", func(string) error {
		s.Servers[1].SetProgram(older)
		return errors.Join(s.Servers[1].Stop(), os.Remove(filepath.Join(s.Servers[1].Dir(), "dump.rdb")),
			os.WriteFile(filepath.Join(s.Servers[1].Dir(), "redis.conf"),
				fmt.Appendf(nil, "bind %s\nport %d\n", hosts[1], s.Servers[1].Port()), 0o600),
			s.Servers[1].Start(t.Context()))
	})
	l.start("roll", s.Name, "--exec", command).expectExit(5, "too old for a full resync from its master")
}

// restartCommand returns a command for roll --exec that restarts one replica, and a function that
// returns the number of restarts of each server. The command calls before first, and fails if
// before returns an error.
func (s *group) restartCommand(before func(v *server) error) (command string, counts func() []int) {
	var mu sync.Mutex
	n := make([]int, len(s.Servers))
	command = s.serviceManager("$HOST:$PORT", func(at string) error {
		i := slices.IndexFunc(s.Servers, func(v *server) bool { return v.At == at })
		v := s.Servers[i]
		if role, err := v.Role(s.t.Context()); role == "master" || err != nil {
			return fmt.Errorf("%s has the role %q, %w", v.Name(), role, err)
		}
		if err := before(v); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		n[i]++
		return errors.Join(v.Stop(), v.Start(s.t.Context()))
	})
	return command, func() []int {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(n)
	}
}

// TestKilledRollCanBeResumed kills roll between the switchover and the restart of the old master. The printed
// command must finish the roll and switch back to the original master.
func TestKilledRollCanBeResumed(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("it's", groupOptions{downAfter: 5 * time.Second})
	a := s.newApp(l.GRPCAddrs()...)
	s.waitUptime()
	first := make(chan *runningCommand, 1)
	command, counts := s.restartCommand(func(v *server) error {
		if v != s.Servers[0] {
			return nil
		}
		select {
		case r := <-first:
			return errors.Join(r.Process.Kill(), errors.New("killed"))
		default:
			return nil
		}
	})
	r := l.start("roll", s.Name, "--exec", command, "--return")
	first <- r
	r.expectExit(-1)
	if in, err := s.instance(t.Context(), l.leader(), s.Servers[0]); err != nil ||
		in.GetMaintenance().GetUntil() == nil {
		t.Errorf("got %v, %v; want a maintenance that expires automatically", in, err)
	}
	l.start("roll", s.Name, "--exec", command).expectExit(4, "is in maintenance mode (sentinelctl roll --since")
	l.resumeRoll(r).expectExit(0, s.Servers[1].At+" was already restarted")
	if got := counts(); !slices.Equal(got, []int{1, 1, 1}) {
		t.Errorf("got %v restarts; want one of each", got)
	}
	l.must(s.Replicating(t.Context(), s.Servers[0]))
	s.checkCleanRoll()
	a.stopAndMeasureOutage()
	a.checkNoLoss(s.Servers[0])
	a.checkNoFailures()
}

// TestRollWithHostDrain restarts a host that drains itself at shutdown, as the systemd units do.
func TestRollWithHostDrain(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.emptyGroup("m")
	master := s.add(launcher.RedisOptions{Name: "m-0"})
	s.add(launcher.RedisOptions{Name: "m-1", ReplicaOf: master.At})
	s.add(launcher.RedisOptions{Name: "m-2", Host: "127.0.0.2", ReplicaOf: master.At})
	s.monitor(l.Nodes[0], groupOptions{downAfter: 5 * time.Second})
	s.waitSettled(s.Servers[0])
	command := l.serviceManager("$HOST", func(host string) error {
		return errors.Join(
			l.tryCtl("host", "drain", host, "--for", "1h", "--reason", "host shutdown"),
			s.Servers[2].Stop(), s.Servers[2].Start(t.Context()),
			l.tryCtl("host", "undrain", host, "--reason", "host shutdown", "--wait"),
		)
	})
	l.start("roll", "--host", "127.0.0.2", "--exec", command).expectExit(0)
	s.checkCleanRoll()
}

// tryCtl runs sentinelctl and returns its failure, so it can be called from any goroutine.
func (l *testLab) tryCtl(args ...string) error {
	args = append([]string{"--endpoints", strings.Join(l.GRPCAddrs(), ","), "--timeout", "20s"}, args...)
	if out, err := exec.CommandContext(l.t.Context(), paths.ctl, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// TestRollKeepsOtherMaintenance checks that roll does not end a maintenance that an operator starts
// during a step, and that it can be resumed only if the instance has restarted.
func TestRollKeepsOtherMaintenance(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{replicas: 3, downAfter: 5 * time.Second})
	s.waitUptime()
	var runs atomic.Int32
	command, counts := s.restartCommand(func(v *server) error {
		switch runs.Add(1) {
		case 1:
			return errors.Join(l.tryCtl("maintenance", "start", v.At, "--reason", "new disk"),
				errors.New("not restarted"))
		case 2:
			return l.tryCtl("maintenance", "start", v.At, "--reason", "bad memory")
		}
		return nil
	})
	r := l.start("roll", "m", "--exec", command).expectExit(1, "resume with")
	refused := l.resumeRoll(r).expectExit(4, "is in maintenance mode (new disk)", "may undo another operator's change")
	_, end, _ := strings.Cut(refused.stderr.String(), "run: sentinelctl ")
	l.start(strings.Fields(end)...).expectExit(0)

	l.resumeRoll(r).expectExit(5, `for another reason ("bad memory")`, "resume with")
	broken := s.Servers[slices.Index(counts(), 1)]
	if got := s.failovers(); len(got) > 0 {
		t.Errorf("got %v; want no switchover", got)
	}
	l.resumeRoll(r).expectExit(0, broken.At+" was already restarted")
	if got := counts(); !slices.Equal(got, []int{1, 1, 1, 1}) {
		t.Errorf("got %v restarts; want one of each", got)
	}
	if in, err := s.instance(t.Context(), l.leader(), broken); err != nil ||
		in.GetMaintenance().GetReason() != "bad memory" {
		t.Errorf("got %v, %v; want the maintenance for bad memory", in, err)
	}
}

// TestRollStopsOnFailureAndCanBeResumed checks that roll stops if the command fails or does nothing, or
// if a replica does not come back, and that it can be resumed after the fix.
func TestRollStopsOnFailureAndCanBeResumed(t *testing.T) {
	tier.LongOnly(t)
	l := newLab(t)
	s := l.newGroup("m", groupOptions{downAfter: 5 * time.Second})
	a := s.newApp(l.GRPCAddrs()...)
	s.waitUptime()
	l.start("roll", "m", "--exec", "exit 3 # $PORT").expectExit(1, "failed: exit status 3", "resume with")
	l.start("roll", "m", "--exec", "true # $PORT", "--max-wait", "3s").expectExit(5, "is still the same process")
	l.start("roll", "m", "--exec", "true").expectExit(4, "no replica of m can take over")
	l.start("roll", "n", "--exec", "true").expectExit(4, "no master named")
	l.start("roll", "--host", "127.0.0.9", "--exec", "true").expectExit(4, "has an instance on 127.0.0.9")
	s.checkCleanRoll()

	broken := s.Servers[2]
	var once sync.Once
	command := l.serviceManager("$HOST:$PORT", func(at string) (err error) {
		v := s.Servers[slices.IndexFunc(s.Servers, func(v *server) bool { return v.At == at })]
		start := true
		if v == broken {
			once.Do(func() { start = false })
		}
		if err = v.Stop(); start {
			err = errors.Join(err, v.Start(t.Context()))
		}
		return err
	})
	r := l.start("roll", "m", "--exec", command, "--max-wait", "10s").expectExit(5, broken.At+" of m has not come back")
	s.checkCleanRoll()
	s.checkNoFailover()
	l.resumeRoll(r).expectExit(4, broken.At+" of m does not respond")
	l.must(broken.Start(t.Context()))
	s.waitSettled(s.Servers[0])
	l.resumeRoll(r).expectExit(0)
	master := s.waitNewMaster(s.Servers[0])
	l.must(s.Replicating(t.Context(), master))
	s.checkCleanRoll()
	a.stopAndMeasureOutage()
	a.checkNoLoss(master)
}

// TestRollOfMasterWithOneReplicaRequiresForce checks that rolling a master with a single replica
// requires --force. It rolls two masters in parallel, one of them with a fence.
func TestRollOfMasterWithOneReplicaRequiresForce(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	groups := []*group{
		l.newGroup("m", groupOptions{replicas: 1, downAfter: 5 * time.Second}),
		l.newGroup("n", groupOptions{replicas: 1, downAfter: 5 * time.Second}),
	}
	l.start("set", "n", "fence=on").expectExit(0)
	a := groups[1].newApp(l.GRPCAddrs()...)
	both := l.emptyGroup("both")
	both.Servers = slices.Concat(groups[0].Servers, groups[1].Servers)
	meet := make(chan struct{})
	command, counts := both.restartCommand(func(*server) error {
		select {
		case meet <- struct{}{}:
		case <-meet:
		case <-time.After(waitLimit):
			return errors.New("no other command runs in parallel")
		}
		return nil
	})
	l.start("roll", "m", "n", "--exec", command, "--parallel", "2").expectExit(4,
		"no replica can take over during this step", "--force")
	l.start("roll", "m", "n", "--exec", command, "--parallel", "2", "--force").expectExit(0)
	if got := counts(); !slices.Equal(got, []int{1, 1, 1, 1}) {
		t.Errorf("got %v restarts; want one of each", got)
	}
	for _, s := range groups {
		l.must(s.Replicating(t.Context(), s.Servers[1]))
		s.checkCleanRoll()
	}
	a.stopAndMeasureOutage()
	a.checkNoLoss(groups[1].Servers[1])
	a.checkNoFailures()
}
