// Package systemd reports the state of a node to the service manager.
package systemd

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/sys/unix"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// maxStatusBytes is the length at which a status line is truncated.
const maxStatusBytes = 300

// Supervisor is the service manager that started the process.
type Supervisor struct {
	// Notify sends assignments in the format of sd_notify(3). It is nil if there is no service
	// manager.
	Notify func(assignments string) error
	// Watchdog is the interval within which a keep-alive must arrive, or 0 if the watchdog is off.
	Watchdog time.Duration
}

// Notifier sends readiness, status and keep-alive messages to a service manager. Without a service
// manager, it sends nothing. It is safe for concurrent use.
type Notifier struct {
	Supervisor
	log *slog.Logger

	mu           sync.Mutex
	ready        bool
	stopping     bool
	sendFailed   bool // the last message could not be sent
	reloadFailed bool
	line         string // the node's current status
	sentStatus   string // the status that was sent last
}

// NewNotifier returns a Notifier that reports to s.
func NewNotifier(s Supervisor, log *slog.Logger) *Notifier { return &Notifier{Supervisor: s, log: log} }

// send sends the assignments, and adds the status if it has changed. Only the first of consecutive
// failures is logged. The caller must hold mu.
func (s *Notifier) send(assignments ...string) {
	status := s.line
	if s.reloadFailed {
		status = "the last reload failed (see the log); " + status
	}
	if status = oneLine(status); status != s.sentStatus {
		s.sentStatus = status
		assignments = append(assignments, "STATUS="+status)
	}
	if s.Notify == nil || len(assignments) == 0 {
		return
	}
	err := s.Notify(strings.Join(assignments, "\n"))
	if err != nil && !s.sendFailed {
		s.log.Warn("failed to send status to the service manager", "error", err)
	}
	if s.sendFailed = err != nil; s.sendFailed {
		s.sentStatus = "" // resend the status with the next message
	}
}

// SetStatus updates the status line, unless the node is stopping.
func (s *Notifier) SetStatus(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		s.line = line
		s.send()
	}
}

// oneLine truncates s and replaces its control characters with spaces. A line break would end the
// assignment.
func oneLine(s string) string {
	return text.Shorten(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s), maxStatusBytes)
}

// Ready sends READY=1, which tells the service manager that the node has started. It does nothing
// if it was called before, or after [Notifier.Stopping].
func (s *Notifier) Ready() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ready && !s.stopping {
		s.ready = true
		s.send("READY=1")
	}
}

// Reload calls read and reports the start and the end of the reload. read returns whether the
// reload succeeded. READY=1 is also sent after a failure, because the node keeps running. Nothing
// is sent before [Notifier.Ready], because READY=1 would claim that startup has finished.
func (s *Notifier) Reload(read func() (done bool)) {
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
	s.reloadFailed = !done
	if ready {
		s.send("READY=1")
	}
}

// monotonicMicroseconds reads the clock that the service manager uses to tell reloads apart.
func monotonicMicroseconds() int64 {
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return 0
	}
	return now.Nano() / int64(time.Microsecond)
}

// Stopping reports that the node is shutting down. After that, only keep-alives are reported.
func (s *Notifier) Stopping() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		s.stopping, s.reloadFailed, s.line = true, false, "stopping"
		s.send("STOPPING=1")
	}
}

// KeepAlive resets the service manager's watchdog.
func (s *Notifier) KeepAlive() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.send("WATCHDOG=1")
}
