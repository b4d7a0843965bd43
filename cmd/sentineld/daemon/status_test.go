package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/web"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/systemd"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// fakeServiceManager records the messages that it receives.
type fakeServiceManager struct {
	mu         sync.Mutex
	sent       []string // All messages except keep-alives.
	keepAlives []time.Time
	fail       error
}

func (m *fakeServiceManager) notify(assignments string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.fail != nil:
		return m.fail
	case assignments == "WATCHDOG=1":
		m.keepAlives = append(m.keepAlives, time.Now())
	default:
		m.sent = append(m.sent, assignments)
	}
	return nil
}

// all returns what was sent, with the changing parts replaced.
func (m *fakeServiceManager) all() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := slices.Clone(m.sent)
	for i := range out {
		out[i] = regexp.MustCompile(`MONOTONIC_USEC=[1-9]\d*$`).ReplaceAllString(out[i], "MONOTONIC_USEC=N")
	}
	return out
}

// status is the latest status that was sent.
func (m *fakeServiceManager) status() string {
	for _, a := range slices.Backward(m.all()) {
		if _, status, ok := strings.Cut(a, "STATUS="); ok {
			return status
		}
	}
	return ""
}

// since returns the time since the last keep-alive.
func (m *fakeServiceManager) since() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.keepAlives) == 0 {
		return -1
	}
	return time.Since(m.keepAlives[len(m.keepAlives)-1])
}

// ready reports whether the node has reported that it is up.
func (m *fakeServiceManager) ready() bool {
	return slices.ContainsFunc(m.all(), func(a string) bool { return strings.HasPrefix(a, "READY=1") })
}

func (m *fakeServiceManager) supervises(watchdog time.Duration) func(*Options) {
	return func(o *Options) { o.Supervisor = systemd.Supervisor{Notify: m.notify, Watchdog: watchdog} }
}

// A node is ready before it has a leader or a cluster. It reports what it is waiting for, then its
// role, and finally that it is stopping. Each status is sent once.
func TestServiceManagerGetsTheStatus(t *testing.T) {
	tier.Extended(t)
	simulate(t, func(t *testing.T, w *harness) {
		var m fakeServiceManager
		w.redis.Add(first.String())
		a := w.run(w.config(1, 3, "sentinel monitor m 10.9.0.1 6379 2", "sentinel down-after-milliseconds m 1000"),
			m.supervises(0))
		w.waitUntil("the node is ready", m.ready)
		if s := a.Status(); s.LeaderID != "" || s.Waiting == "" {
			t.Errorf("got status %+v, want the node up before it has a cluster", s)
		}
		waits := func(what string) {
			t.Helper()
			w.waitUntil(what, func() bool { return strings.HasPrefix(m.status(), what) })
		}
		waits("waiting for a cluster: ")
		b, c := w.run(w.config(2, 3)), w.run(w.config(3, 3))
		w.waitUntil("the status shows the node's role", func() bool {
			return strings.HasPrefix(m.status(), "leader; 3 nodes, 1 master") ||
				regexp.MustCompile(`^follower of n[23]; 3 nodes, 1 master`).MatchString(m.status())
		})
		w.waitUntil("no problem", func() bool { return !strings.Contains(m.status(), "problem") })
		quiet := len(m.all())
		time.Sleep(tier.Pick(2*time.Minute, 10*time.Minute))
		if got := m.all(); len(got) != quiet {
			t.Errorf("sent while idle: got %q, want nothing", got[quiet:])
		}
		w.redis.Instance(first).Crash()
		w.waitUntil("a problem", func() bool {
			return strings.Contains(m.status(), "; problems: 1, first: master m at 10.9.0.1:6379 is down")
		})
		b.stopAndCheck()
		c.stopAndCheck()
		waits("waiting for a leader, serving the last known state; 3 nodes, 1 master")
		a.stopAndCheck()
		got := m.all()
		if last := got[len(got)-1]; last != "STOPPING=1\nSTATUS=stopping" {
			t.Errorf("sent last: got %q, want STOPPING=1", last)
		}
		if n := len(slices.Compact(got)); n != len(got) {
			t.Errorf("got the same message twice in a row: %q", got)
		}
		if len(slices.DeleteFunc(got, func(a string) bool { return !strings.HasPrefix(a, "READY=1") })) != 1 {
			t.Errorf("got %q, want READY=1 once", m.all())
		}
	})
}

// A node without state and with a full disk reports readiness and that status, so that the service
// manager does not kill it. It continues once there is space.
func TestNodeWithAFullDiskReportsReadyAndResumes(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		var m fakeServiceManager
		c := w.config(1, 1)
		full := filepath.Join(c.Dir, "identity.tmp") // Writes to this file fail with ENOSPC.
		if err := os.Symlink("/dev/full", full); err != nil {
			t.Fatal(err)
		}
		a := w.run(c, m.supervises(30*time.Second))
		w.waitUntil("the node is ready", m.ready)
		time.Sleep(10 * time.Minute)
		if got, want := m.status(), "waiting for a cluster: the disk of data directory "+c.Dir+" is full: free disk space, and this node resumes automatically"; got != want {
			t.Errorf("the status is %q, want %q", got, want)
		}
		if silent := m.since(); silent > 10*time.Second {
			t.Errorf("no keep-alive for %v; want at most %v", silent, 10*time.Second)
		}
		if err := os.Remove(full); err != nil {
			t.Fatal(err)
		}
		w.waitUntil("the node is the leader", func() bool { return strings.HasPrefix(m.status(), "leader; ") })
		a.stopAndCheck()
	})
}

// A restarted node is ready with its last state, even if no other node runs.
func TestRestartedNodeIsReadyWithoutItsPeers(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		var nodes []*runner
		for i := range 3 {
			nodes = append(nodes, w.run(w.config(i+1, 3)))
		}
		w.waitUntil("a cluster", func() bool { return nodes[0].State().Voters() == 3 })
		for _, n := range nodes {
			n.stopAndCheck()
		}
		var m fakeServiceManager
		a := w.run(w.config(1, 3), m.supervises(0))
		w.waitUntil("the node is ready", m.ready)
		if _, _, err := a.node.Local(); err != nil || a.Status().LeaderID != "" {
			t.Errorf("local read on the ready node: got %v; want no error and no leader", err)
		}
		w.waitUntil("the status shows that the node has no leader", func() bool {
			return strings.HasPrefix(m.status(),
				"waiting for a leader, serving the last known state; 3 nodes, 0 masters")
		})
		a.stopAndCheck()
	})
}

// The start and the end of a reload are reported, whatever the result. A failure stays in the
// status until the next reload.
func TestReloadIsReportedToTheServiceManager(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		var m fakeServiceManager
		good := w.config(1, 1)
		file := fakeConfigFile{config: good}
		r := w.run(good, m.supervises(0), func(o *Options) { o.Reload = file.read })
		reload := func() { r.notifier.Reload(func() bool { return r.Reload(context.Background()) }) }
		reload() // not reported, because the node is not up yet
		w.waitUntil("the node is the leader", func() bool { return strings.HasPrefix(m.status(), "leader; ") })
		if got := m.all(); slices.ContainsFunc(got, func(a string) bool { return strings.HasPrefix(a, "RELOADING") }) {
			t.Errorf("got %q, want no reload before the node is up", got)
		}
		for _, c := range []struct {
			err  error
			want string // of the status
		}{
			{nil, "leader; "},
			{errors.New("sentineld.conf:3: no such thing"), "the last reload failed (see the log); leader; "},
			{nil, "leader; "},
		} {
			before := len(m.all())
			file.set(good, c.err)
			reload()
			if got := m.all()[before:]; len(got) < 2 || got[0] != "RELOADING=1\nMONOTONIC_USEC=N" ||
				!strings.HasPrefix(got[1], "READY=1") {
				t.Errorf("%v: got %q, want RELOADING=1, then READY=1", c.err, got)
			}
			if got := m.status(); !strings.HasPrefix(got, c.want) {
				t.Errorf("%v: got status %q; want it to start with %q", c.err, got, c.want)
			}
		}
		r.stopAndCheck()
		before := len(m.all())
		reload()
		if got := m.all(); len(got) != before {
			t.Errorf("sent after the node stopped: got %q, want nothing", got[before:])
		}
	})
}

// The watchdog gets keep-alives from an idle node and from a busy one. They stop while a component
// hangs or reports that it is stuck, and resume afterwards.
func TestWatchdogKeepAlivesStopWhileAComponentIsStuck(t *testing.T) {
	tier.Extended(t)
	simulate(t, func(t *testing.T, w *harness) {
		const interval = 30 * time.Second
		var m fakeServiceManager
		o := w.options(w.config(1, 1))
		m.supervises(interval)(&o)
		d, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		var since atomic.Int64 // How long a component has been stuck.
		var hang atomic.Pointer[chan struct{}]
		options := d.webOptions(nodeAdapter{d.node})
		options.LivenessChecks = append(options.LivenessChecks,
			progressCheck("part", "it does nothing", func() time.Duration { return time.Duration(since.Load()) }),
			web.Check{Name: "other", Run: func() error {
				if h := hang.Load(); h != nil {
					<-*h
				}
				return nil
			}})
		if d.web, err = web.New(options); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(context.Background())
		r := &runner{d, w, stop, make(chan error, 1)}
		go func() { r.done <- d.Run(ctx) }()

		// longest returns the longest gap between keep-alives during a period.
		longest := func(within time.Duration) (out time.Duration) {
			for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				out = max(out, m.since())
			}
			return out
		}
		if got := longest(10 * time.Minute); got > interval/3 {
			t.Errorf("idle: no keep-alive for %v; want at most %v", got, interval/3)
		}
		since.Store(int64(stuckTimeout))
		if got := longest(10 * time.Minute); got > interval/3 {
			t.Errorf("busy: no keep-alive for %v; want at most %v", got, interval/3)
		}
		since.Store(int64(stuckTimeout + time.Second))
		if got := longest(10 * time.Minute); got < 9*time.Minute {
			t.Errorf("stuck: no keep-alive for only %v; want at least %v", got, 9*time.Minute)
		}
		since.Store(0)
		time.Sleep(interval / 3)
		if got := longest(time.Minute); got > interval/3 {
			t.Errorf("no longer stuck: no keep-alive for %v; want at most %v", got, interval/3)
		}
		release := make(chan struct{})
		hang.Store(&release)
		if got := longest(10 * time.Minute); got < 9*time.Minute {
			t.Errorf("hanging: no keep-alive for only %v; want at least %v", got, 9*time.Minute)
		}
		hang.Store(nil)
		close(release)
		time.Sleep(interval / 3)
		if got := longest(time.Minute); got > interval/3 {
			t.Errorf("no longer hanging: no keep-alive for %v; want at most %v", got, interval/3)
		}
		r.stopAndCheck()
	})
}

// If messages to the service manager fail, that is logged once, and the node keeps running.
func TestFailureToNotifyTheServiceManagerIsLoggedOnce(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		m := fakeServiceManager{fail: errors.New("no such socket")}
		var log logBuffer
		r := w.run(w.config(1, 1), m.supervises(time.Second), func(o *Options) { o.Stderr = &log })
		time.Sleep(time.Minute)
		r.stopAndCheck()
		if n := strings.Count(log.take(), "failed to send status to the service manager"); n != 1 {
			t.Errorf("logged %d times; want 1", n)
		}
	})
}
