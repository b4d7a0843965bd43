// Package sparselog rate-limits log messages about other nodes, so that they cannot fill the disk.
// Anyone who can reach a port can trigger such messages, and a dead node triggers them for days.
package sparselog

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

const (
	interval = time.Minute
	maxKeys  = 256
	// maxQuoted limits how many bytes of another node's text are logged.
	maxQuoted = 300
)

// overflowKey is shared by all keys that exceed maxKeys.
const overflowKey = "\x00"

// Logger writes at most one message per key and minute, together with the number of messages that
// it suppressed. If more than 256 keys occur within a minute, the additional ones are treated as a
// single key.
type Logger struct {
	log  *slog.Logger
	mu   sync.Mutex
	last map[string]keyState
}

// keyState records when a key was last logged, and how many messages were suppressed since.
type keyState struct {
	at         time.Time
	suppressed int
}

// New returns a Logger that writes to log.
func New(log *slog.Logger) *Logger {
	return &Logger{log: log, last: map[string]keyState{}}
}

// Warn logs a warning unless a message with the same key was logged within the last minute.
func (s *Logger) Warn(key, msg string, args ...any) { s.Log(slog.LevelWarn, key, msg, args...) }

// Log logs a message unless one with the same key was logged within the last minute.
func (s *Logger) Log(level slog.Level, key, msg string, args ...any) {
	if !s.log.Enabled(context.Background(), level) {
		return
	}
	suppressed, allowed := s.allow(key, time.Now())
	if !allowed {
		return
	}
	if suppressed > 0 {
		args = append(slices.Clip(args), "left_out", suppressed)
	}
	s.log.Log(context.Background(), level, msg, args...)
}

// allow reports whether a message with the given key may be logged now. If so, it also returns the
// number of messages suppressed since the last one. If not, it counts the message as suppressed.
func (s *Logger) allow(key string, now time.Time) (suppressed int, allowed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.last[key]; !known && len(s.last) >= maxKeys {
		maps.DeleteFunc(s.last, func(k string, v keyState) bool {
			return k != overflowKey && now.Sub(v.at) >= interval
		})
		if len(s.last) >= maxKeys {
			key = overflowKey
		}
	}
	before, known := s.last[key]
	if known && now.Sub(before.at) < interval {
		before.suppressed++
		s.last[key] = before
		return 0, false
	}
	s.last[key] = keyState{at: now}
	return before.suppressed, true
}

// Key returns the part of a reason before the first colon, for use as a key. The rest may contain
// timestamps, which differ each time.
func Key(reason string) string {
	clause, _, _ := strings.Cut(reason, ": ")
	return clause
}

// Quote shortens and quotes text from another node, so that it is safe to log.
func Quote(s string) string { return strconv.Quote(text.Shorten(s, maxQuoted)) }
