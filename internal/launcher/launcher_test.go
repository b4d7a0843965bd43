package launcher

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// TestMain lets the test binary act as sentineld. It responds on the configured ports until
// SIGTERM.
func TestMain(m *testing.M) {
	if os.Getenv("STAGE_PLAY_NODE") == "" {
		os.Exit(m.Run())
	}
	os.Exit(runFakeNode(os.Args[len(os.Args)-1]))
}

func runFakeNode(conf string) int {
	term := make(chan os.Signal, 1)
	signal.Notify(term, syscall.SIGTERM) // A test may stop the node as soon as its ports respond.
	text, err := os.ReadFile(conf)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	fmt.Fprintf(os.Stderr, "playing with\n%s", text)
	for line := range strings.SplitSeq(string(text), "\n") {
		name, value, _ := strings.Cut(line, " ")
		if name != "port" && name != "grpc-port" {
			continue
		}
		l, err := net.Listen("tcp", "127.0.0.1:"+value)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		go pong(l)
	}
	<-term
	return 0
}

func pong(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		_, _ = c.Write([]byte("+PONG\r\n"))
		_ = c.Close()
	}
}

func newLauncher(t *testing.T) *Launcher {
	t.Helper()
	l, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func newRedis(t *testing.T, l *Launcher, o RedisOptions) *Redis {
	t.Helper()
	if _, err := FindRedis(t.TempDir()); err != nil {
		t.Skipf("%v; make test installs a Redis server", err)
	}
	r, err := l.Redis(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

// ask sends one inline command and returns the first line of the reply. It times out after 300 ms.
func ask(addr, command string) (string, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	if err := c.SetDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintf(c, "%s\r\n", command); err != nil {
		return "", err
	}
	line, err := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(line), err
}

func TestRedisRestartFreezeThawAndStop(t *testing.T) {
	l := newLauncher(t)
	master := newRedis(t, l, RedisOptions{Config: []string{"requirepass sesame"}})
	if got, err := ask(master.Addr(), "PING"); err != nil || !strings.HasPrefix(got, "-NOAUTH") {
		t.Fatalf("PING: %q, %v; want NOAUTH, because of requirepass", got, err)
	}
	if err := master.Launch(); !errors.Is(err, errRunning) {
		t.Errorf("second start: %v, want %v", err, errRunning)
	}
	pid := master.PID()
	if err := master.Restart(t.Context()); err != nil || master.PID() == pid {
		t.Fatalf("restart: got %v, pid %d then %d; want no error", err, pid, master.PID())
	}

	if err := master.Freeze(); err != nil {
		t.Fatal(err)
	}
	if got, err := ask(master.Addr(), "PING"); err == nil {
		t.Errorf("a frozen server responded %q; want an error", got)
	}
	if err := master.Thaw(); err != nil {
		t.Fatal(err)
	}
	if _, err := ask(master.Addr(), "PING"); err != nil {
		t.Errorf("after thawing: got %v; want no error", err)
	}

	if err := master.Stop(); err != nil {
		t.Errorf("stop: got %v; want no error", err)
	}
	if master.Running() || master.ExitCode() != 0 {
		t.Errorf("after stop: running %v, status %d; want %d", master.Running(), master.ExitCode(), 0)
	}
	if !strings.Contains(master.Log(1<<20), "bye bye") {
		t.Error("the log does not contain the server's shutdown message")
	}
}

func TestReplicaReplicatesFromItsMaster(t *testing.T) {
	l := newLauncher(t)
	master := newRedis(t, l, RedisOptions{})
	newRedis(t, l, RedisOptions{ReplicaOf: master.Addr()})
	deadline := time.Now().Add(10 * time.Second)
	for {
		got, err := ask(master.Addr(), "WAIT 1 200")
		if err == nil && got == ":1" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("WAIT: %q, %v", got, err)
		}
	}
}

func TestCloseKillsFrozenProcessesAndRemovesFiles(t *testing.T) {
	parent := t.TempDir()
	l, err := New(parent)
	if err != nil {
		t.Fatal(err)
	}
	r := newRedis(t, l, RedisOptions{})
	if err := r.Freeze(); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if r.Running() {
		t.Error("the frozen server is still running after Close")
	}
	if left, err := filepath.Glob(filepath.Join(parent, "*")); err != nil || len(left) > 0 {
		t.Errorf("after Close: got %v, %v; want no files and no error", left, err)
	}
	if err := r.Launch(); !errors.Is(err, errClosed) {
		t.Errorf("start after Close: %v, want %v", err, errClosed)
	}
}

func TestProgramRunsWithItsEnvironmentUntilClose(t *testing.T) {
	l := newLauncher(t)
	p, err := l.Program(ProgramOptions{
		Name: "sleeper", Path: "/bin/sh", Args: []string{"-c", "echo $WORD; exec sleep 60"},
		Env: []string{"WORD=hello"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	wait.Poller{Limit: 10 * time.Second}.True(t, "the program has written hello", func() bool {
		return p.Log(100) == "hello\n"
	})
	if err := l.Close(); err != nil || p.Running() {
		t.Errorf("close: got %v, running %v; want no error", err, p.Running())
	}
}

func TestLaunchersDoNotSharePorts(t *testing.T) {
	a, b := newLauncher(t), newLauncher(t)
	if a.block.base == b.block.base {
		t.Fatalf("both launchers start at port %d; want two blocks of ports", a.block.base)
	}
	seen := map[int]bool{}
	for range 10 {
		n, err := a.block.allocNodePorts()
		if err != nil {
			t.Fatal(err)
		}
		for p := n; p <= n+300; p += 100 {
			seen[p] = true
		}
	}
	for range 60 {
		p, err := a.block.allocPort()
		if err != nil {
			t.Fatal(err)
		}
		if seen[p] || p < a.block.base || p >= a.block.base+blockSize {
			t.Fatalf("port %d was allocated twice or belongs to another launcher", p)
		}
		seen[p] = true
	}
}

func TestClusterConfiguresStartsAndStopsItsNodes(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	l := newLauncher(t)
	c, err := l.Cluster(3,
		ClusterOptions{Binary: self, Config: []string{"loglevel debug"}, Env: []string{"STAGE_PLAY_NODE=1"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	peers := "cluster-peers " + strings.Join(c.GRPCAddrs(), " ")
	for i, n := range c.Nodes {
		log := n.Log(1 << 16)
		for _, want := range []string{peers, "bootstrap-expect 3", fmt.Sprintf("node-id n%d", i+1), "loglevel debug"} {
			if !strings.Contains(log, want+"\n") {
				t.Errorf("%s: no line %q in\n%s", n.Name(), want, log)
			}
		}
	}
	if err := c.Nodes[0].Kill(); err != nil || c.Nodes[0].ExitCode() != -1 {
		t.Errorf("kill: got %v, status %d; want status -1", err, c.Nodes[0].ExitCode())
	}
	if err := c.Stop(); err != nil {
		t.Error(err)
	}
}

func TestStartErrorIncludesTheProgramOutput(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	l := newLauncher(t)
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = busy.Close() }()
	n, err := l.Node(NodeOptions{
		Binary: self, Port: busy.Addr().(*net.TCPAddr).Port, Env: []string{"STAGE_PLAY_NODE=1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "address already in use") {
		t.Errorf("start: %v; want the program's error output", err)
	}
}
