package daemon

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/sim"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// The channel of Redis Sentinel, and the client name of a node that subscribes to it.
const (
	helloChannel = "__sentinel__:hello"
	listenerName = "sentineld-listen"
)

func TestMain(m *testing.M) {
	// The runtime's goroutine for signals must not start in a synctest bubble.
	hup := make(chan os.Signal, 1)
	signal.Notify(hup, syscall.SIGHUP)
	os.Exit(m.Run())
}

// harness is a network in memory with Redis instances and nodes.
type harness struct {
	// inPod parses configurations as a node of the Helm chart does.
	inPod bool
	t     *testing.T
	dir   string
	net   *sim.Network
	redis *fakeredis.Net
	// unknown makes the first instance's name fail to resolve; see named.
	unknown atomic.Bool
}

// simulate runs a test in virtual time. It returns after the last goroutine has ended.
func simulate(t *testing.T, test func(t *testing.T, w *harness)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := &harness{t: t, dir: dir, net: sim.NewNetwork(0), redis: fakeredis.NewNet()}
		defer func() {
			w.redis.Close()
			time.Sleep(time.Minute) // raft's last calls run into their time limits
		}()
		test(t, w)
	})
}

// sentinel opens the two connections of a Redis Sentinel, one for commands and one for
// subscriptions.
func (w *harness) sentinel(host string, at raftfsm.Addr, name string) {
	w.t.Helper()
	d := redisconn.Dialer{DialContext: w.redis.From(host)}
	for _, part := range []string{"cmd", "pubsub"} {
		full := name
		if name != "" {
			full += "-" + part
		}
		c, err := d.Dial(context.Background(), redisconn.Target{Addr: at}, full)
		if err == nil && part == "pubsub" {
			_, err = c.Do(context.Background(), "SUBSCRIBE", helloChannel)
		}
		if err != nil {
			w.t.Fatal(err)
		}
		w.t.Cleanup(func() { _ = c.Close() })
	}
}

// hello publishes hello messages of Sentinels on an instance every two seconds.
func (w *harness) hello(at raftfsm.Addr, messages ...string) {
	w.t.Helper()
	d := redisconn.Dialer{DialContext: w.redis.From("10.8.0.1")}
	c, err := d.Dial(context.Background(), redisconn.Target{Addr: at}, "speaker")
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			for _, m := range messages {
				_, _ = c.Do(ctx, "PUBLISH", helloChannel, m)
			}
			select {
			case <-ctx.Done():
			case <-time.After(2 * time.Second):
			}
		}
	}()
	w.t.Cleanup(func() {
		cancel()
		<-done
		_ = c.Close()
	})
}

// config returns the configuration of node n in a cluster of the given size.
func (w *harness) config(n, size int, more ...string) *config.Config {
	w.t.Helper()
	dir := filepath.Join(w.dir, fmt.Sprint("n", n))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		w.t.Fatal(err)
	}
	lines := []string{
		fmt.Sprintf("bind 127.0.1.%d", n), fmt.Sprint("node-id n", n), "dir " + dir,
		fmt.Sprint("bootstrap-expect ", size),
	}
	peers := "cluster-peers"
	for i := range size {
		peers += fmt.Sprintf(" 127.0.1.%d:26479", i+1)
	}
	c, _, err := config.Parse(config.Input{
		Args: []string{"test.conf"}, HostName: "test", WorkDir: dir, DeferOptionFaults: w.inPod,
		Read: func(string) (string, error) {
			return strings.Join(append(append(lines, peers), more...), "\n"), nil
		},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

func (w *harness) options(c *config.Config) Options {
	host := c.Bind[0].Host
	return Options{
		Config: c, Stderr: logOutput(), Dialer: redisconn.Dialer{DialContext: w.redis.From(host)},
		Listen: w.net.Listen, DialContext: w.net.From(host),
	}
}

// logOutput returns standard error if DAEMON_TEST_LOG is set, and otherwise discards the log.
func logOutput() io.Writer {
	if os.Getenv("DAEMON_TEST_LOG") != "" {
		return os.Stderr
	}
	return io.Discard
}

// runner is a node that runs.
type runner struct {
	*Daemon
	w    *harness
	stop context.CancelFunc
	done chan error
}

func (w *harness) run(c *config.Config, alter ...func(*Options)) *runner {
	w.t.Helper()
	o := w.options(c)
	for _, f := range alter {
		f(&o)
	}
	d, err := New(o)
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &runner{d, w, stop, make(chan error, 1)}
	go func() { r.done <- d.Run(ctx) }()
	return r
}

// stopAndCheck stops a node, and checks that it exits promptly and closes its ports.
func (r *runner) stopAndCheck() {
	r.w.t.Helper()
	began := time.Now()
	r.stop()
	if err := <-r.done; err != nil {
		r.w.t.Errorf("Run: %v", err)
	}
	if took := time.Since(began); took > 3*time.Second {
		r.w.t.Errorf("Run took %s to return; want at most %v", took, 3*time.Second)
	}
	if open := r.w.net.Listening(r.config.Bind[0].Host); len(open) != 0 {
		r.w.t.Errorf("ports %v are open after Run; want none", open)
	}
}

// command sends one command to the Sentinel port.
func (r *runner) command(args ...string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	c, err := r.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Do(ctx, args...)
}

func (r *runner) connect(ctx context.Context) (*redisconn.Conn, error) {
	d := redisconn.Dialer{DialContext: r.w.net.From("127.0.2.1")}
	at, err := raftfsm.ParseAddr(r.sentinel.addr().String())
	if err != nil {
		return nil, err
	}
	return d.Dial(ctx, redisconn.Target{Addr: at}, "")
}

func (r *runner) mustCommand(args ...string) {
	r.w.t.Helper()
	if _, err := r.command(args...); err != nil {
		r.w.t.Fatalf("%v: %v", args, err)
	}
}

func (w *harness) waitUntil(what string, cond func() bool) {
	w.t.Helper()
	wait.True(w.t, what, func() bool { synctest.Wait(); return cond() })
}

// master waits until a node knows the master m.
func (r *runner) master() *raftfsm.Master {
	r.w.t.Helper()
	var m *raftfsm.Master
	r.w.waitUntil("the master is known", func() (ok bool) {
		m, ok = r.State().Master("m")
		return ok
	})
	return m
}

// verifiedMaster waits until the leader has verified the seeded master m.
func (r *runner) verifiedMaster() *raftfsm.Master {
	r.w.t.Helper()
	r.w.waitUntil("the master is found", func() bool { return !r.master().Unverified })
	return r.master()
}

func (r *runner) count(kind string) (n int) {
	seq, _ := r.State().EventsSince(raftfsm.Cursor{})
	for e := range seq {
		if e.Kind == kind {
			n++
		}
	}
	return n
}
