package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/sys/unix"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/web"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// statusEvery bounds how often the service manager gets the node's status; statusAnyway is how often it is looked at where the state
	// has not changed.
	statusEvery  = time.Second
	statusAnyway = 5 * time.Second
	// signsPerInterval is how often the node checks its parts in each interval of the watchdog. It is ended only if every check fails.
	signsPerInterval = 10
	// statusLimit bounds a status, in bytes.
	statusLimit = 300
)

// Supervisor is the service manager that has started the process.
type Supervisor struct {
	// Notify sends it assignments as sd_notify(3) has them; nil where there is none.
	Notify func(assignments string) error
	// Watchdog is the interval in which it wants a sign of life; 0 where it wants none.
	Watchdog time.Duration
}

// supervised is what was sent to the service manager.
type supervised struct {
	Supervisor
	log *slog.Logger

	mu       sync.Mutex
	ready    bool
	stopping bool
	failed   bool   // the last message did not arrive
	refused  bool   // the last reload was refused
	line     string // the node's status
	status   string // sent last
}

// send sends assignments, and the status where that is another than before. The caller holds mu.
func (s *supervised) send(assignments ...string) {
	status := s.line
	if s.refused {
		status = "the last reload failed (see the log); " + status
	}
	if status = oneLine(status); status != s.status {
		s.status = status
		assignments = append(assignments, "STATUS="+status)
	}
	if s.Notify == nil || len(assignments) == 0 {
		return
	}
	err := s.Notify(strings.Join(assignments, "\n"))
	if err != nil && !s.failed {
		s.log.Warn("failed to send status to the service manager", "error", err)
	}
	if s.failed = err != nil; s.failed {
		s.status = "" // it is sent again
	}
}

// describe sends the node's status.
func (s *supervised) describe(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		s.line = line
		s.send()
	}
}

// oneLine is text without line breaks, which would end the assignment, and of a bounded length.
func oneLine(s string) string {
	return text.Shorten(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s), statusLimit)
}

// begun reports that the node is up.
func (s *supervised) begun() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ready && !s.stopping {
		s.ready = true
		s.send("READY=1")
	}
}

// reload reports that the node reads its configuration, has it do so, and reports the end. READY=1 is sent for a refused configuration
// too, because the node runs on. Before the node is up nothing is sent, because READY=1 would say that it is.
func (s *supervised) reload(read func() (done bool)) {
	s.mu.Lock()
	ready := s.ready && !s.stopping
	if ready {
		s.send("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", monotonicMicroseconds()))
	}
	s.mu.Unlock()
	done := read()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return
	}
	s.refused = !done
	if ready {
		s.send("READY=1")
	}
}

// monotonicMicroseconds is the clock by which a service manager distinguishes a reload from the one before.
func monotonicMicroseconds() int64 {
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return 0
	}
	return now.Nano() / int64(time.Microsecond)
}

// stop reports that the node ends. Nothing is sent after it.
func (s *supervised) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		s.stopping, s.refused, s.line = true, false, "stopping"
		s.send("STOPPING=1")
	}
}

// sign gives the watchdog a sign of life.
func (s *supervised) sign() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.send("WATCHDOG=1")
}

// describes keeps the status that the service manager shows current until ctx ends, and reports when the node is up: when its ports are
// open and its last state is loaded, or when a person has to make room on its disk first. That needs no leader and no other node: see
// docs/guides/systemd.md.
func (d *Daemon) describes(ctx context.Context) error {
	if d.supervised.Notify == nil {
		return nil
	}
	tick := time.NewTicker(statusEvery)
	defer tick.Stop()
	recalled := d.node.Loaded()
	var sent time.Time
	var before string
	for {
		// The problems are counted anew only where the state may have changed.
		key := d.statusKey()
		if key != before || time.Since(sent) >= statusAnyway {
			d.supervised.describe(d.statusLine(ctx))
			sent, before = time.Now(), key
		}
		if d.Status().Waiting != "" {
			d.supervised.begun()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-recalled:
			recalled = nil
			d.supervised.begun()
		case <-tick.C:
		}
	}
}

// statusKey changes whenever the status may have changed.
func (d *Daemon) statusKey() string {
	s := d.Status()
	return fmt.Sprint(s.Role, s.LeaderID, s.AppliedIndex, s.Loading, s.Waiting)
}

// statusLine is what `systemctl status` shows.
func (d *Daemon) statusLine(ctx context.Context) string {
	s := d.Status()
	switch {
	case s.Role == "removed":
		return "removed from the cluster; to rejoin, empty the data directory"
	case s.Waiting != "":
		return "waiting for a cluster: " + s.Waiting
	}
	select {
	case <-d.node.Loaded():
	default:
		return "loading the Raft log"
	}
	answer, err := sentinelv1.NewClusterServiceClient(d.api.Direct()).GetStatus(ctx,
		&sentinelv1.GetStatusRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
	if err != nil {
		return err.Error()
	}
	line, size := "leader", text.Count(answer.GetMembers(), "node")+", "+text.Count(answer.GetMasters(), "master")
	switch {
	case s.Role == api.RoleLeader:
	case web.HearsLeader(s) == nil:
		line = "follower of " + answer.GetLeaderNodeId()
	case s.Loading:
		return "waiting for a leader, to catch up with the state from before the restart"
	default:
		return "waiting for a leader, serving the last known state; " + size
	}
	line += "; " + size
	if problems := answer.GetProblems(); len(problems) > 0 {
		line += fmt.Sprintf("; problems: %d, first: %s", len(problems), problems[0])
	}
	return line
}

// lives sends the watchdog signs of life until ctx ends. The checks are those of /livez.
func (d *Daemon) lives(ctx context.Context) error {
	if d.supervised.Notify == nil || d.supervised.Watchdog <= 0 {
		return nil
	}
	tick := time.NewTicker(max(d.supervised.Watchdog/signsPerInterval, time.Millisecond))
	defer tick.Stop()
	well := true
	for {
		err := d.web.Alive()
		if err == nil {
			d.supervised.sign()
		}
		if well != (err == nil) {
			well = err == nil
			d.logLife(err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (d *Daemon) logLife(err error) {
	if err == nil {
		d.log.Info("all components are responding again")
		return
	}
	d.log.Error("a component is unresponsive; the service manager will kill this process unless it recovers", "error", err,
		"watchdog_ms", d.supervised.Watchdog.Milliseconds())
}
