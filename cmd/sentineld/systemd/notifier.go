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

// maxStatusBytes bounds a status, in bytes.
const maxStatusBytes = 300

// Supervisor is the service manager that has started the process.
type Supervisor struct {
	// Notify sends it assignments as sd_notify(3) has them; nil where there is none.
	Notify func(assignments string) error
	// Watchdog is the interval in which it wants a sign of life; 0 where it wants none.
	Watchdog time.Duration
}

// Notifier is what was sent to the service manager.
type Notifier struct {
	Supervisor
	log *slog.Logger

	mu           sync.Mutex
	ready        bool
	stopping     bool
	sendFailed   bool   // the last message did not arrive
	reloadFailed bool   // the last reload was refused
	line         string // the node's status
	sentStatus   string // sent last
}

// NewNotifier returns a Notifier that reports to s.
func NewNotifier(s Supervisor, log *slog.Logger) *Notifier { return &Notifier{Supervisor: s, log: log} }

// send sends assignments, and the status where that is another than before. The caller holds mu.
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
		s.sentStatus = "" // it is sent again
	}
}

// SetStatus sends the node's status.
func (s *Notifier) SetStatus(line string) {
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
	}, s), maxStatusBytes)
}

// Ready reports that the node is up.
func (s *Notifier) Ready() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ready && !s.stopping {
		s.ready = true
		s.send("READY=1")
	}
}

// Reload reports that the node reads its configuration, has it do so, and reports the end. READY=1 is sent for a refused configuration
// too, because the node runs on. Before the node is up nothing is sent, because READY=1 would say that it is.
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

// monotonicMicroseconds is the clock by which a service manager distinguishes a reload from the one before.
func monotonicMicroseconds() int64 {
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return 0
	}
	return now.Nano() / int64(time.Microsecond)
}

// Stopping reports that the node ends. Nothing is sent after it.
func (s *Notifier) Stopping() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		s.stopping, s.reloadFailed, s.line = true, false, "stopping"
		s.send("STOPPING=1")
	}
}

// KeepAlive gives the watchdog a sign of life.
func (s *Notifier) KeepAlive() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.send("WATCHDOG=1")
}
