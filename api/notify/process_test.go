package notify

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// started is a Scripts that runs real scripts for a fake node.
type started struct {
	*Scripts
	node    *testNode
	notices *notices
	log     *logBuffer
	stop    func()
}

func startReal(t *testing.T, permit func(master, path string) (string, error)) *started {
	t.Helper()
	s := &started{node: newTestNode(t, "c1"), notices: &notices{}, log: &logBuffer{}}
	dir := t.TempDir()
	// Set the position now, so that it precedes all events of the test.
	if err := (positionStore{dir}).save(endPosition(s.node.State())); err != nil {
		t.Fatal(err)
	}
	var err error
	s.Scripts, err = NewScripts(ScriptOptions{
		Node: s.node, Dir: dir, Permit: permit, Publish: s.notices.publish, Log: s.log.logger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	s.SetScriptRetryDelay(time.Millisecond)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	s.stop = func() {
		cancel()
		if err, ran := <-done; ran && err != nil {
			t.Error(err)
		}
		close(done)
		s.stop = func() {}
	}
	t.Cleanup(func() { s.stop() })
	return s
}

func anyPath(_, path string) (string, error) { return path, nil }

// A script gets Redis Sentinel's arguments: the event and its message, or the arguments of a
// client-reconfig-script.
func TestScriptsReceiveRedisSentinelArguments(t *testing.T) {
	dir := t.TempDir()
	out := filepath.Join(dir, "out")
	// Write each line at once, because the scripts of several events run concurrently.
	notify := writeScript(t, dir, "notify", `printf '%s\n' "$0 $#: $*" >> `+out)
	reconfig := writeScript(t, dir, "reconfig", `printf '%s\n' "$0 $#: $*" >> `+out)
	s := startReal(t, anyPath)
	s.node.monitorWithReplica("m", 1, "notification-script "+notify, "client-reconfig-script "+reconfig)
	want := []string{notify + " 2: +monitor master m 10.0.0.1 1 quorum 1"}
	expect := func(more ...string) {
		t.Helper()
		want = append(want, more...)
		slices.Sort(want)
		var got []string
		poll.True(t, "the scripts", func() bool {
			running, _ := s.Counts()
			got = strings.FieldsFunc(readFile(out), func(r rune) bool { return r == '\n' })
			return running == 0 && len(got) >= len(want)
		})
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	expect()
	s.node.switchTo(self, "m", 2)
	expect(
		notify+" 2: +adopt-master slave 10.0.0.1:2 10.0.0.1 2 @ m 10.0.0.1 1",
		notify+" 2: +new-epoch 1",
		notify+" 2: +switch-master m 10.0.0.1 1 10.0.0.1 2",
		reconfig+" 7: m leader start 10.0.0.1 1 10.0.0.1 2",
	)
	s.node.switchTo("other", "m", 1)
	expect(
		notify+" 2: +adopt-master slave 10.0.0.1:1 10.0.0.1 1 @ m 10.0.0.1 2",
		notify+" 2: +new-epoch 2",
		notify+" 2: +switch-master m 10.0.0.1 2 10.0.0.1 1",
		reconfig+" 7: m observer start 10.0.0.1 2 10.0.0.1 1",
	)
	s.node.commitAs(self, remove("m"))
	expect(notify + " 2: -monitor master m 10.0.0.1 1")
}

// Depending on its exit status, a script is finished, is retried, or fails and is reported.
func TestScriptExitStatusDecidesRetryAndReport(t *testing.T) {
	for _, c := range []struct {
		name, body string
		runs       int
		notices    []string
	}{
		{"success", "exit 0", 1, nil},
		{"retry", "exit 1", 10, []string{"-script-error %s 0 1"}},
		{"retry, then success", `[ $(wc -l < "$0.runs") -ge 3 ] || exit 1`, 3, nil},
		{"permanent failure", "exit 2", 1, []string{"-script-error %s 0 2"}},
		{"permanent failure, highest status", "exit 255", 1, []string{"-script-error %s 0 255"}},
		{"signal", "kill -9 $$", 10, []string{"-script-error %s 9 0"}},
		{"signal, then success", `[ $(wc -l < "$0.runs") -ge 2 ] || kill -15 $$`, 2, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := writeScript(t, t.TempDir(), "script", "echo >> $0.runs\n"+c.body)
			s := startReal(t, anyPath)
			s.node.monitorWithReplica("m", 1, "client-reconfig-script "+path)
			s.node.switchTo(self, "m", 2)
			poll.True(t, "an empty queue", func() bool {
				_, queued := s.Counts()
				return queued == 0 && readRuns(path) > 0
			})
			if got := readRuns(path); got != c.runs {
				t.Errorf("%d runs, want %d", got, c.runs)
			}
			var want []string
			for _, n := range c.notices {
				want = append(want, fmt.Sprintf(n, path))
			}
			poll.True(t, fmt.Sprint(want), func() bool { return slices.Equal(s.notices.list(), want) })
		})
	}
}

func readRuns(path string) int {
	text, _ := os.ReadFile(path + ".runs")
	return strings.Count(string(text), "\n")
}

// A script that cannot be executed is not retried.
func TestScriptThatCannotBeExecutedIsNotRetried(t *testing.T) {
	dir := t.TempDir()
	plain := filepath.Join(dir, "plain")
	if err := os.WriteFile(plain, []byte("#!/bin/sh\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(dir, "none"), plain, dir} {
		s := startReal(t, anyPath)
		s.node.monitorWithReplica("m", 1, "client-reconfig-script "+path)
		s.node.switchTo(self, "m", 2)
		want := []string{"-script-error " + path + " 0 2"}
		poll.True(t, want[0], func() bool { return slices.Equal(s.notices.list(), want) })
		if _, queued := s.Counts(); queued != 0 {
			t.Errorf("%s: got %d queued jobs; want %d", path, queued, 0)
		}
	}
	for err, want := range map[error]exitStatus{
		fmt.Errorf("fork/exec: %w", syscall.EAGAIN): {signal: 99}, syscall.ENOMEM: {signal: 99},
		syscall.EMFILE: {signal: 99},
		syscall.ENOENT: {code: 2}, syscall.ENOEXEC: {code: 2},
	} {
		if got := startFailureStatus(err); got != want {
			t.Errorf("%v: %v, want %v", err, got, want)
		}
	}
}

// A script that runs too long is killed with its child processes, and is retried as after any
// signal.
func TestScriptIsKilledAndRetriedAfterTimeout(t *testing.T) {
	dir := t.TempDir()
	path := writeScript(t, dir, "script", `echo >> $0.runs
[ $(wc -l < "$0.runs") -ge 2 ] && exit 0
trap '' TERM
sleep 1000 & echo $! > `+dir+`/child
echo $$ > `+dir+`/parent
wait`)
	s := startReal(t, anyPath)
	s.node.monitorWithReplica("m", 1, "client-reconfig-script "+path)
	s.node.switchTo(self, "m", 2)
	poll.True(t, "the script", func() bool { return readFile(dir+"/parent") != "" })
	parent, child := atoi(t, readFile(dir+"/parent")), atoi(t, readFile(dir+"/child"))
	job := s.Pending()[0]
	if !job.Running || job.PID != parent || job.RunTime <= 0 || job.RunDelay != 0 || job.Runs != 1 ||
		job.Argv[0] != path {
		t.Errorf("pending: %+v, want pid %d", job, parent)
	}
	s.notices.onPublish = func() { s.SetScriptMaxRuntime(time.Minute) } // The next run must not time out.
	s.SetScriptMaxRuntime(10 * time.Millisecond)                        // This also applies to the running script.
	poll.True(t, "the script and its child exit", func() bool { return gone(parent) && gone(child) })
	poll.True(t, "an empty queue", func() bool { _, queued := s.Counts(); return queued == 0 })
	if got := readRuns(path); got != 2 {
		t.Errorf("%d runs, want 2", got)
	}
	if got, want := s.notices.list(), []string{
		fmt.Sprintf("-script-timeout %s %d", path, parent),
	}; !slices.Equal(got, want) {
		t.Errorf("published %q, want %q", got, want)
	}
}

// gone reports whether a process has exited. A zombie counts as exited.
func gone(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return true
	}
	_, after, _ := strings.Cut(string(stat), ") ")
	return strings.HasPrefix(after, "Z")
}

// Run terminates its scripts, first with SIGTERM, and leaves no process or zombie.
func TestScriptsAreTerminatedWhenRunReturns(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		name, trap string
		polite     bool
	}{
		{"polite", `trap 'echo > ` + dir + `/polite.ended; exit 0' TERM`, true},
		{"ignores-sigterm", `trap '' TERM`, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := writeScript(t, dir, c.name, c.trap+`
(trap '' TERM; sleep 1000; echo) & echo $! > $0.child
echo $$ > $0.parent
while :; do wait; done`)
			s := startReal(t, anyPath)
			s.node.monitorWithReplica("m", 1, "client-reconfig-script "+path)
			s.node.switchTo(self, "m", 2)
			poll.True(t, "the script", func() bool { return readFile(path+".parent") != "" })
			s.stop()
			for _, which := range []string{".parent", ".child"} {
				pid := atoi(t, readFile(path+which))
				poll.True(t, "the exit of the "+which, func() bool { return gone(pid) })
			}
			if _, err := os.Stat(fmt.Sprintf("/proc/%s", readFile(path+".parent"))); err == nil {
				t.Error("a zombie is left")
			}
			if _, err := os.Stat(path + ".ended"); (err == nil) != c.polite {
				t.Errorf("stat of the SIGTERM handler's file: got %v; want it to exist: %v", err, c.polite)
			}
			if got := s.notices.list(); got != nil {
				t.Errorf("published %q; want none", got)
			}
		})
	}
}

// A script gets the daemon's environment without the directives, and no input. Its output blocks
// nothing, and its background processes keep running.
func TestScriptEnvironmentStdioAndProcessGroup(t *testing.T) {
	t.Setenv("SENTINELD_CONF_REQUIREPASS", "hidden")
	t.Setenv("NOTIFY_SOCKET", "/run/hidden")
	t.Setenv("SOMETHING", "shown")
	dir := t.TempDir()
	path := writeScript(t, dir, "script", `cat > $0.stdin
yes | head -c 1000000
env > $0.env
sleep 30 & echo $! > $0.child
cut -d ' ' -f 5 /proc/$$/stat > $0.group; echo $$ > $0.pid`)
	s := startReal(t, anyPath)
	s.node.monitorWithReplica("m", 1, "client-reconfig-script "+path)
	s.node.switchTo(self, "m", 2)
	poll.True(t, "the script exits", func() bool {
		_, queued := s.Counts()
		return queued == 0 && readFile(path+".pid") != ""
	})
	child := atoi(t, readFile(path+".child"))
	if gone(child) {
		t.Error("the script's background process was killed")
	}
	if err := syscall.Kill(child, syscall.SIGKILL); err != nil {
		t.Error(err)
	}
	if got, err := os.ReadFile(path + ".stdin"); err != nil || len(got) != 0 {
		t.Errorf("stdin: got %q, %v; want no error", got, err)
	}
	env := readFile(path + ".env")
	if strings.Contains(env, "SENTINELD_CONF_") || strings.Contains(env, "hidden") ||
		!strings.Contains(env, "SOMETHING=shown") {
		t.Errorf("environment:\n%s; want it to contain %q", env, "SOMETHING=shown")
	}
	if readFile(path+".group") != readFile(path+".pid") {
		t.Errorf("process group %s, want its own", readFile(path+".group"))
	}
	if got := s.notices.list(); got != nil {
		t.Errorf("published %q; want none", got)
	}
}

// A script that is not allowed does not run, and is logged once per master and path.
func TestForbiddenScriptIsNotRunAndLoggedOnce(t *testing.T) {
	dir := t.TempDir()
	good := writeScript(t, dir, "good", "echo >> $0.runs")
	bad := writeScript(t, dir, "bad", "echo >> $0.runs")
	s := startReal(t, Permissions{Configured: map[string][]string{"m": {good}, "n": {bad}}}.Permit)
	s.node.monitorWithReplica("m", 1, "notification-script "+bad, "client-reconfig-script "+good)
	s.node.monitorWithReplica("n", 11, "client-reconfig-script "+good)
	for i := range 3 {
		s.node.switchTo(self, "m", 2-i%2)
		s.node.switchTo(self, "n", 12-i%2)
		poll.True(t, "the allowed script runs", func() bool { return readRuns(good) == i+1 })
	}
	if got := readRuns(bad); got != 0 {
		t.Errorf("got %d runs of the forbidden script; want %d", got, 0)
	}
	for _, which := range []string{"master=m path=" + bad, "master=n path=" + good} {
		if got := s.log.count(which); got != 1 {
			t.Errorf("%q is logged %d times, want once", which, got)
		}
	}
	if got := s.log.count("script is not allowed"); got != 2 {
		t.Errorf("got %d log lines about forbidden scripts, want 2", got)
	}
}
